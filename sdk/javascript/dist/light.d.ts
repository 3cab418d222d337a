import { type Address, type Client, type Hex } from 'viem';
import { type Header } from './certificates.js';
import { type ProvedAccount, type ProvedLog, type ProvedReceipt } from './proofs.js';
export { ProofError, type Header, type ProofPart } from './certificates.js';
export type { ProvedAccount, ProvedLog, ProvedReceipt } from './proofs.js';
/** The root of trust, which must not come from the node. `checkpoint` is the hash of a later block to start from. */
export type TrustAnchor = {
    chainId: number;
    genesisHash: Hex;
    checkpoint?: Hex;
};
/** A filter for a contract's logs, starting at a block. A `null` topic matches any value. */
export type LogFilter = {
    address: Address;
    topics?: readonly (Hex | null)[];
    fromBlock: bigint;
};
/** A light client. Its methods reject with `ProofError` if a response fails verification. */
export declare class LightClient {
    #private;
    private constructor();
    /** Starts at the trusted block and syncs to the head. */
    static connect(client: Pick<Client, 'request'>, { chainId, genesisHash, checkpoint }: TrustAnchor): Promise<LightClient>;
    /**
     * The latest verified header. Check its `timestamp`, because a node can hide newer blocks. Its `hash` can serve as a
     * checkpoint.
     */
    get head(): Header;
    /** Advances `head` to the node's latest block. */
    follow(): Promise<Header>;
    /** Returns a verified account and the given storage slots at `head`. */
    getAccount({ address, slots }: {
        address: Address;
        slots?: readonly bigint[];
    }): Promise<ProvedAccount>;
    /** Returns a verified Contract Database value at `head`, or `null` if the row is proved to be absent. */
    getRow({ database, table, key }: {
        database: Hex;
        table: Hex;
        key: Hex;
    }): Promise<Hex | null>;
    /**
     * Returns a transaction's verified receipt, or `null` if the node has none. The absence of a receipt is not verified.
     */
    getReceipt({ hash }: {
        hash: Hex;
    }): Promise<ProvedReceipt | null>;
    /**
     * Syncs to the head. Returns the logs of the next range of blocks in order, and the `fromBlock` for the next call. A
     * node can omit logs, but cannot invent, repeat or reorder them.
     */
    getLogs({ address, topics, fromBlock }: LogFilter): Promise<{
        logs: ProvedLog[];
        nextBlock: bigint;
    }>;
}
