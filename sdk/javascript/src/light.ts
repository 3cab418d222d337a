// `pervade-client/light`: queries an untrusted node and returns only verified results.
import { BaseError, LimitExceededRpcError, encodeFunctionData, getAddress, numberToHex, type Address, type Client, type Hex } from 'viem';
import {
  ProofError, advance, checking, decodeHeader, hex, verifyValidatorSet, type CertifiedHeader, type Header, type LightState, type Validator,
} from './certificates.js';
import { contractDatabaseAbi } from './interfaces.js';
import {
  rowSlots, verifyAccount, verifyReceipt, verifyRow, word, type ProvedAccount, type ProvedLog, type ProvedReceipt, type ReceiptProof,
} from './proofs.js';
import { tableName } from './vocabulary.js';

export { ProofError, type Header, type ProofPart } from './certificates.js';
export type { ProvedAccount, ProvedLog, ProvedReceipt } from './proofs.js';

/** The maximum number of blocks that one call to `getLogs` reads. */
const LOG_BLOCKS_MAX = 1000n;
const DATABASE_ADDRESS = '0x0000000000000000000000000000000000007102';
/** The contract with the hashes of recent blocks (EIP-2935). */
const HISTORY_ADDRESS = '0x0000F90827F1C53a10cb7A02335B175320002935';
const HISTORY_BLOCKS = 8191n;
/** The JSON-RPC error code for pruned history. */
const PRUNED = 4444;

type RpcCall = <T>(method: string, ...params: unknown[]) => Promise<T>;

/** The root of trust, which must not come from the node. `checkpoint` is the hash of a later block to start from. */
export type TrustAnchor = { chainId: number; genesisHash: Hex; checkpoint?: Hex };

/** A filter for a contract's logs, starting at a block. A `null` topic matches any value. */
export type LogFilter = { address: Address; topics?: readonly (Hex | null)[]; fromBlock: bigint };

/** A light client. Its methods reject with `ProofError` if a response fails verification. */
export class LightClient {
  readonly #rpc: RpcCall;
  readonly #start: LightState;
  #state: LightState;

