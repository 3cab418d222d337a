// What an outbox keeps: only what some chain can take, since nothing else would ever leave.
import { getAddress, hexToBytes, numberToHex } from 'viem';
import { messageFromJson, messageToJson } from './device.js';
/** What the chain takes of a message. */
const PAYLOAD_BYTES_MAX = 24 << 10;
const SIGNATURE_BYTES_MAX = 1_024;
/** Nodes take 128 KiB of a transaction; its other fields need less than 256 bytes. */
const DATA_BYTES_MAX = (128 << 10) - 256;
/** Gas of a transaction that does nothing. */
export const EMPTY_GAS = 21000n;
/** Most gas that a chain may allow a transaction. What this one allows, only it can say. */
const GAS_MAX = 1000000000n;
export const bytes = (hex) => (hex.length - 2) / 2;
/** Throws for a message that no chain takes. */
export function messageEntry(message) {
    checkBytes('thing', message.thing, 32, 32);
    checkBytes('mappingId', message.mappingId, 32, 32);
    checkBytes('payload', message.payload, 0, PAYLOAD_BYTES_MAX);
    checkBytes('signature', message.signature, 0, SIGNATURE_BYTES_MAX);
    checkNumber('sequence', message.sequence, 0n, 2n ** 64n - 1n);
    checkNumber('observedAtMs', message.observedAtMs, 0n, 2n ** 64n - 1n);
    return { message: messageToJson(message) };
}
/** Throws for a call that no chain takes. */
export function callEntry({ to, data = '0x', value = 0n, gas }) {
    checkBytes('to', to, 20, 20);
    if (/[a-f]/.test(to) && /[A-F]/.test(to) && to !== getAddress(to))
        throw new Error(`to has a wrong checksum: ${to}`);
    checkBytes('data', data, 0, DATA_BYTES_MAX);
    checkNumber('value', value, 0n, 2n ** 256n - 1n);
    const call = { to: getAddress(to), data, value: numberToHex(value) };
    if (gas === undefined)
        return { call };
    // What the data alone costs (EIP-7623).
    checkNumber('gas', gas, hexToBytes(data).reduce((sum, byte) => sum + (byte ? 40n : 10n), EMPTY_GAS), GAS_MAX);
    return { call: { ...call, gas: numberToHex(gas) } };
}
/** What is wrong with an entry of a file: older ones were not checked. */
export function faultOf(entry) {
    try {
        if ('message' in entry)
            messageEntry(messageFromJson(entry.message));
        else
            callEntry({ ...entry.call, value: BigInt(entry.call.value), gas: entry.call.gas && BigInt(entry.call.gas) });
        return undefined;
    }
    catch (error) {
        return error.message;
    }
}
function checkBytes(name, hex, least, most) {
    if (typeof hex !== 'string' || !/^0x[0-9a-fA-F]*$/.test(hex) || hex.length % 2)
        throw new Error(`${name} must be 0x and two digits a byte`);
    if (bytes(hex) < least || bytes(hex) > most)
        throw new Error(`${name} must have ${least < most ? 'at most ' : ''}${most} bytes`);
}
function checkNumber(name, number, least, most) {
    if ((typeof number !== 'bigint' && !Number.isSafeInteger(number)) || number < least || number > most) {
        throw new Error(`${name} must be a whole number from ${least} to ${most}: ${number}`);
    }
}
