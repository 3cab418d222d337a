import { type Address, type Hex } from 'viem';
import { type Message } from './device.js';
/** Gas of a transaction that does nothing. */
export declare const EMPTY_GAS = 21000n;
/** A call of a contract. Without `gas` it is estimated when its turn comes. */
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
export type Waiting = {
    message: string;
} | {
    call: Call;
};
export declare const bytes: (hex: Hex) => number;
/** Throws for a message that no chain takes. */
export declare function messageEntry(message: Message): Waiting;
/** Throws for a call that no chain takes. */
export declare function callEntry({ to, data, value, gas }: OutboxCall): Waiting;
/** What is wrong with an entry of a file: older ones were not checked. */
export declare function faultOf(entry: Waiting): string | undefined;
