import {
  encodeFunctionData, keccak256, numberToHex, parseEventLogs, TransactionReceiptNotFoundError, zeroHash, type Account, type Address,
  type BaseError, type Chain, type Client, type Hex, type LocalAccount, type TransactionReceipt, type Transport,
} from 'viem';
import {
  estimateGas, estimateMaxPriorityFeePerGas, getBlock, getChainId, getTransactionCount, getTransactionReceipt, sendRawTransaction,
} from 'viem/actions';
import { TRANSACTION_GAS_MAX, withMargin } from './gas.js';
import { messageFromJson, THINGS_ADDRESS, type Message } from './device.js';
import { bytes, callEntry, EMPTY_GAS, validationError, messageEntry, type Call, type OutboxCall, type OutboxEntry } from './entries.js';
import { thingsAbi } from './interfaces.js';
import { Journal } from './journal.js';

/** The capacity of an outbox. It holds one message per second for a day. */
const ENTRIES_MAX = 100_000;
/**
 * The limits of a batch: its messages, and the padded size of their payloads and signatures. Nodes accept 128 KiB in
 * total.
 */
const BATCH_MESSAGES_MAX = 100;
const BATCH_BYTES_MAX = 96 << 10;
/** The delay before the first retry of a temporarily rejected message. It doubles after each further rejection. */
const INITIAL_BACKOFF_MS = 60_000;
/** The maximum number of retries of a temporarily rejected message. With backoff, they span 34 hours. */
const REJECTIONS_MAX = 11;
/** The rejection codes that are temporary: the thing is not registered yet, or the timestamp is in the future. */
const TEMPORARY_REJECTION_CODES = [1, 3];
/** The JSON-RPC error codes for a call that reverts and for one that fails in another way. */
const EXECUTION_ERROR_CODES = [3, -32000];
/** The error messages of rejections that neither waiting nor higher fees can resolve. */
const PERMANENT_REJECTIONS = /oversized data|gas limit too high|exceeds block gas limit|intrinsic gas too low|floor data gas cost|rlp: /;
/** The rejection code for a duplicate sequence number, which means that the message is already on chain. */
const DUPLICATE_SEQUENCE = 2;
/** The number of obsolete records after which the file is compacted. */
const STALE_RECORDS_MAX = 1_000;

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
export type Delivery = { id: number; outcome: 'succeeded' | 'reverted' | 'rejected' | 'unknown'; code: number; transactionHash: Hex; reason?: string };

/** A signed transaction. If `rejection` is set, it is the empty transaction that cancels the call. */
type Attempt = { fee: Hex; tip: Hex; hash: Hex; raw: Hex; rejection?: string };
/** The in-flight transaction and all attempts to send it, which share one nonce. */
type InFlight = {
  ids: number[]; nonce: number; call: Call & { gas: Hex }; attempts: Attempt[];
  /** The sender, and the chain's head before the first attempt. */
  sender: Address; block: Hex; timestamp: Hex;
};
/** A temporarily rejected message and the time of its next retry, in Unix milliseconds. */
type DeferredMessage = { id: number; due: number; rejections: number };
type JournalRecord = { put: number; entry: OutboxEntry } | { inFlight: InFlight } | { completed: number[]; deferred?: DeferredMessage[] } | { next: number };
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
export class Outbox {
  readonly #journal: Journal;
  readonly #entries = new Map<number, OutboxEntry>();
  #next = 1;
  #inFlight: InFlight | undefined;
  readonly #deferred = new Map<number, DeferredMessage>();
  #staleRecords = 0;
  #canceledId: number | undefined;
  /** Serializes the steps of concurrent `deliver` calls, which could otherwise send one call with two nonces. */
  #lastStep: Promise<unknown> = Promise.resolve();

  private constructor(journal: Journal) {
    this.#journal = journal;
  }

