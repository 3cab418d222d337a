import { type Address, type Client, type Hex } from 'viem';
import { type Header } from './certificates.js';
import { type ProvedAccount, type ProvedLog, type ProvedReceipt } from './proofs.js';
export { ProofError, type Header, type ProofPart } from './certificates.js';
export type { ProvedAccount, ProvedLog, ProvedReceipt } from './proofs.js';
/** What is trusted. Do not take it from the node. `checkpoint` is the hash of a later block to start at. */
export type TrustAnchor = {
    chainId: number;
    genesisHash: Hex;
    checkpoint?: Hex;
};
/** A contract's logs from a block on. A topic `null` matches any. */
export type LogFilter = {
    address: Address;
    topics?: readonly (Hex | null)[];
    fromBlock: bigint;
};
/** Methods reject with `ProofError` for a forged answer. */
export declare class LightClient {
    #private;
    private constructor();
    /** Starts at the trusted block, and follows to the head. */
    static begin(client: Pick<Client, 'request'>, { chainId, genesisHash, checkpoint }: TrustAnchor): Promise<LightClient>;
    /** The newest proved header. A node can hide newer ones: check its `timestamp`. Its `hash` is a checkpoint. */
    get head(): Header;
    /** Advances `head` to the node's latest block. */
    follow(): Promise<Header>;
    /** An account and some of its storage slots, at `head`. */
    getAccount({ address, slots }: {
        address: Address;
        slots?: readonly bigint[];
    }): Promise<ProvedAccount>;
    /** A value of the Contract Database at `head`; `null` if the row is proved absent. */
    getRow({ database, table, key }: {
        database: Hex;
        table: Hex;
        key: Hex;
    }): Promise<Hex | null>;
    /** The outcome of a transaction. `null` if the node knows none, which is not proved. */
    getReceipt({ hash }: {
        hash: Hex;
    }): Promise<ProvedReceipt | null>;
    /**
     * Follows the chain. Returns the logs of the next blocks in order, and `fromBlock` for the next call. A node can omit logs, but cannot
     * invent, repeat or reorder them.
     */
    getLogs({ address, topics, fromBlock }: LogFilter): Promise<{
        logs: ProvedLog[];
        nextBlock: bigint;
    }>;
}
