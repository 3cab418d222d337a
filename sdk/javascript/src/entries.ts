// Validates outbox entries. An entry that no chain accepts would block the queue forever.
import { getAddress, hexToBytes, numberToHex, type Address, type Hex } from 'viem';
import { messageFromJson, messageToJson, type Message } from './device.js';

/** The chain's size limits for a message. */
const PAYLOAD_BYTES_MAX = 24 << 10;
const SIGNATURE_BYTES_MAX = 1_024;
/**
 * The maximum size of calldata. Nodes accept transactions of 128 KiB, and the other fields need less than 256 bytes.
 */
const DATA_BYTES_MAX = (128 << 10) - 256;
/** The gas of an empty transaction. */
export const EMPTY_GAS = 21_000n;
/** The highest transaction gas limit that any chain can allow. A given chain's limit may be lower. */
const GAS_MAX = 1_000_000_000n;

/** A contract call. If `gas` is omitted, it is estimated when the call is sent. */
export type OutboxCall = { to: Address; data: Hex; value?: bigint; gas?: bigint };
export type Call = { to: Address; data: Hex; value: Hex; gas?: Hex };
export type OutboxEntry = { message: string } | { call: Call };

export const bytes = (hex: Hex) => (hex.length - 2) / 2;

/** Converts a message to an entry. Throws if the message is invalid on every chain. */
export function messageEntry(message: Message): OutboxEntry {
  checkBytes('thing', message.thing, 32, 32);
  checkBytes('mappingId', message.mappingId, 32, 32);
  checkBytes('payload', message.payload, 0, PAYLOAD_BYTES_MAX);
  checkBytes('signature', message.signature, 0, SIGNATURE_BYTES_MAX);
  checkNumber('sequence', message.sequence, 0n, 2n ** 64n - 1n);
  checkNumber('observedAtMs', message.observedAtMs, 0n, 2n ** 64n - 1n);
  return { message: messageToJson(message) };
}

/** Converts a call to an entry. Throws if the call is invalid on every chain. */
export function callEntry({ to, data = '0x', value = 0n, gas }: OutboxCall): OutboxEntry {
  checkBytes('to', to, 20, 20);
  if (/[a-f]/.test(to) && /[A-F]/.test(to) && to !== getAddress(to)) throw new Error(`to has an invalid checksum: ${to}`);
  checkBytes('data', data, 0, DATA_BYTES_MAX);
  checkNumber('value', value, 0n, 2n ** 256n - 1n);
  const call = { to: getAddress(to), data, value: numberToHex(value) };
  if (gas === undefined) return { call };
  // The minimum is the calldata floor of EIP-7623.
  checkNumber('gas', gas, hexToBytes(data).reduce((sum, byte) => sum + (byte ? 40n : 10n), EMPTY_GAS), GAS_MAX);
  return { call: { ...call, gas: numberToHex(gas) } };
}

/** Returns the validation error of a stored entry, if any. The file has no checksums. */
export function validationError(entry: OutboxEntry): string | undefined {
  try {
    if ('message' in entry) messageEntry(messageFromJson(entry.message));
    else callEntry({ ...entry.call, value: BigInt(entry.call.value), gas: entry.call.gas && BigInt(entry.call.gas) });
    return undefined;
  } catch (error) {
    return (error as Error).message;
  }
}

function checkBytes(name: string, hex: Hex, min: number, max: number): void {
  if (typeof hex !== 'string' || !/^0x[0-9a-fA-F]*$/.test(hex) || hex.length % 2) throw new Error(`${name} must be 0x followed by two hex digits per byte`);
  if (bytes(hex) < min || bytes(hex) > max) throw new Error(`${name} must have ${min < max ? 'at most ' : ''}${max} bytes`);
}

function checkNumber(name: string, number: bigint, min: bigint, max: bigint): void {
  if ((typeof number !== 'bigint' && !Number.isSafeInteger(number)) || number < min || number > max) {
    throw new Error(`${name} must be an integer from ${min} to ${max}: ${number}`);
  }
}