  /** Opens or creates the outbox in the given file. Throws if it is already open in this or another process. */
  static async open(file: string): Promise<Outbox> {
    const [journal, records] = await Journal.open(file, checkRecord);
    const outbox = new Outbox(journal);
    for (const record of records as JournalRecord[]) outbox.#apply(record);
    if (outbox.#inFlight && !outbox.#inFlight.sender) {
      await journal.close();
      throw new Error(UNSUPPORTED);
    }
    return outbox;
  }

  close(): Promise<void> {
    return this.#journal.close();
  }

  /** The number of queued entries. */
  get size(): number {
    return this.#entries.size;
  }

  /** Queues a message, and returns its ID once it is on disk. IDs increase. Throws if the message is invalid. */
  put(message: Message): Promise<number> {
    return this.#put(messageEntry(message));
  }

  /** Queues a contract call, and returns its ID once it is on disk. Use viem's `encodeFunctionData` to build `data`. */
  putCall(call: OutboxCall): Promise<number> {
    return this.#put(callEntry(call));
  }

  /**
   * Tries to cancel the in-flight call, for example if the account cannot pay for it. Returns its ID, or `undefined` if
   * there is none. If the cancellation is in time, the next `deliver` on this object reports 'rejected'.
   */
  giveUp(): number | undefined {
    if (!this.#inFlight || this.#carriesMessages(this.#inFlight)) return undefined;
    this.#canceledId = this.#inFlight.ids[0];
    return this.#canceledId;
  }

  async #put(entry: OutboxEntry): Promise<number> {
    if (this.size >= ENTRIES_MAX) throw new Error(`the outbox is full (${ENTRIES_MAX} entries); deliver some before adding more`);
    const put = this.#next;
    this.#next += 1;
    await this.#write({ put, entry });
    return put;
  }

  /**
   * Sends all queued entries, and yields the outcome of each. Temporarily rejected messages stay queued for a later
   * call, and `size` includes them. If the connection fails, viem's error is thrown and the caller should retry later.
   * `pollingInterval` is the time between receipt checks, in milliseconds.
   */
  async *deliver({ client, account, pollingInterval = 100 }: {
    client: AnyClient; account: LocalAccount; pollingInterval?: number;
  }): AsyncGenerator<Delivery, void> {
    for (;;) {
      const step = this.#lastStep.then(() => this.#step(client, account, pollingInterval));
      this.#lastStep = step.catch(() => {});
      const deliveries = await step;
      if (!deliveries) return;
      yield* deliveries;
    }
  }

  /**
   * Sends the next transaction or checks the one in flight. Returns the finished entries, or `undefined` if there is
   * nothing to send.
   */
  async #step(client: AnyClient, account: LocalAccount, pollingInterval: number): Promise<Delivery[] | undefined> {
    const inFlight = this.#inFlight;
    if (!inFlight) return (await this.#dropInvalid()) ?? ((await this.#sendNext(client, account)) ? [] : undefined);
    // Read the nonce before the receipts. If the nonce is used and there is still no receipt, another sender used it.
    const { sender, block, timestamp } = inFlight;
    const head = await getBlock(client);
    const nonce = await getTransactionCount(client, { address: sender, blockNumber: head.number });
    const receipt = await receiptOf(client, inFlight.attempts);
    if (receipt) return this.#settle(client, account, inFlight, receipt);
    const isUsed = nonce > inFlight.nonce;
    // Detect a chain that was restarted from genesis. A node that is merely behind has no newer blocks.
    const isOtherChain = nonce < inFlight.nonce && (head.number === 0n || head.timestamp > BigInt(timestamp));
    if (!isUsed && !isOtherChain && sender === account.address) {
      await new Promise((resolve) => setTimeout(resolve, pollingInterval));
      await this.#send(client, account, inFlight, inFlight.ids[0] === this.#canceledId ? 'canceled' : undefined);
      return [];
    }
    if (this.#carriesMessages(inFlight) || (isUsed && (await firstBlock(client)) <= BigInt(block) + 1n)) {
      // Messages are safe to resend. A call is resent only if it is in no block since it was sent and can no longer be
      // included.
      await this.#write({ completed: [] });
      return [];
    }
    await this.#write({ completed: inFlight.ids });
    return inFlight.ids.map((id) => ({ id, outcome: 'unknown', code: 0, transactionHash: inFlight.attempts.at(-1)!.hash }));
  }

