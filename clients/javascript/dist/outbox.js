import { encodeFunctionData, keccak256, numberToHex, parseEventLogs, TransactionReceiptNotFoundError, zeroHash, } from 'viem';
import { estimateGas, estimateMaxPriorityFeePerGas, getBlock, getChainId, getTransactionCount, getTransactionReceipt, sendRawTransaction, } from 'viem/actions';
import { TRANSACTION_GAS_MAX, withMargin } from './actions.js';
import { messageFromJson, THINGS_ADDRESS } from './device.js';
import { bytes, callEntry, EMPTY_GAS, faultOf, messageEntry } from './entries.js';
import { thingsAbi } from './interfaces.js';
import { Journal } from './journal.js';
/** Entries that an outbox holds: a message a second for a day. */
const ENTRIES_MAX = 100_000;
/** Messages of a transaction, and bytes of their payloads and signatures in whole words; nodes take 128 KiB in all. */
const BATCH_MESSAGES_MAX = 100;
const BATCH_BYTES_MAX = 96 << 10;
/** Milliseconds until a message that is refused for now goes again; twice as many after each further refusal. */
const FIRST_PAUSE_MS = 60_000;
/** Times that a message may be refused for now: with such pauses, 34 hours. */
const REFUSALS_MAX = 11;
/** Codes of messages that the chain may take later: their thing is not registered yet, or they are from the future. */
const REFUSED_FOR_NOW = [1, 3];
/** Codes of JSON-RPC's errors for a call that reverts, and for one that fails in another way. */
const FAILED = [3, -32000];
/** What nodes say of a transaction that neither time nor money mends. */
const REFUSED_FOR_GOOD = /oversized data|gas limit too high|exceeds block gas limit|intrinsic gas too low|floor data gas cost|rlp: /;
/** Code of a message that has arrived already. */
const SEEN_BEFORE = 2;
/** Records of entries that have left, after which the file is written anew. */
const STALE_RECORDS_MAX = 1_000;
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
export class Outbox {
    #journal;
    #entries = new Map();
    #next = 1;
    #flight;
    #later = new Map();
    #staleRecords = 0;
    #givenUp;
    /** Steps of all `deliver`s take turns: two at once could send one call with two nonces. */
    #lastStep = Promise.resolve();
    constructor(journal) {
        this.#journal = journal;
    }
    /** Opens the outbox in this file, or makes it. Throws while it is open elsewhere, in this process or another. */
    static async open(file) {
        const [journal, records] = await Journal.open(file);
        const outbox = new Outbox(journal);
        for (const record of records)
            outbox.#apply(record);
        return outbox;
    }
    close() {
        return this.#journal.close();
    }
    /** Entries that wait. */
    get size() {
        return this.#entries.size;
    }
    /** Keeps a message until it is on the chain. Its number is answered when it is on disk; numbers go up. Throws if no chain takes it. */
    put(message) {
        return this.#put(messageEntry(message));
    }
    /** The same for a call of a contract; viem's `encodeFunctionData` gives its data. */
    putCall(call) {
        return this.#put(callEntry(call));
    }
    /**
     * Gives up the call that is on its way, such as one that the account cannot pay for, and answers its number, if there is one. The next
     * `deliver` of this object says whether it was in time: 'refused'.
     */
    giveUp() {
        if (!this.#flight || this.#carriesMessages(this.#flight))
            return undefined;
        this.#givenUp = this.#flight.ids[0];
        return this.#givenUp;
    }
    async #put(entry) {
        if (this.size >= ENTRIES_MAX)
            throw new Error(`the outbox is full: ${ENTRIES_MAX} entries wait`);
        const put = this.#next;
        this.#next += 1;
        await this.#write({ put, entry });
        return put;
    }
    /**
     * Brings all that waits to the chain, and tells of each entry that has left. What the chain refuses for now stays: `size` counts it, and a
     * later call brings it. Without a link it throws what viem throws: call it again later. `pollingInterval`: milliseconds between two looks
     * for a receipt.
     */
    async *deliver({ client, account, pollingInterval = 100 }) {
        for (;;) {
            const step = this.#lastStep.then(() => this.#step(client, account, pollingInterval));
            this.#lastStep = step.catch(() => { });
            const deliveries = await step;
            if (!deliveries)
                return;
            yield* deliveries;
        }
    }
    /** Sends what is next, or looks what came of it. Answers what has left; nothing if there is nothing to send. */
    async #step(client, account, pollingInterval) {
        const flight = this.#flight;
        if (!flight)
            return (await this.#dropFaulty()) ?? ((await this.#sendNext(client, account)) ? [] : undefined);
        // The nonce first: if it is used and there is no receipt afterwards, somebody else has used it.
        const { sender = account.address, block = '0x0', timestamp = '0x0' } = flight;
        const head = await getBlock(client);
        const nonce = await getTransactionCount(client, { address: sender, blockNumber: head.number });
        const receipt = await receiptOf(client, flight.attempts);
        if (receipt)
            return this.#settle(client, account, flight, receipt);
        const isUsed = nonce > flight.nonce;
        // A chain that was begun anew. A node that is only behind has no newer blocks.
        const isOtherChain = nonce < flight.nonce && (head.number === 0n || head.timestamp > BigInt(timestamp));
        if (!isUsed && !isOtherChain && sender === account.address) {
            await new Promise((resolve) => setTimeout(resolve, pollingInterval));
            await this.#send(client, account, flight, flight.ids[0] === this.#givenUp ? 'given up' : undefined);
            return [];
        }
        if (this.#carriesMessages(flight) || (isUsed && (await firstBlock(client)) <= BigInt(block) + 1n)) {
            // Messages count once. A call goes again only if it is in none of the blocks since it was sent, and can be in no other.
            await this.#write({ landed: [] });
            return [];
        }
        await this.#write({ landed: flight.ids });
        return flight.ids.map((id) => ({ id, outcome: 'unknown', code: 0, transactionHash: flight.attempts.at(-1).hash }));
    }
    /** The first entry, if it is of an older file and no chain takes it. */
    async #dropFaulty() {
        const [first] = this.#first(1);
        const reason = first && faultOf(first[1]);
        if (!reason)
            return undefined;
        await this.#write({ landed: [first[0]] });
        return [{ id: first[0], outcome: 'refused', code: 0, transactionHash: zeroHash, reason }];
    }
    /** Sends the first entries. False: there are none. */
    async #sendNext(client, account) {
        for (let count = BATCH_MESSAGES_MAX;;) {
            const next = nextOf(this.#first(count));
            if (!next)
                return false;
            const { ids, call } = next;
            let { gas } = call;
            try {
                gas ??= numberToHex(withMargin(await estimateGas(client, { account: account.address, to: call.to, data: call.data, value: BigInt(call.value) })));
            }
            catch (error) {
                if (!error.walk?.((cause) => FAILED.includes(cause.code ?? 0)))
                    throw error;
                if (ids.length > 1) {
                    // More gas than a transaction may have: fewer at once.
                    count = Math.ceil(ids.length / 2);
                    continue;
                }
                // A node's word is not enough to drop it: the chain shall say that it fails.
                gas = numberToHex(TRANSACTION_GAS_MAX);
            }
            await this.#sendFirst(client, account, ids, { ...call, gas });
            return true;
        }
    }
    /** Sends a transaction with a nonce of its own. */
    async #sendFirst(client, account, ids, call) {
        const { number, timestamp } = await getBlock(client);
        const nonce = await getTransactionCount(client, { address: account.address, blockNumber: number });
        const origin = { sender: account.address, block: numberToHex(number), timestamp: numberToHex(timestamp) };
        await this.#send(client, account, { ids, nonce, call, attempts: [], ...origin });
    }
    /**
     * Signs, keeps, sends: in this order. Later the same bytes again; or, if gas has become too dear for them, the same call with the same
     * nonce at a higher price. From a `refusal` on, an empty transaction takes the call's place.
     */
    async #send(client, account, flight, refusal) {
        const [{ baseFeePerGas, gasLimit }, suggested] = await Promise.all([getBlock(client), estimateMaxPriorityFeePerGas(client)]);
        const fee = 2n * (baseFeePerGas ?? 0n) + suggested;
        let last = flight.attempts.at(-1);
        refusal = last?.refusal ?? refusal;
        if (!last || refusal !== last.refusal || (fee > BigInt(last.fee) && fee >= 2n * BigInt(last.fee))) {
            // Pools take another one in its place only if the tip is higher, too.
            const higher = last ? 2n * BigInt(last.tip) || 1n : 0n;
            const tip = [suggested > higher ? suggested : higher, fee].reduce((least, one) => (one < least ? one : least));
            const { to, data, value, gas } = refusal ? { to: account.address, data: '0x', value: 0n, gas: EMPTY_GAS } : flight.call;
            const raw = await account.signTransaction({
                type: 'eip1559', chainId: await getChainId(client), nonce: flight.nonce, to, data, value: BigInt(value), gas: BigInt(gas), maxFeePerGas: fee,
                maxPriorityFeePerGas: tip,
            });
            last = { fee: numberToHex(fee), tip: numberToHex(tip), hash: keccak256(raw), raw, refusal };
            flight = { ...flight, attempts: [...flight.attempts, last] };
            await this.#write({ flight });
        }
        try {
            await sendRawTransaction(client, { serializedTransaction: last.raw });
        }
        catch (error) {
            const said = error.details ?? String(error);
            // What the next look finds out.
            if (/already known|nonce too low/i.test(`${said} ${error}`))
                return;
            // The call is in the pool after all.
            if (refusal && said.includes('replacement transaction underpriced'))
                return;
            // Of more gas than a block has, a node may name the price first.
            const isForGood = REFUSED_FOR_GOOD.test(said) || (BigInt(flight.call.gas) > gasLimit && /exceeds the configured cap/.test(said));
            if (refusal || !isForGood)
                throw error;
            if (this.#carriesMessages(flight)) {
                // The fault is not theirs, and they count once: the next call packs them anew.
                await this.#write({ landed: [] });
                throw error;
            }
            await this.#send(client, account, flight, said);
        }
    }
    async #settle(client, account, flight, receipt) {
        const { ids } = flight;
        const reason = flight.attempts.find(({ hash }) => hash === receipt.transactionHash)?.refusal;
        if (reason) {
            await this.#write({ landed: ids });
            return ids.map((id) => ({ id, outcome: 'refused', code: 0, transactionHash: receipt.transactionHash, reason }));
        }
        const hasSucceeded = receipt.status === 'success';
        const hadAllGas = BigInt(flight.call.gas) >= TRANSACTION_GAS_MAX;
        if (!hasSucceeded && this.#carriesMessages(flight) && (ids.length > 1 || !hadAllGas)) {
            // Out of gas: with all that a transaction may have; and if it had that, fewer at once.
            const again = nextOf(this.#entriesOf(hadAllGas ? ids.slice(0, Math.ceil(ids.length / 2)) : ids));
            if (again)
                await this.#sendFirst(client, account, again.ids, { ...again.call, gas: numberToHex(TRANSACTION_GAS_MAX) });
            return [];
        }
        const skipped = parseEventLogs({ abi: thingsAbi, eventName: 'Skipped', logs: receipt.logs });
        const deliveries = [];
        const later = [];
        for (const [id, entry] of this.#entriesOf(ids)) {
            const message = 'message' in entry ? messageFromJson(entry.message) : undefined;
            const refusal = skipped.find(({ args }) => args.thing === message?.thing && args.sequence === message?.sequence)?.args.code ?? 0;
            const refusals = this.#later.get(id)?.refusals ?? 0;
            if (REFUSED_FOR_NOW.includes(refusal) && refusals < REFUSALS_MAX) {
                later.push({ id, due: Date.now() + FIRST_PAUSE_MS * 2 ** refusals, refusals: refusals + 1 });
                continue;
            }
            const isRefused = refusal !== 0 && refusal !== SEEN_BEFORE;
            const outcome = !hasSucceeded ? 'reverted' : isRefused ? 'refused' : 'done';
            deliveries.push({ id, outcome, code: isRefused ? refusal : 0, transactionHash: receipt.transactionHash });
        }
        await this.#write({ landed: deliveries.map(({ id }) => id), later });
        return deliveries;
    }
    /** What may go next, in order. What is due later than anything can be is due now: the clock was set back. */
    #first(count) {
        const now = Date.now();
        const found = [];
        for (const [id, entry] of this.#entries) {
            if (found.length === count)
                break;
            const due = this.#later.get(id)?.due ?? 0;
            if (due <= now || due > now + FIRST_PAUSE_MS * 2 ** REFUSALS_MAX)
                found.push([id, entry]);
        }
        return found;
    }
    #carriesMessages({ ids }) {
        return this.#entriesOf(ids).some(([, entry]) => 'message' in entry);
    }
    #entriesOf(ids) {
        return ids.flatMap((id) => {
            const entry = this.#entries.get(id);
            return entry ? [[id, entry]] : [];
        });
    }
    async #write(record) {
        await this.#journal.append(record);
        this.#apply(record);
        if (this.#staleRecords < STALE_RECORDS_MAX || this.#staleRecords < this.size)
            return;
        this.#staleRecords = 0;
        await this.#journal.replace(() => [
            { next: this.#next }, ...[...this.#entries].map(([put, entry]) => ({ put, entry })),
            { landed: [], later: [...this.#later.values()] }, ...(this.#flight ? [{ flight: this.#flight }] : []),
        ]);
    }
    #apply(record) {
        if ('put' in record) {
            this.#entries.set(record.put, record.entry);
            this.#next = Math.max(this.#next, record.put + 1);
        }
        else if ('flight' in record) {
            this.#flight = record.flight;
            this.#staleRecords += 1;
        }
        else if ('landed' in record) {
            this.#flight = undefined;
            for (const id of record.landed) {
                this.#entries.delete(id);
                this.#later.delete(id);
            }
            for (const one of record.later ?? [])
                this.#later.set(one.id, one);
            this.#staleRecords += record.landed.length + 1;
        }
        else {
            this.#next = record.next;
        }
    }
}
const padded = (hex) => 32 * Math.ceil(bytes(hex) / 32);
/** The transaction of the first entries, and which they are. */
function nextOf(entries) {
    const [first] = entries;
    if (!first)
        return undefined;
    if ('call' in first[1])
        return { ids: [first[0]], call: first[1].call };
    const ids = [];
    const messages = [];
    let size = 0;
    for (const [id, entry] of entries) {
        if ('call' in entry || faultOf(entry))
            break;
        const message = messageFromJson(entry.message);
        size += padded(message.payload) + padded(message.signature);
        if (size > BATCH_BYTES_MAX && ids.length > 0)
            break;
        ids.push(id);
        messages.push(message);
    }
    return { ids, call: { to: THINGS_ADDRESS, data: encodeFunctionData({ abi: thingsAbi, functionName: 'publishBatch', args: [messages] }), value: '0x0' } };
}
/** The block from which on the node has all receipts. */
async function firstBlock(client) {
    const found = (await client.request({ method: 'eth_capabilities' }));
    return BigInt(found.receipts.oldestBlock);
}
/** Of whichever of them is in a block. */
async function receiptOf(client, attempts) {
    for (const { hash } of attempts.toReversed()) {
        try {
            return await getTransactionReceipt(client, { hash });
        }
        catch (error) {
            if (!(error instanceof TransactionReceiptNotFoundError))
                throw error;
        }
    }
    return undefined;
}
