import { type Address, type Hex, type RpcProof } from 'viem';
import { type Header } from './certificates.js';
/** An account, and the values of the requested slots in their order. What does not exist is zero. */
export type ProvedAccount = {
    nonce: bigint;
    balance: bigint;
    codeHash: Hex;
    slots: bigint[];
};
/** A log; viem's `decodeEventLog` takes it. */
export type ProvedLog = {
    blockNumber: bigint;
    transactionHash: Hex;
    address: Address;
    topics: [Hex, ...Hex[]] | [];
    data: Hex;
};
/** The outcome of a transaction. */
export type ProvedReceipt = {
    blockNumber: bigint;
    transactionIndex: number;
    succeeded: boolean;
    logs: ProvedLog[];
};
/** An answer of `pervade_getReceiptProof`. */
export type ReceiptProof = {
    header: Hex;
    transactionIndex: Hex;
    transactionProof: Hex[];
    receipt: Hex;
    proof: Hex[];
};
/** 32 bytes, big-endian. */
export declare const word: (number: bigint) => Hex;
/** Checks an answer of `eth_getProof`. */
export declare function verifyAccount(header: Header, address: Address, slots: readonly bigint[], answer: RpcProof): Promise<ProvedAccount>;
/** Checks an answer of `pervade_getReceiptProof`. */
export declare function verifyReceipt(header: Header, transactionHash: Hex, answer: ReceiptProof): Promise<ProvedReceipt>;
/** The two slots of the Contract Database that hold a row. */
export declare function rowSlots(database: Hex, table: Hex, key: Hex): bigint[];
/** A row's value by its proved slots. `get` returns the output of `IContractDatabase.get`; only long values need it. */
export declare function verifyRow([first, hashed]: bigint[], get: () => Promise<Hex>): Promise<Hex | null>;
