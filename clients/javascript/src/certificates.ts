// From a trusted header to a later one, by commit certificates (docs/protocol.md). No I/O.
import { secp256k1 } from '@noble/curves/secp256k1';
import { concatHex, fromRlp, hexToBytes, keccak256, numberToHex, size, stringToHex, type Hex } from 'viem';

const VOTE = stringToHex('pervade:vote:v1', { size: 16 });
const PRECOMMIT = '0x02';

export type ProofPart = 'header' | 'certificate' | 'account' | 'slot' | 'row' | 'transaction' | 'receipt' | 'log';

/** A node's answer is not proved. */
export class ProofError extends Error {
  override readonly name = 'ProofError';

  constructor(readonly part: ProofPart, reason: string) {
    super(`${part}: ${reason}; check the trusted hash, or ask another node`);
  }
}

/** Turns any failure into a `ProofError`: libraries throw many kinds of errors on forged bytes. */
export async function checking<T>(part: ProofPart, check: () => T | Promise<T>): Promise<T> {
  try {
    return await check();
  } catch (error) {
    throw new ProofError(part, (error as Error).message);
  }
}

/** For use inside `checking`. */
export function ensure(condition: unknown, reason: string): asserts condition {
  if (!condition) throw new Error(reason);
}

/** Whole bytes in lower-case hex, which can be compared and joined. */
export function hex(text: unknown): Hex {
  ensure(typeof text === 'string' && text.length % 2 === 0 && /^0x[0-9a-f]*$/i.test(text), 'expected bytes in hex');
  return text.toLowerCase() as Hex;
}

/** A number in RLP, where zero has no bytes. */
export const integer = (bytes: unknown): bigint => (bytes === '0x' ? 0n : BigInt(hex(bytes)));

/** A block header. `timestamp` is in Unix seconds; `extraData` is the hash of the next block's validator set. */
export type Header = { hash: Hex; number: bigint; timestamp: bigint; stateRoot: Hex; transactionsRoot: Hex; receiptsRoot: Hex; extraData: Hex };

export type Validator = { account: Hex; publicKey: Hex; power: number };

/** An answer of `pervade_getCommitCertificate`, or an item of `pervade_getValidatorChanges`. */
export type CertifiedHeader = { header: Hex; certificate: Hex | null; nextValidators?: Validator[] };

/** A proved header, and the validators that decide the blocks after it. */
export type LightState = { chainId: number; genesisHash: Hex; header: Header; powers: Map<Hex, bigint> };

/** Decodes the `header` of a node's answer. Proves nothing. */
export function headerOf(answer: { header: Hex }): Promise<Header> {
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
export function namedPowers(header: Header, validators?: Validator[]): Promise<Map<Hex, bigint>> {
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
export async function advance(state: LightState, block: CertifiedHeader): Promise<LightState> {
  const header = await headerOf(block);
  if (header.number <= state.header.number) throw new ProofError('header', `block ${header.number} is not after block ${state.header.number}`);
  const powers = header.extraData === state.header.extraData ? state.powers : await namedPowers(header, block.nextValidators);
  await checking('certificate', () => verifyCertificate(state, header, block.certificate));
  return { ...state, header, powers };
}

function verifyCertificate({ chainId, genesisHash, powers }: LightState, header: Header, certificate: Hex | null): void {
  ensure(certificate, `the node has none of block ${header.number} (nodes with --dev have none)`);
  const [height, round, blockHash, signatures] = fromRlp(hex(certificate)) as [Hex, Hex, Hex, [Hex, Hex][]];
  ensure(integer(height) === header.number && blockHash === header.hash, 'it is for another block');
  const place = [numberToHex(header.number, { size: 8 }), numberToHex(integer(round), { size: 4 })];
  const vote = keccak256(concatHex([VOTE, numberToHex(chainId, { size: 8 }), genesisHash, ...place, PRECOMMIT, header.hash]), 'bytes');
  const unsigned = new Map(powers);
  for (const [, signature] of signatures) {
    const bytes = hexToBytes(signature);
    const key = secp256k1.Signature.fromCompact(bytes.subarray(0, 64)).addRecoveryBit((bytes[64] ?? 0) - 27).recoverPublicKey(vote);
    ensure(unsigned.delete(`0x${key.toHex(true)}`), "a signature is repeated or not a validator's");
  }
  const sum = (of: Map<Hex, bigint>) => [...of.values()].reduce((total, power) => total + power, 0n);
  ensure(3n * sum(unsigned) < sum(powers), 'no more than two thirds of the voting power signed');
}
