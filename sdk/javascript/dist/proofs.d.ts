import { type Address, type Hex, type RpcProof } from 'viem';
import { type Header } from './certificates.js';
/** A verified account with the values of the requested slots, in order. Absent accounts and slots are zero. */
export type ProvedAccount = {
    nonce: bigint;
    balance: bigint;
    codeHash: Hex;
    slots: bigint[];
};
/** A verified log, in the form that viem's `decodeEventLog` accepts. */
export type ProvedLog = {
    blockNumber: bigint;
    transactionHash: Hex;
    address: Address;
    topics: [Hex, ...Hex[]] | [];
    data: Hex;
};
/** The verified outcome of a transaction. */
export type ProvedReceipt = {
    blockNumber: bigint;
    transactionIndex: number;
    succeeded: boolean;
    logs: ProvedLog[];
};
/** The result of `pervade_getReceiptProof`. */
export type ReceiptProof = {
    header: Hex;
    transactionIndex: Hex;
    transactionProof: Hex[];
    receipt: Hex;
    proof: Hex[];
};
/** Encodes a number as 32 big-endian bytes. */
export declare const word: (number: bigint) => Hex;
/** Verifies the result of `eth_getProof`. */
export declare function verifyAccount(header: Header, address: Address, slots: readonly bigint[], response: RpcProof): Promise<ProvedAccount>;
/** Verifies the result of `pervade_getReceiptProof`. */
export declare function verifyReceipt(header: Header, transactionHash: Hex, response: ReceiptProof): Promise<ProvedReceipt>;
/** Returns the two Contract Database slots that hold a row. */
export declare function rowSlots(database: Hex, table: Hex, key: Hex): bigint[];
/**
 * Returns a row's value, given its verified slots. `get` fetches the output of `IContractDatabase.get`, which only long
 * values need.
 */
export declare function verifyRow([first, hashed]: bigint[], get: () => Promise<Hex>): Promise<Hex | null>;
