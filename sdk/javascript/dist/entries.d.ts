import { type Address, type Hex } from 'viem';
import { type Message } from './device.js';
/** The gas of an empty transaction. */
export declare const EMPTY_GAS = 21000n;
/** A contract call. If `gas` is omitted, it is estimated when the call is sent. */
export type OutboxCall = {
    to: Address;
    data: Hex;
    value?: bigint;
    gas?: bigint;
};
export type Call = {
    to: Address;
    data: Hex;
    value: Hex;
    gas?: Hex;
};
export type OutboxEntry = {
    message: string;
} | {
    call: Call;
};
export declare const bytes: (hex: Hex) => number;
/** Converts a message to an entry. Throws if the message is invalid on every chain. */
export declare function messageEntry(message: Message): OutboxEntry;
/** Converts a call to an entry. Throws if the call is invalid on every chain. */
export declare function callEntry({ to, data, value, gas }: OutboxCall): OutboxEntry;
/**
 * Returns the validation error of a stored entry, if any. Older files may contain entries that were never validated.
 */
export declare function validationError(entry: OutboxEntry): string | undefined;