  /** Removes the first entry if it is invalid, which can only happen in a damaged or edited file. */
  async #dropInvalid(): Promise<Delivery[] | undefined> {
    const [first] = this.#first(1);
    const reason = first && validationError(first[1]);
    if (!reason) return undefined;
    await this.#write({ completed: [first[0]] });
    return [{ id: first[0], outcome: 'rejected', code: 0, transactionHash: zeroHash, reason }];
  }

  /** Sends the first entries. Returns `false` if there are none. */
  async #sendNext(client: AnyClient, account: LocalAccount): Promise<boolean> {
    for (let count = BATCH_MESSAGES_MAX; ; ) {
      const next = nextCall(this.#first(count));
      if (!next) return false;
      const { ids, call } = next;
      let { gas } = call;
      try {
        gas ??= numberToHex(withMargin(await estimateGas(client, { account: account.address, to: call.to, data: call.data, value: BigInt(call.value) })));
      } catch (error) {
        if (!(error as BaseError).walk?.((cause) => EXECUTION_ERROR_CODES.includes((cause as { code?: number }).code ?? 0))) throw error;
        if (ids.length > 1) {
          // The batch may need more gas than a transaction can have, so halve it.
          count = Math.ceil(ids.length / 2);
          continue;
        }
        // An untrusted estimate is no reason to drop the entry. Send it, and let the receipt show the failure.
        gas = numberToHex(TRANSACTION_GAS_MAX);
      }
      await this.#sendFirst(client, account, ids, { ...call, gas });
      return true;
    }
  }

  /** Sends a transaction with a new nonce. */
  async #sendFirst(client: AnyClient, account: LocalAccount, ids: number[], call: Call & { gas: Hex }): Promise<void> {
    const { number, timestamp } = await getBlock(client);
    const nonce = await getTransactionCount(client, { address: account.address, blockNumber: number });
    const origin = { sender: account.address, block: numberToHex(number), timestamp: numberToHex(timestamp) };
    await this.#send(client, account, { ids, nonce, call, attempts: [], ...origin });
  }

  /**
   * Signs a transaction, stores it, and only then sends it. A retry sends the same bytes or, if the base fee has risen
   * too far, a replacement with higher fees. Once there is a `rejection`, an empty transaction replaces the call.
   */
  async #send(client: AnyClient, account: LocalAccount, inFlight: InFlight, rejection?: string): Promise<void> {
    const [{ baseFeePerGas, gasLimit }, suggested] = await Promise.all([getBlock(client), estimateMaxPriorityFeePerGas(client)]);
    const fee = 2n * (baseFeePerGas ?? 0n) + suggested;
    let last = inFlight.attempts.at(-1);
    rejection = last?.rejection ?? rejection;
    if (!last || rejection !== last.rejection || (fee > BigInt(last.fee) && fee >= 2n * BigInt(last.fee))) {
      // A transaction pool accepts a replacement only if its tip is also higher.
      const higher = last ? 2n * BigInt(last.tip) || 1n : 0n;
      const tip = [suggested > higher ? suggested : higher, fee].reduce((min, candidate) => (candidate < min ? candidate : min));
      const { to, data, value, gas } = rejection ? ({ to: account.address, data: '0x', value: 0n, gas: EMPTY_GAS } as const) : inFlight.call;
      const raw = await account.signTransaction({
        type: 'eip1559', chainId: await getChainId(client), nonce: inFlight.nonce, to, data, value: BigInt(value), gas: BigInt(gas), maxFeePerGas: fee,
        maxPriorityFeePerGas: tip,
      });
      last = { fee: numberToHex(fee), tip: numberToHex(tip), hash: keccak256(raw), raw, rejection };
      inFlight = { ...inFlight, attempts: [...inFlight.attempts, last] };
      await this.#write({ inFlight });
    }
    try {
      await sendRawTransaction(client, { serializedTransaction: last.raw });
    } catch (error) {
      const details = (error as BaseError).details ?? String(error);
      // The next step finds the receipt or the used nonce.
      if (/already known|nonce too low/i.test(`${details} ${error}`)) return;
      // The original call is in the pool after all.
      if (rejection && details.includes('replacement transaction underpriced')) return;
      // If the gas limit exceeds the block's, a node may report the fee cap first.
      const isPermanent = PERMANENT_REJECTIONS.test(details) || (BigInt(inFlight.call.gas) > gasLimit && /exceeds the configured cap/.test(details));
      if (rejection || !isPermanent) throw error;
      if (this.#carriesMessages(inFlight)) {
        // The messages are not at fault and are safe to resend, so the next call builds a new batch.
        await this.#write({ completed: [] });
        throw error;
      }
      await this.#send(client, account, inFlight, details);
    }
  }

  async #settle(client: AnyClient, account: LocalAccount, inFlight: InFlight, receipt: TransactionReceipt): Promise<Delivery[]> {
    const { ids } = inFlight;
    const reason = inFlight.attempts.find(({ hash }) => hash === receipt.transactionHash)?.rejection;
    if (reason) {
      await this.#write({ completed: ids });
      return ids.map((id) => ({ id, outcome: 'rejected', code: 0, transactionHash: receipt.transactionHash, reason }));
    }
    const hasSucceeded = receipt.status === 'success';
    const hadAllGas = BigInt(inFlight.call.gas) >= TRANSACTION_GAS_MAX;
    if (!hasSucceeded && this.#carriesMessages(inFlight) && (ids.length > 1 || !hadAllGas)) {
      // The batch ran out of gas. Retry with the maximum gas limit or, if it already had that, with half the messages.
      const again = nextCall(this.#entriesOf(hadAllGas ? ids.slice(0, Math.ceil(ids.length / 2)) : ids));
      if (again) await this.#sendFirst(client, account, again.ids, { ...again.call, gas: numberToHex(TRANSACTION_GAS_MAX) });
      return [];
    }
    const rejectedEvents = parseEventLogs({ abi: thingsAbi, eventName: 'MessageRejected', logs: receipt.logs });
    const deliveries: Delivery[] = [];
    const deferred: DeferredMessage[] = [];
    for (const [id, entry] of this.#entriesOf(ids)) {
      // Only its index identifies a message, because a device can restart its sequence numbers.
      const index = 'message' in entry ? ids.indexOf(id) : undefined;
      const rejection = rejectedEvents.find(({ args }) => args.index === index)?.args.code ?? 0;
      const rejections = this.#deferred.get(id)?.rejections ?? 0;
      if (TEMPORARY_REJECTION_CODES.includes(rejection) && rejections < REJECTIONS_MAX) {
        deferred.push({ id, due: Date.now() + INITIAL_BACKOFF_MS * 2 ** rejections, rejections: rejections + 1 });
        continue;
      }
      const isRejected = rejection !== 0 && rejection !== DUPLICATE_SEQUENCE;
      const outcome = !hasSucceeded ? 'reverted' : isRejected ? 'rejected' : 'succeeded';
      deliveries.push({ id, outcome, code: isRejected ? rejection : 0, transactionHash: receipt.transactionHash });
    }
    await this.#write({ completed: deliveries.map(({ id }) => id), deferred });
    return deliveries;
  }

  /**
   * Returns the next entries that are ready, in order. A retry time beyond the longest backoff means that the clock was
   * set back, so that entry is ready too.
   */
  #first(count: number): [number, OutboxEntry][] {
    const now = Date.now();
    const found: [number, OutboxEntry][] = [];
    for (const [id, entry] of this.#entries) {
      if (found.length === count) break;
      const due = this.#deferred.get(id)?.due ?? 0;
      if (due <= now || due > now + INITIAL_BACKOFF_MS * 2 ** REJECTIONS_MAX) found.push([id, entry]);
    }
    return found;
  }

  #carriesMessages({ ids }: InFlight): boolean {
    return this.#entriesOf(ids).some(([, entry]) => 'message' in entry);
  }

  #entriesOf(ids: number[]): [number, OutboxEntry][] {
    return ids.flatMap((id) => {
      const entry = this.#entries.get(id);
      return entry ? [[id, entry]] : [];
    });
  }

  async #write(record: JournalRecord): Promise<void> {
    await this.#journal.append(record);
    this.#apply(record);
    if (this.#staleRecords < STALE_RECORDS_MAX || this.#staleRecords < this.size) return;
    this.#staleRecords = 0;
    await this.#journal.replace((): JournalRecord[] => [
      { next: this.#next }, ...[...this.#entries].map(([put, entry]) => ({ put, entry })),
      { completed: [], deferred: [...this.#deferred.values()] }, ...(this.#inFlight ? [{ inFlight: this.#inFlight }] : []),
    ]);
  }

  #apply(record: JournalRecord): void {
    if ('put' in record) {
      this.#entries.set(record.put, record.entry);
      this.#next = Math.max(this.#next, record.put + 1);
    } else if ('inFlight' in record) {
      this.#inFlight = record.inFlight;
      this.#staleRecords += 1;
    } else if ('completed' in record) {
      this.#inFlight = undefined;
      for (const id of record.completed) {
        this.#entries.delete(id);
        this.#deferred.delete(id);
      }
      for (const retry of record.deferred ?? []) this.#deferred.set(retry.id, retry);
      this.#staleRecords += record.completed.length + 1;
    } else {
      this.#next = record.next;
    }
  }
}