  private constructor(rpc: RpcCall, start: LightState) {
    [this.#rpc, this.#start, this.#state] = [rpc, start, start];
  }

  /** Starts at the trusted block and syncs to the head. */
  static async connect(client: Pick<Client, 'request'>, { chainId, genesisHash, checkpoint = genesisHash }: TrustAnchor): Promise<LightClient> {
    const rpc: RpcCall = (method, ...params) => client.request({ method, params } as never);
    const [header, validators] = await trustedBlock(rpc, checkpoint).catch((cause: BaseError) => {
      const isPruned = cause.walk?.((error) => (error as { code?: number }).code === PRUNED);
      if (!isPruned && !/header (for hash )?not found/.test(cause.message)) throw cause;
      throw new BaseError(
        `the node does not have the trusted block ${checkpoint}: it has pruned it, is behind, or is on another chain. ` +
          'Use a node that has the block, or start from a newer checkpoint',
        { cause },
      );
    });
    const light = new LightClient(rpc, { chainId, genesisHash, header, powers: await verifyValidatorSet(header, validators) });
    await light.follow();
    return light;
  }

  /**
   * The latest verified header. Check its `timestamp`, because a node can hide newer blocks. Its `hash` can serve as a
   * checkpoint.
   */
  get head(): Header {
    return this.#state.header;
  }

  /** Advances `head` to the node's latest block. */
  async follow(): Promise<Header> {
    const state = await this.#walk(this.#state, 'latest');
    // A concurrent call may have advanced further.
    if (state.header.number > this.head.number) this.#state = state;
    return this.head;
  }

  /** Returns a verified account and the given storage slots at `head`. */
  getAccount({ address, slots = [] }: { address: Address; slots?: readonly bigint[] }): Promise<ProvedAccount> {
    return this.#account(this.head, address, slots);
  }

  /** Returns a verified Contract Database value at `head`, or `null` if the row is proved to be absent. */
  async getRow({ database, table: name, key }: { database: Hex; table: string; key: Hex }): Promise<Hex | null> {
    const table = tableName(name);
    const { head } = this;
    const { slots } = await this.#account(head, DATABASE_ADDRESS, rowSlots(database, table, key));
    const input = encodeFunctionData({ abi: contractDatabaseAbi, functionName: 'get', args: [database, table, key] });
    return verifyRow(slots, () => this.#rpc('eth_call', { to: DATABASE_ADDRESS, input }, numberToHex(head.number)));
  }

  /**
   * Returns a transaction's verified receipt, or `null` if the node has none. The absence of a receipt is not verified.
   */
  async getReceipt({ hash }: { hash: Hex }): Promise<ProvedReceipt | null> {
    const response = await this.#rpc<ReceiptProof | null>('pervade_getReceiptProof', hash);
    if (!response) return null;
    const header = await decodeHeader(response);
    if (header.hash !== (await this.#blockHash(header.number))) {
      throw new ProofError('header', `cannot verify that block ${header.number} belongs to the chain`);
    }
    return verifyReceipt(header, hex(hash), response);
  }

  /**
   * Syncs to the head. Returns the logs of the next range of blocks in order, and the `fromBlock` for the next call. A
   * node can omit logs, but cannot invent, repeat or reorder them.
   */
  async getLogs({ address, topics = [], fromBlock }: LogFilter): Promise<{ logs: ProvedLog[]; nextBlock: bigint }> {
    const [{ number }, end] = [await this.follow(), fromBlock + LOG_BLOCKS_MAX - 1n];
    if (number < fromBlock) return { logs: [], nextBlock: fromBlock };
    const matches = (log: ProvedLog) =>
      log.address === hex(address) && topics.every((topic, index) => (topic ? hex(topic) === log.topics[index] : index < log.topics.length));
    const [hashes, last] = await this.#listTransactions({ address, topics }, fromBlock, number < end ? number : end);
    const receipts = [];
    for (const hash of hashes) {
      const receipt = await this.getReceipt({ hash });
      if (!receipt || receipt.blockNumber < fromBlock || receipt.blockNumber > last || !receipt.logs.some(matches)) {
        throw new ProofError('log', `transaction ${hash} has no matching log in the requested blocks`);
      }
      receipts.push(receipt);
    }
    receipts.sort((left, right) => Number(left.blockNumber - right.blockNumber) || left.transactionIndex - right.transactionIndex);
    return { logs: receipts.flatMap(({ logs }) => logs.filter(matches)), nextBlock: last + 1n };
  }

  /**
   * Returns the transactions that the node lists and the last block searched. Halves a range that exceeds the node's
   * limits.
   */
  async #listTransactions(query: object, first: bigint, last: bigint): Promise<[Set<Hex>, bigint]> {
    try {
      const listed = await this.#rpc<{ transactionHash: Hex }[]>('eth_getLogs', { ...query, fromBlock: numberToHex(first), toBlock: numberToHex(last) });
      return [await checking('log', () => new Set(listed.map((log) => hex(log.transactionHash)))), last];
    } catch (error) {
      if (first === last || (error as { code?: number }).code !== LimitExceededRpcError.code) throw error;
      return this.#listTransactions(query, first, (first + last) / 2n);
    }
  }

  async #account(header: Header, address: Address, slots: readonly bigint[]): Promise<ProvedAccount> {
    const checked = hex(getAddress(address));
    return verifyAccount(header, checked, slots, await this.#rpc('eth_getProof', checked, slots.map(word), numberToHex(header.number)));
  }

  /**
   * Returns the verified hash of block `number`. If that block is out of reach, returns the hash of the nearest
   * verified block.
   */
  async #blockHash(number: bigint): Promise<Hex> {
    const head = number > this.head.number ? await this.follow() : this.head;
    if (number >= head.number) return head.hash;
    if (head.number - number <= HISTORY_BLOCKS) return word((await this.#account(head, HISTORY_ADDRESS, [number % HISTORY_BLOCKS])).slots[0] ?? 0n);
    return (number > this.#start.header.number ? await this.#walk(this.#start, numberToHex(number)) : this.#start).header.hash;
  }

  /**
   * Advances through the validator set changes up to block `to`. The loop terminates because each step requires a
   * certificate for a later block.
   */
  async #walk(state: LightState, to: string): Promise<LightState> {
    const block = await this.#rpc<CertifiedHeader>('pervade_getCommitCertificate', to);
    const target = await decodeHeader(block);
    while (state.header.number < target.number) {
      const changes = await this.#rpc<CertifiedHeader[]>('pervade_getValidatorChanges', numberToHex(state.header.number + 1n), numberToHex(target.number));
      if (changes.length === 0) break;
      for (const change of changes) state = await advance(state, change);
    }
    return state.header.hash === target.hash ? state : advance(state, block);
  }
}

/** Fetches the trusted block's header and the validators that the node reports for the next block. */
async function trustedBlock(rpc: RpcCall, hash: Hex): Promise<[Header, Validator[]]> {
  const header = await decodeHeader(await rpc('pervade_getCommitCertificate', { blockHash: hash }));
  if (header.hash !== hex(hash)) throw new ProofError('header', 'the header does not match the trusted hash');
  const number = numberToHex(header.number);
  const [change] = await rpc<CertifiedHeader[]>('pervade_getValidatorChanges', number, number);
  return [header, change?.nextValidators ?? (await rpc<{ validators: Validator[] }>('pervade_getValidators', number)).validators];
}
