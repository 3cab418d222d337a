import { type Account, type Chain, type Client, type Hex, type LocalAccount, type Transport } from 'viem';
import { type Message } from './device.js';
import { type OutboxCall } from './entries.js';
export type { OutboxCall };
/**
 * An entry that has been removed from the outbox, with its outcome:
 *
 * - `succeeded`: the entry is on chain.
 * - `reverted`: the transaction was included but reverted.
 * - `rejected`: the chain permanently rejected a message with the `code` of `IThings.publishBatch`, or a call will
 *   never be executed for the given `reason`.
 * - `unknown`: a call was sent, but its outcome cannot be determined. Either the node no longer has the blocks since
 *   then, or the account or the chain has changed.
 *
 * `transactionHash` identifies the transaction that carried or canceled the entry, or the last attempt. It is zero if
 * no transaction was sent.
 */
export type Delivery = {
    id: number;
    outcome: 'succeeded' | 'reverted' | 'rejected' | 'unknown';
    code: number;
    transactionHash: Hex;
    reason?: string;
};
type AnyClient = Client<Transport, Chain | undefined, Account | undefined>;
/**
 * An on-disk queue that retries calls and messages until they are on chain.
 *
 *     put, putCall ──► entries, in order ──► one transaction in flight ──► receipt ──► removed
 *                       (synced)              (synced before it is sent)    (synced)
 *
 * These guarantees also hold after a power loss:
 * - Durability. An entry is on disk when `put` resolves. It is removed only when a receipt shows its outcome, or when
 *   the outcome can no longer be determined ('unknown').
 * - No duplicates. A transaction is stored before it is sent, and retries send the same bytes. A replacement reuses the
 *   nonce, unless the node has all later blocks and none contains the transaction. The chain deduplicates messages by
 *   sequence.
 * - Order. An entry is sent after the previous one has a receipt, and consecutive messages share a transaction. A
 *   message that is rejected because its thing is not registered yet or its clock is ahead does not block the queue. It
 *   is retried with exponential backoff, starting at one minute.
 * - Progress. A call that a node rejects permanently is already signed and could still be included. The outbox
 *   therefore sends an empty transaction with the same nonce, and the receipt shows which of the two was included.
 *
 * The account should not send other transactions in the meantime. The outbox trusts the node's receipts and nonces, so
 * use your own node.
 */
export declare class Outbox {
    #private;
    private constructor();
    /** Opens or creates the outbox in the given file. Throws if it is already open in this or another process. */
    static open(file: string): Promise<Outbox>;
    close(): Promise<void>;
    /** The number of queued entries. */
    get size(): number;
    /** Queues a message, and returns its ID once it is on disk. IDs increase. Throws if the message is invalid. */
    put(message: Message): Promise<number>;
    /** Queues a contract call, and returns its ID once it is on disk. Use viem's `encodeFunctionData` to build `data`. */
    putCall(call: OutboxCall): Promise<number>;
    /**
     * Tries to cancel the in-flight call, for example if the account cannot pay for it. Returns its ID, or `undefined` if
     * there is none. If the cancellation is in time, the next `deliver` on this object reports 'rejected'.
     */
    giveUp(): number | undefined;
    /**
     * Sends all queued entries, and yields the outcome of each. Temporarily rejected messages stay queued for a later
     * call, and `size` includes them. If the connection fails, viem's error is thrown and the caller should retry later.
     * `pollingInterval` is the time between receipt checks, in milliseconds.
     */
    deliver({ client, account, pollingInterval }: {
        client: AnyClient;
        account: LocalAccount;
        pollingInterval?: number;
    }): AsyncGenerator<Delivery, void>;
}
