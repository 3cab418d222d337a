// From a trusted header to a later one, by commit certificates (docs/protocol.md). No I/O.
import { secp256k1 } from '@noble/curves/secp256k1';
import { concatHex, fromRlp, hexToBytes, keccak256, numberToHex, size, stringToHex } from 'viem';
const VOTE = stringToHex('pervade:vote:v1', { size: 16 });
const PRECOMMIT = '0x02';
/** A node's answer is not proved. */
export class ProofError extends Error {
    part;
    name = 'ProofError';
    constructor(part, reason) {
        super(`${part}: ${reason}; check the trusted hash, or ask another node`);
        this.part = part;
    }
}
/** Turns any failure into a `ProofError`: libraries throw many kinds of errors on forged bytes. */
export async function checking(part, check) {
    try {
        return await check();
    }
    catch (error) {
        throw new ProofError(part, error.message);
    }
}
/** For use inside `checking`. */
export function ensure(condition, reason) {
    if (!condition)
        throw new Error(reason);
}
/** Whole bytes in lower-case hex, which can be compared and joined. */
export function hex(text) {
    ensure(typeof text === 'string' && text.length % 2 === 0 && /^0x[0-9a-f]*$/i.test(text), 'expected bytes in hex');
    return text.toLowerCase();
}
/** A number in RLP, where zero has no bytes. */
export const integer = (bytes) => (bytes === '0x' ? 0n : BigInt(hex(bytes)));
/** Decodes the `header` of a node's answer. Proves nothing. */
export function headerOf(answer) {
    return checking('header', () => {
        const encoded = hex(answer.header);
        const fields = fromRlp(encoded);
        return {
            hash: keccak256(encoded), number: integer(fields[8]), timestamp: integer(fields[11]),
            stateRoot: hex(fields[3]), transactionsRoot: hex(fields[4]), receiptsRoot: hex(fields[5]), extraData: hex(fields[12]),
        };
    });
}
/** Voting power by public key, if `validators` is the set that the header names. */
export function namedPowers(header, validators) {
    return checking('header', () => {
        ensure(validators, `block ${header.number} names a validator set that the node does not show`);
        const members = validators.map(({ account, publicKey, power }) => ({ account: hex(account), key: hex(publicKey), power }));
        ensure(members.every(({ account, key }) => size(account) === 20 && size(key) === 33), 'a validator is malformed');
        ensure(members.every(({ power }) => Number.isSafeInteger(power)), 'a voting power is not an integer below 2^53');
        const entries = members.map(({ account, key, power }) => concatHex([account, key, numberToHex(power, { size: 8 })])).sort();
        const hashed = keccak256(concatHex(['0x01', numberToHex(entries.length, { size: 4 }), ...entries]));
        ensure(hashed === header.extraData, `block ${header.number} names other validators`);
        return new Map(members.map(({ key, power }) => [key, BigInt(power)]));
    });
}
/** The state at a later block. */
export async function advance(state, block) {
    const header = await headerOf(block);
    if (header.number <= state.header.number)
        throw new ProofError('header', `block ${header.number} is not after block ${state.header.number}`);
    const powers = header.extraData === state.header.extraData ? state.powers : await namedPowers(header, block.nextValidators);
    await checking('certificate', () => verifyCertificate(state, header, block.certificate));
    return { ...state, header, powers };
}
function verifyCertificate({ chainId, genesisHash, powers }, header, certificate) {
    ensure(certificate, `the node has none of block ${header.number} (nodes with --dev have none)`);
    const [height, round, blockHash, signatures] = fromRlp(hex(certificate));
    ensure(integer(height) === header.number && blockHash === header.hash, 'it is for another block');
    const place = [numberToHex(header.number, { size: 8 }), numberToHex(integer(round), { size: 4 })];
    const vote = keccak256(concatHex([VOTE, numberToHex(chainId, { size: 8 }), genesisHash, ...place, PRECOMMIT, header.hash]), 'bytes');
    const unsigned = new Map(powers);
    for (const [, signature] of signatures) {
        const bytes = hexToBytes(signature);
        const key = secp256k1.Signature.fromCompact(bytes.subarray(0, 64)).addRecoveryBit((bytes[64] ?? 0) - 27).recoverPublicKey(vote);
        ensure(unsigned.delete(`0x${key.toHex(true)}`), "a signature is repeated or not a validator's");
    }
    const sum = (of) => [...of.values()].reduce((total, power) => total + power, 0n);
    ensure(3n * sum(unsigned) < sum(powers), 'no more than two thirds of the voting power signed');
}
