import { type Account, type Chain, type Client, type Hex, type LocalAccount, type Transport } from 'viem';
import { type Message } from './device.js';
import { type OutboxCall } from './entries.js';
export type { OutboxCall };
/**
 * An entry that has left. `outcome`: 'reverted' for what was executed and failed; 'refused' for a message that the chain will never take,
 * with the `code` of `IThings.publishBatch`, or for a call that was not executed and never will be, with a `reason`; 'unknown' for a call
 * that was sent, and of which nobody can say any more whether it was executed: the node no longer has the blocks since then, or the account
 * or the chain is another one. `transactionHash` carried it, took its place, or was the last that should carry it; zeros if there was none.
 */
export type Delivery = {
    id: number;
    outcome: 'done' | 'reverted' | 'refused' | 'unknown';
    code: number;
    transactionHash: Hex;
    reason?: string;
};
type AnyClient = Client<Transport, Chain | undefined, Account | undefined>;
/**
 * What has to reach the chain, kept in a file until it has.
 *
 *     put, putCall ──► entries, in order ──► one transaction in flight ──► its receipt ──► gone
 *                       (synced)              (synced before it is sent)    (synced)
 *
 * What holds, also when power fails:
 * - An entry is on disk when `put` is done, and leaves when a receipt says what came of it, or when nobody can say it any more ('unknown').
 * - A transaction is on disk before it is sent, and is sent again as it is. Another one takes its place only with the same nonce, so
 *   that one of them counts, or when the node has all blocks since and it is in none of them. Messages count once by their sequence.
 * - The next entry goes out when the one before has its receipt; messages that follow each other share a transaction. One that the chain
 *   refuses for now, since its thing is not registered yet or its clock is ahead, goes again after a minute, and later each time, and holds
 *   up no others.
 * - A call that a node refuses for good is signed, and may still come into a block. So an empty transaction goes out with its nonce, and
 *   the receipt says which of the two counts.
 *
 * The account should send nothing else meanwhile. The node's word is taken for receipts and nonces: ask one of your own.
 */
export declare class Outbox {
    #private;
    private constructor();
    /** Opens the outbox in this file, or makes it. Throws while it is open elsewhere, in this process or another. */
    static open(file: string): Promise<Outbox>;
    close(): Promise<void>;
    /** Entries that wait. */
    get size(): number;
    /** Keeps a message until it is on the chain. Its number is answered when it is on disk; numbers go up. Throws if no chain takes it. */
    put(message: Message): Promise<number>;
    /** The same for a call of a contract; viem's `encodeFunctionData` gives its data. */
    putCall(call: OutboxCall): Promise<number>;
    /**
     * Gives up the call that is on its way, such as one that the account cannot pay for, and answers its number, if there is one. The next
     * `deliver` of this object says whether it was in time: 'refused'.
     */
    giveUp(): number | undefined;
    /**
     * Brings all that waits to the chain, and tells of each entry that has left. What the chain refuses for now stays: `size` counts it, and a
     * later call brings it. Without a link it throws what viem throws: call it again later. `pollingInterval`: milliseconds between two looks
     * for a receipt.
     */
    deliver({ client, account, pollingInterval }: {
        client: AnyClient;
        account: LocalAccount;
        pollingInterval?: number;
    }): AsyncGenerator<Delivery, void>;
}