/** The newest format that this release reads. A later format starts with the record `{"format":N}`. */
const FORMAT = 1;
const UNSUPPORTED = 'the file is not an outbox in a supported format; open it with the release that wrote it, or use a new file';

/** Throws unless a stored record has a format that this release reads. */
function checkRecord(record: unknown): void {
  const { format, put, inFlight, completed, next } = Object(record);
  if (format > FORMAT) {
    throw new Error(`the outbox has format ${format}, but this release reads only up to format ${FORMAT}; upgrade pervade-client`);
  }
  if ((put ?? inFlight ?? completed ?? next) === undefined) throw new Error(UNSUPPORTED);
}

const padded = (hex: Hex) => 32 * Math.ceil(bytes(hex) / 32);

/** Builds the next transaction from the first entries, and returns it with their IDs. */
function nextCall(entries: [number, OutboxEntry][]): { ids: number[]; call: Call } | undefined {
  const [first] = entries;
  if (!first) return undefined;
  if ('call' in first[1]) return { ids: [first[0]], call: first[1].call };
  const ids: number[] = [];
  const messages: Message[] = [];
  let size = 0;
  for (const [id, entry] of entries) {
    if ('call' in entry || validationError(entry)) break;
    const message = messageFromJson(entry.message);
    size += padded(message.payload) + padded(message.signature);
    if (size > BATCH_BYTES_MAX && ids.length > 0) break;
    ids.push(id);
    messages.push(message);
  }
  return { ids, call: { to: THINGS_ADDRESS, data: encodeFunctionData({ abi: thingsAbi, functionName: 'publishBatch', args: [messages] }), value: '0x0' } };
}

/** Returns the oldest block for which the node has receipts. */
async function firstBlock(client: AnyClient): Promise<bigint> {
  const found = (await client.request({ method: 'eth_capabilities' } as never)) as { receipts: { oldestBlock: Hex } };
  return BigInt(found.receipts.oldestBlock);
}

/** Returns the receipt of the attempt that was included, if any. */
async function receiptOf(client: AnyClient, attempts: Attempt[]): Promise<TransactionReceipt | undefined> {
  for (const { hash } of attempts.toReversed()) {
    try {
      return await getTransactionReceipt(client, { hash });
    } catch (error) {
      if (!(error instanceof TransactionReceiptNotFoundError)) throw error;
    }
  }
  return undefined;
}
