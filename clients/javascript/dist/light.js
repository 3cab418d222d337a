// `pervade-client/light`: asks an untrusted node, and returns only what is proved.
import { BaseError, LimitExceededRpcError, encodeFunctionData, getAddress, numberToHex } from 'viem';
import { ProofError, advance, checking, headerOf, hex, namedPowers, } from './certificates.js';
import { contractDatabaseAbi } from './interfaces.js';
import { rowSlots, verifyAccount, verifyReceipt, verifyRow, word, } from './proofs.js';
export { ProofError } from './certificates.js';
/** Blocks that one call of `getLogs` reads. */
const LOG_BLOCKS_MAX = 1000n;
const DATABASE_ADDRESS = '0x0000000000000000000000000000000000007102';
/** The contract with the hashes of recent blocks (EIP-2935). */
const HISTORY_ADDRESS = '0x0000F90827F1C53a10cb7A02335B175320002935';
const HISTORY_BLOCKS = 8191n;
/** Code of JSON-RPC's error for what a node no longer keeps. */
const PRUNED = 4444;
/** Methods reject with `ProofError` for a forged answer. */
export class LightClient {
    #ask;
    #start;
    #state;
    constructor(ask, start) {
        [this.#ask, this.#start, this.#state] = [ask, start, start];
    }
    /** Starts at the trusted block, and follows to the head. */
    static async begin(client, { chainId, genesisHash, checkpoint = genesisHash }) {
        const ask = (method, ...params) => client.request({ method, params });
        const [header, validators] = await trustedBlock(ask, checkpoint).catch((cause) => {
            const isPruned = cause.walk?.((one) => one.code === PRUNED);
            if (!isPruned && !/header (for hash )?not found/.test(cause.message))
                throw cause;
            throw new BaseError(`the node does not have the trusted block ${checkpoint}: it has pruned it, is behind, or is on another chain. ` +
                'Ask a node that has the block, or begin at a newer checkpoint', { cause });
        });
        const light = new LightClient(ask, { chainId, genesisHash, header, powers: await namedPowers(header, validators) });
        await light.follow();
        return light;
    }
    /** The newest proved header. A node can hide newer ones: check its `timestamp`. Its `hash` is a checkpoint. */
    get head() {
        return this.#state.header;
    }
    /** Advances `head` to the node's latest block. */
    async follow() {
        const state = await this.#walk(this.#state, 'latest');
        // A concurrent call may have got further.
        if (state.header.number > this.head.number)
            this.#state = state;
        return this.head;
    }
    /** An account and some of its storage slots, at `head`. */
    getAccount({ address, slots = [] }) {
        return this.#account(this.head, address, slots);
    }
    /** A value of the Contract Database at `head`; `null` if the row is proved absent. */
    async getRow({ database, table, key }) {
        const { head } = this;
        const { slots } = await this.#account(head, DATABASE_ADDRESS, rowSlots(database, table, key));
        const input = encodeFunctionData({ abi: contractDatabaseAbi, functionName: 'get', args: [database, table, key] });
        return verifyRow(slots, () => this.#ask('eth_call', { to: DATABASE_ADDRESS, input }, numberToHex(head.number)));
    }
    /** The outcome of a transaction. `null` if the node knows none, which is not proved. */
    async getReceipt({ hash }) {
        const answer = await this.#ask('pervade_getReceiptProof', hash);
        if (!answer)
            return null;
        const header = await headerOf(answer);
        if (header.hash !== (await this.#blockHash(header.number))) {
            throw new ProofError('header', `block ${header.number} cannot be proved to be on the chain`);
        }
        return verifyReceipt(header, hex(hash), answer);
    }
    /**
     * Follows the chain. Returns the logs of the next blocks in order, and `fromBlock` for the next call. A node can omit logs, but cannot
     * invent, repeat or reorder them.
     */
    async getLogs({ address, topics = [], fromBlock }) {
        const [{ number }, end] = [await this.follow(), fromBlock + LOG_BLOCKS_MAX - 1n];
        if (number < fromBlock)
            return { logs: [], nextBlock: fromBlock };
        const matches = (log) => log.address === hex(address) && topics.every((topic, index) => (topic ? hex(topic) === log.topics[index] : index < log.topics.length));
        const [hashes, last] = await this.#listed({ address, topics }, fromBlock, number < end ? number : end);
        const receipts = [];
        for (const hash of hashes) {
            const receipt = await this.getReceipt({ hash });
            if (!receipt || receipt.blockNumber < fromBlock || receipt.blockNumber > last || !receipt.logs.some(matches)) {
                throw new ProofError('log', `transaction ${hash} has no such log in the requested blocks`);
            }
            receipts.push(receipt);
        }
        receipts.sort((left, right) => Number(left.blockNumber - right.blockNumber) || left.transactionIndex - right.transactionIndex);
        return { logs: receipts.flatMap(({ logs }) => logs.filter(matches)), nextBlock: last + 1n };
    }
    /** Transactions that the node lists, and the last block read. Halves a range that exceeds the node's limits. */
    async #listed(query, first, last) {
        try {
            const listed = await this.#ask('eth_getLogs', { ...query, fromBlock: numberToHex(first), toBlock: numberToHex(last) });
            return [await checking('log', () => new Set(listed.map((log) => hex(log.transactionHash)))), last];
        }
        catch (error) {
            if (first === last || error.code !== LimitExceededRpcError.code)
                throw error;
            return this.#listed(query, first, (first + last) / 2n);
        }
    }
    async #account(header, address, slots) {
        const checked = hex(getAddress(address));
        return verifyAccount(header, checked, slots, await this.#ask('eth_getProof', checked, slots.map(word), numberToHex(header.number)));
    }
    /** A proved block hash: that of block `number` if it is within reach. */
    async #blockHash(number) {
        const head = number > this.head.number ? await this.follow() : this.head;
        if (number >= head.number)
            return head.hash;
        if (head.number - number <= HISTORY_BLOCKS)
            return word((await this.#account(head, HISTORY_ADDRESS, [number % HISTORY_BLOCKS])).slots[0] ?? 0n);
        return (number > this.#start.header.number ? await this.#walk(this.#start, numberToHex(number)) : this.#start).header.hash;
    }
    /** Goes along the changes of the validator set. It ends: each step needs a certificate of a later block. */
    async #walk(state, to) {
        const block = await this.#ask('pervade_getCommitCertificate', to);
        const target = await headerOf(block);
        while (state.header.number < target.number) {
            const changes = await this.#ask('pervade_getValidatorChanges', numberToHex(state.header.number + 1n), numberToHex(target.number));
            if (changes.length === 0)
                break;
            for (const change of changes)
                state = await advance(state, change);
        }
        return state.header.hash === target.hash ? state : advance(state, block);
    }
}
/** Its header, and the validators that the node names for the next block. */
async function trustedBlock(ask, hash) {
    const header = await headerOf(await ask('pervade_getCommitCertificate', { blockHash: hash }));
    if (header.hash !== hex(hash))
        throw new ProofError('header', 'it does not have the trusted hash');
    const number = numberToHex(header.number);
    const [change] = await ask('pervade_getValidatorChanges', number, number);
    return [header, change?.nextValidators ?? (await ask('pervade_getValidators', number)).validators];
}
