import {
  keccak256, numberToHex, parseEventLogs, stringToHex, type Account, type Address, type Chain, type Client, type Hex, type TransactionReceipt,
  type Transport,
} from 'viem';
import { estimateContractGas, estimateGas, getBlockNumber, readContract, sendTransaction, waitForTransactionReceipt, writeContract } from 'viem/actions';
import { mergeAggregates, type Aggregate, type AggregateEntry } from './aggregates.js';
import type { PreparedTransaction } from './agreement-types.js';
import { agreementActions } from './agreements.js';
import { Device, THINGS_ADDRESS, type Message, type SigningDomain } from './device.js';
import { withMargin } from './gas.js';
import { semanticsAbi, thingsAbi } from './interfaces.js';
import { keyTypes } from './keys.js';
import { resolveSubject, resolveThing, type Thing } from './names.js';
import { fromHistory, type HistoryEntry, type Observation } from './observations.js';
import { SEMANTICS_ADDRESS } from './observed.js';
import { formats, propertyOf, revisionsOf, tableName, type Model } from './vocabulary.js';

/** The highest protocol version that this SDK knows. */
export const PROTOCOL_VERSION = 4;

const UINT64_MAX = 2n ** 64n - 1n;
const operationBits = { read: 1, write: 2, invoke: 4, watch: 8 } as const;
const statuses = ['none', 'pending', 'queued', 'settled', 'fulfilled', 'failed', 'expired', 'canceled', 'parked'] as const;

/** A Thing Description (W3C WoT 1.1). Its `id` is optional. */
export type ThingDescription = { '@context': unknown; title: string; [member: string]: unknown };

/** The result of a contract's request to a thing. `code` is 0 unless the request failed. */
export type RequestResult = { requestId: bigint; status: (typeof statuses)[number]; code: number; result: Hex };

/** A filter for observations. All given fields must match. */
export type ObservationFilter = {
  thing?: Thing;
  /** The fleet of the things that reported the observations. */
  fleet?: Thing;
  /** The asset that the observation describes, if it is not the thing itself. */
  subject?: Thing;
  /** The property's IRI. */
  property?: string;
};

/**
 * The part of the history to search, which is all of it by default. If the node has pruned some of that part, the query
 * fails with code 4444. `fromBlock: 'earliest'` searches whatever the node retains.
 */
export type HistoryRange = {
  fromBlock?: bigint | 'earliest';
  toBlock?: bigint;
  /** The earliest event time. */
  from?: Date;
  /** The event time at which the range ends. It is not included. */
  to?: Date;
  /** Whether to include repeats, and to apply no correction. */
  original?: boolean;
};

/** A Contract Database row. `fields` holds its columns by name, if the table has columns. Integers are bigints. */
export type Row = { key: Hex; value: Hex; fields?: Record<string, unknown> };

/** An entry of a time series. */
export type SeriesEntry = { timeMs: bigint; value: Hex };

type AnyClient = Client<Transport, Chain | undefined, Account | undefined>;

const sleep = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

/**
 * Returns the Pervade actions, for use with `client.extend`. Actions that send transactions require a client with an
 * account.
 */
