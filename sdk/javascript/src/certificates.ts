// Advances from a trusted header to a later one by verifying commit certificates (docs/specification/blocks.md). This
// module performs no I/O.
import { secp256k1 } from '@noble/curves/secp256k1';
import { concatHex, fromRlp, hexToBytes, keccak256, numberToHex, size, stringToHex, type Hex } from 'viem';

const VOTE = stringToHex('pervade:vote:v1', { size: 16 });
const PRECOMMIT = '0x02';

export type ProofPart = 'header' | 'certificate' | 'account' | 'slot' | 'row' | 'transaction' | 'receipt' | 'log';

/** The error thrown when a node's response fails verification. */
export class ProofError extends Error {
  override readonly name = 'ProofError';

  constructor(readonly part: ProofPart, reason: string) {
    super(`${part}: ${reason}; check the trusted hash, or use another node`);
  }
}

/**
 * Runs a check and converts any failure into a `ProofError`, because libraries throw many kinds of errors on forged
 * input.
 */
export async function checking<T>(part: ProofPart, check: () => T | Promise<T>): Promise<T> {
  try {
    return await check();
  } catch (error) {
    throw new ProofError(part, (error as Error).message);
  }
}

/** Throws if the condition is false. Use it inside `checking`. */
export function ensure(condition: unknown, reason: string): asserts condition {
  if (!condition) throw new Error(reason);
}

/** Validates a hex byte string and converts it to lowercase, so that it can be compared and concatenated. */
export function hex(text: unknown): Hex {
  ensure(typeof text === 'string' && text.length % 2 === 0 && /^0x[0-9a-f]*$/i.test(text), 'expected a hex byte string');
  return text.toLowerCase() as Hex;
}

/** Decodes an RLP integer, in which zero is the empty string. */
export const integer = (bytes: unknown): bigint => (bytes === '0x' ? 0n : BigInt(hex(bytes)));

/** A block header. `timestamp` is in Unix seconds; `extraData` is the hash of the next block's validator set. */
export type Header = { hash: Hex; number: bigint; timestamp: bigint; stateRoot: Hex; transactionsRoot: Hex; receiptsRoot: Hex; extraData: Hex };

export type Validator = { account: Hex; publicKey: Hex; power: number };

/** The result of `pervade_getCommitCertificate`, or an element of `pervade_getValidatorChanges`. */
export type CertifiedHeader = { header: Hex; certificate: Hex | null; nextValidators?: Validator[] };

/** A verified header and the validator set of the blocks after it. */
export type LightState = { chainId: number; genesisHash: Hex; header: Header; powers: Map<Hex, bigint> };

/** Decodes the `header` field of a response without verifying it. */
export function decodeHeader(response: { header: Hex }): Promise<Header> {
  return checking('header', () => {
    const encoded = hex(response.header);
    const fields = fromRlp(encoded);
    return {
      hash: keccak256(encoded), number: integer(fields[8]), timestamp: integer(fields[11]),
      stateRoot: hex(fields[3]), transactionsRoot: hex(fields[4]), receiptsRoot: hex(fields[5]), extraData: hex(fields[12]),
    };
  });
}

/** Verifies that `validators` is the set that the header commits to, and returns the voting power by public key. */
export function verifyValidatorSet(header: Header, validators?: Validator[]): Promise<Map<Hex, bigint>> {
  return checking('header', () => {
    ensure(validators, `the node did not return the validator set of block ${header.number}`);
    const members = validators.map(({ account, publicKey, power }) => ({ account: hex(account), key: hex(publicKey), power }));
    ensure(members.every(({ account, key }) => size(account) === 20 && size(key) === 33), 'a validator is malformed');
    ensure(members.every(({ power }) => Number.isSafeInteger(power)), 'a voting power is not an integer below 2^53');
    const entries = members.map(({ account, key, power }) => concatHex([account, key, numberToHex(power, { size: 8 })])).sort();
    const hashed = keccak256(concatHex(['0x01', numberToHex(entries.length, { size: 4 }), ...entries]));
    ensure(hashed === header.extraData, `the validator set does not match the hash in block ${header.number}`);
    return new Map(members.map(({ key, power }) => [key, BigInt(power)]));
  });
}

/** Verifies a later block and returns the state at that block. */
export async function advance(state: LightState, block: CertifiedHeader): Promise<LightState> {
  const header = await decodeHeader(block);
  if (header.number <= state.header.number) throw new ProofError('header', `block ${header.number} is not after block ${state.header.number}`);
  const powers = header.extraData === state.header.extraData ? state.powers : await verifyValidatorSet(header, block.nextValidators);
  await checking('certificate', () => verifyCertificate(state, header, block.certificate));
  return { ...state, header, powers };
}

function verifyCertificate({ chainId, genesisHash, powers }: LightState, header: Header, certificate: Hex | null): void {
  ensure(certificate, `the node has no certificate for block ${header.number} (nodes with --dev produce none)`);
  const [height, round, blockHash, signatures] = fromRlp(hex(certificate)) as [Hex, Hex, Hex, [Hex, Hex][]];
  ensure(integer(height) === header.number && blockHash === header.hash, 'the certificate is for another block');
  const heightAndRound = [numberToHex(header.number, { size: 8 }), numberToHex(integer(round), { size: 4 })];
  const vote = keccak256(concatHex([VOTE, numberToHex(chainId, { size: 8 }), genesisHash, ...heightAndRound, PRECOMMIT, header.hash]), 'bytes');
  const unsigned = new Map(powers);
  for (const [, signature] of signatures) {
    const bytes = hexToBytes(signature);
    const key = secp256k1.Signature.fromCompact(bytes.subarray(0, 64)).addRecoveryBit((bytes[64] ?? 0) - 27).recoverPublicKey(vote);
    ensure(unsigned.delete(`0x${key.toHex(true)}`), "a signature is duplicated or not from a validator");
  }
  const sum = (members: Map<Hex, bigint>) => [...members.values()].reduce((total, power) => total + power, 0n);
  ensure(3n * sum(unsigned) < sum(powers), 'the signers do not have more than two thirds of the voting power');
}