export function pervadeActions(client: AnyClient) {
  const rpc = <T>(method: string, params: unknown[]) => client.request({ method, params } as never) as Promise<T>;

  async function send(call: { address: Address; abi: readonly unknown[]; functionName: string; args: readonly unknown[] }): Promise<TransactionReceipt> {
    const gas = withMargin(await estimateContractGas(client, { ...call, account: client.account?.address } as never));
    const hash = await writeContract(client, { ...call, gas, account: client.account, chain: client.chain ?? null } as never);
    return succeeded(hash, call.functionName);
  }

  async function sendPrepared({ description, to, data, value }: PreparedTransaction): Promise<TransactionReceipt> {
    const call = { to: to ?? undefined, data, value: BigInt(value) };
    const gas = withMargin(await estimateGas(client, { ...call, account: client.account?.address } as never));
    return succeeded(await sendTransaction(client, { ...call, gas, account: client.account, chain: client.chain ?? null } as never), `"${description}"`);
  }

  async function succeeded(hash: Hex, name: string): Promise<TransactionReceipt> {
    const receipt = await waitForTransactionReceipt(client, { hash });
    if (receipt.status !== 'success') throw new Error(`${name} reverted in transaction ${hash}`);
    return receipt;
  }

  const toThings = (functionName: string, args: readonly unknown[]) => send({ address: THINGS_ADDRESS, abi: thingsAbi, functionName, args });

  /** Yields the pages of a history method. All of them end at the same block. */
  async function* pages<Page>(method: string, query: ObservationFilter & HistoryRange, options = {}): AsyncGenerator<Page & { toBlock: Hex }, void> {
    const { thing, fleet, subject, property, fromBlock, toBlock, from, to, original } = query;
    const quantity = (value?: bigint | number) => (value === undefined ? undefined : numberToHex(value));
    const criteria: Record<string, unknown> = {
      source: thing && (await resolveThing(client, thing)),
      fleet: fleet && (await resolveThing(client, fleet)),
      subject: subject && (await resolveSubject(client, subject)),
      property: property && keccak256(stringToHex(property)),
      fromBlock: fromBlock === 'earliest' ? fromBlock : quantity(fromBlock),
      toBlock: quantity(toBlock),
      fromTimeMs: quantity(from?.getTime()),
      toTimeMs: quantity(to?.getTime()),
      original,
      ...options,
    };
    for (;;) {
      const page = await rpc<Page & { toBlock: Hex; next: Hex | null }>(method, [criteria]);
      yield page;
      if (page.next === null) return;
      Object.assign(criteria, { cursor: page.next, toBlock: page.toBlock });
    }
  }

  /** Yields the matching observations. Returns the last block searched, because the index may lag behind the head. */
  async function* history(query: ObservationFilter & HistoryRange, options = {}, method = 'pervade_getObservations'): AsyncGenerator<Observation, bigint> {
    let searched = 0n;
    for await (const page of pages<{ observations: HistoryEntry[] }>(method, query, options)) {
      yield* page.observations.map(fromHistory);
      searched = BigInt(page.toBlock);
    }
    return searched;
  }

  return {
    ...agreementActions({ account: client.account?.address, request: rpc, send: sendPrepared }),

    /** Returns the chain ID and genesis hash that a `Device` needs. */
    async getSigningDomain(): Promise<SigningDomain> {
      const { chainId, salt } = await rpc<{ chainId: number; salt: Hex }>('pervade_signingDomain', []);
      return { chainId, genesisHash: salt };
    },

    /** Returns the protocol version of the latest block. A version above `PROTOCOL_VERSION` has features that this SDK lacks. */
    async getProtocolVersion(): Promise<number> {
      const { nonce } = await rpc<{ nonce: Hex }>('eth_getBlockByNumber', ['latest', false]);
      return Number(BigInt(nonce) >> 48n) + 1;
    },

    /** Returns a thing's on-chain identifier. It throws if no thing or several things have the ID. */
    resolveThing: (thing: Thing): Promise<Hex> => resolveThing(client, thing),

    /**
     * Registers a device with the client's account as its owner, or updates the description if the account already owns
     * it.
     */
    async registerThing({ device, description }: { device: Device; description: ThingDescription }): Promise<void> {
      const owner = client.account?.address ?? '0x';
      if (owner.toLowerCase() !== device.owner.toLowerCase()) throw new Error(`only the device's owner ${device.owner} can register it`);
      const text = JSON.stringify({ ...description, id: device.id });
      const known = await rpc<{ owner: Address; key: Hex; description: string } | null>('pervade_getThing', [device.thing]);
      if (known?.owner.toLowerCase() === owner.toLowerCase() && known.key === device.key.publicKey) {
        if (known.description !== text) await toThings('update', [device.thing, stringToHex(text)]);
        return;
      }
      const type = keyTypes.indexOf(device.key.type);
      await toThings('register', [device.id, type, device.key.publicKey, stringToHex(text), await device.possession()]);
    },

    /** Publishes a message in a transaction. Use an `Outbox` if the connection is unreliable. */
    publishMessage: (message: Message): Promise<TransactionReceipt> => toThings('publish', [message]),

    /**
     * Grants a contract access to a thing until `until`, in Unix seconds. An empty list of operations revokes the
     * grant.
     */
    async grantThing({ thing, contract, operations = ['read', 'watch'], until = UINT64_MAX }: {
      thing: Thing; contract: Address; operations?: (keyof typeof operationBits)[]; until?: bigint;
    }): Promise<void> {
      const own = typeof thing === 'string' && !thing.startsWith('0x') ? { id: thing, owner: client.account?.address } : thing;
      const mask = operations.reduce((bits, operation) => bits | operationBits[operation], 0);
      await toThings('grant', [await resolveThing(client, own), contract, mask, until]);
    },

    /**
     * Waits until the request that a transaction created has finished, and returns the result that the contract
     * received.
     */
    async waitForResult({ receipt, timeout = 60_000 }: { receipt: TransactionReceipt; timeout?: number }): Promise<RequestResult> {
      const [event] = parseEventLogs({ abi: thingsAbi, eventName: 'Requested', logs: receipt.logs });
      if (!event) throw new Error(`transaction ${receipt.transactionHash} created no request`);
      const { requestId } = event.args;
      const read = { address: THINGS_ADDRESS, abi: thingsAbi, args: [requestId] } as const;
      for (const end = Date.now() + timeout; ; await sleep(100)) {
        const [statusIndex, code] = await readContract(client, { ...read, functionName: 'statusOf' });
        const status = statuses[statusIndex] ?? 'none';
        if (!['pending', 'queued', 'settled'].includes(status)) {
          return { requestId, status, code, result: code === 0 ? await readContract(client, { ...read, functionName: 'resultOf' }) : '0x' };
        }
        if (Date.now() > end) throw new Error(`request ${requestId} is still ${status} after ${timeout} ms`);
      }
    },

    /**
     * Defines a mapping and its model, unless they already exist. Both arguments are file contents, as in
     * contracts/models. Returns the mapping ID for `Device.sign`.
     */
    async defineMapping({ mapping, model }: { mapping: string; model: string }): Promise<Hex> {
      const document = JSON.parse(model) as Model;
      const [first = [], ...later] = revisionsOf(document);
      const semantics = { address: SEMANTICS_ADDRESS, abi: semanticsAbi } as const;
      const define = async (functionName: 'defineModel' | 'extendModel' | 'defineMapping', known: 'modelOf' | 'mappingOf', args: readonly unknown[]) => {
        // IDs are content hashes, so a read-only call returns the ID whether or not the definition exists.
        const id = (await readContract(client, { ...semantics, functionName, args } as never)) as Hex;
        const exists = await readContract(client, { ...semantics, functionName: known, args: [id] }).then(() => true, () => false);
        if (!exists) await send({ ...semantics, functionName, args });
        return id;
      };
      let modelId = await define('defineModel', 'modelOf', [document.iri, first.map(propertyOf)]);
      for (const added of later) modelId = await define('extendModel', 'modelOf', [modelId, added.map(propertyOf)]);
      const format = formats.indexOf(JSON.parse(mapping).format);
      return define('defineMapping', 'mappingOf', [modelId, format, stringToHex(mapping)]);
    },

    /**
     * Returns a thing's latest values by property IRI. `subject` is the asset that the values describe, and defaults to
     * the thing. A pruned node omits values from before its history, and fails if none are left.
     */
    async getLatest({ thing, subject, ...range }: { thing: Thing; subject?: Thing } & HistoryRange): Promise<Record<string, Observation>> {
      const source = await resolveThing(client, thing);
      const latest: [string, Observation][] = [];
      for await (const found of history({ thing: source, subject: subject ?? source, ...range }, {}, 'pervade_getLatestValues')) latest.push([found.property, found]);
      return Object.fromEntries(latest);
    },

    /** Yields past observations in chain order, or by event time, which requires a `thing` or `subject`. */
    async *getObservations({ orderBy = 'block', newestFirst = false, ...query }: ObservationFilter & HistoryRange & {
      orderBy?: 'block' | 'time'; newestFirst?: boolean;
    } = {}): AsyncGenerator<Observation, void> {
      yield* history(query, { orderBy, order: newestFirst ? 'newestFirst' : 'oldestFirst' });
    },

    /**
     * Returns the count, minimum, maximum and mean of numbers and booleans for each property and each interval that has
     * any. Intervals start at multiples of `intervalMs` in Unix time. Each subject has its own, unless `mergeSubjects` is set.
     */
    async getAggregates({ intervalMs, excludePossibleDuplicates = false, mergeSubjects, ...query }: ObservationFilter & HistoryRange & {
      intervalMs: number; excludePossibleDuplicates?: boolean; mergeSubjects?: boolean;
    }): Promise<Aggregate[]> {
      const entries: AggregateEntry[] = [];
      const options = { intervalMs: numberToHex(intervalMs), excludePossibleDuplicates, mergeSubjects };
      for await (const page of pages<{ aggregates: AggregateEntry[] }>('pervade_getAggregates', query, options)) entries.push(...page.aggregates);
      return mergeAggregates(entries);
    },

    /** Watches for observations, starting at `fromBlock` or the next block. Returns a function that stops watching. */
    watchObservations({ onObservation, onError, fromBlock, pollingInterval = 250, ...filter }: ObservationFilter & {
      onObservation: (observation: Observation) => void; onError?: (error: Error) => void; fromBlock?: bigint; pollingInterval?: number;
    }): () => void {
      let isWatched = true;
      const watch = async () => {
        let nextBlock = fromBlock;
        while (isWatched) {
          try {
            const head = await getBlockNumber(client, { cacheTime: 0 });
            nextBlock ??= head + 1n;
            if (head >= nextBlock) {
              const pages = history({ ...filter, fromBlock: nextBlock, toBlock: head });
              // Collect all pages before notifying, so that a failure can retry the range without duplicates.
              const found = [];
              let next = await pages.next();
              for (; !next.done; next = await pages.next()) found.push(next.value);
              const isBehind = next.value < nextBlock;
              if (!isBehind) nextBlock = next.value + 1n;
              for (const observation of found) if (isWatched) onObservation(observation);
              if (!isBehind) continue;
            }
          } catch (error) {
            onError?.(error as Error);
          }
          await sleep(pollingInterval);
        }
      };
      void watch();
      return () => {
        isWatched = false;
      };
    },

    /** Yields all rows of a table at the latest block. `table` is its name, such as `Shipment`, or 32 bytes. */
    async *getRows({ database, table }: { database: Hex; table: string }): AsyncGenerator<Row, void> {
      const block = numberToHex(await getBlockNumber(client, { cacheTime: 0 }));
      for (let cursor: Hex | null = '0x0'; cursor !== null; ) {
        const page: { columns: string; rows: Row[]; next: Hex | null } = await rpc('pervade_getDatabase', [database, tableName(table), cursor, block]);
        const numbers = page.columns.split(',').filter((column) => /^\s*u?int/.test(column)).map((column) => column.trim().split(/\s+/).at(-1));
        const read = ([name, value]: [string, unknown]) => [name, numbers.includes(name) ? BigInt(value as string) : value];
        for (const { key, value, fields } of page.rows) {
          yield { key, value, ...(fields && { fields: Object.fromEntries(Object.entries(fields).map(read)) }) };
        }
        cursor = page.next;
      }
    },

    /** Yields the entries of a time series in time order. */
    async *getEntries({ database, series, fromMs = 0n, toMs = UINT64_MAX }: {
      database: Hex; series: string; fromMs?: bigint; toMs?: bigint;
    }): AsyncGenerator<SeriesEntry, void> {
      const block = numberToHex(await getBlockNumber(client, { cacheTime: 0 }));
      for (let cursor: Hex | null = '0x0'; cursor !== null; ) {
        const range = { fromMs: numberToHex(fromMs), toMs: numberToHex(toMs), cursor };
        const page: { entries: { timeMs: Hex; value: Hex }[]; next: Hex | null } = await rpc('pervade_getDatabaseSeries', [database, tableName(series), range, block]);
        for (const { timeMs, value } of page.entries) yield { timeMs: BigInt(timeMs), value };
        cursor = page.next;
      }
    },
  };
}
