import {
  keccak256, numberToHex, parseEventLogs, stringToHex, type Account, type Address, type Chain, type Client, type Hex, type TransactionReceipt,
  type Transport,
} from 'viem';
import { estimateContractGas, getBlockNumber, readContract, waitForTransactionReceipt, writeContract } from 'viem/actions';
import { Device, THINGS_ADDRESS, thingName, type Message, type Thing } from './device.js';
import { semanticsAbi, thingsAbi } from './interfaces.js';
import { keyTypes } from './keys.js';
import { fromHistory, kinds, timeSources, valueOf, type HistoryEntry, type Observation } from './observations.js';
import { formats, propertyOf, type Model } from './vocabulary.js';

const SEMANTICS_ADDRESS = '0x0000000000000000000000000000000000007103';
/** The transaction gas limit that every chain allows (EIP-7825). */
export const TRANSACTION_GAS_MAX = 1n << 24n;
/**
 * Extra gas for scheduling calls and settling fees, which estimates can omit because they run at a gas price of zero.
 */
const GAS_MARGIN = 300_000n;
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
  /** The asset that the observation describes, if it is not the thing itself. */
  subject?: Thing;
  /** The property's IRI. */
  property?: string;
};

/** A Contract Database row. `fields` holds its columns by name, if the table has columns. Integers are bigints. */
export type Row = { key: Hex; value: Hex; fields?: Record<string, unknown> };

/** An entry of a time series. */
export type SeriesEntry = { timeMs: bigint; value: Hex };

type AnyClient = Client<Transport, Chain | undefined, Account | undefined>;

/** Returns a gas limit for an estimate, with a margin for state changes before the transaction is executed. */
export function withMargin(estimate: bigint): bigint {
  const gas = estimate + estimate / 4n + GAS_MARGIN;
  return gas < TRANSACTION_GAS_MAX ? gas : TRANSACTION_GAS_MAX;
}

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
    const receipt = await waitForTransactionReceipt(client, { hash });
    if (receipt.status !== 'success') throw new Error(`${call.functionName} reverted in transaction ${hash}`);
    return receipt;
  }

  const toThings = (functionName: string, args: readonly unknown[]) => send({ address: THINGS_ADDRESS, abi: thingsAbi, functionName, args });

  /** Yields the matching observations. Returns the last block searched, because the index may lag behind the head. */
  async function* history({ thing, subject, property }: ObservationFilter, range: Record<string, unknown>): AsyncGenerator<Observation, bigint> {
    const criteria: Record<string, unknown> = {
      ...(thing && { source: thingName(thing) }), ...(subject && { subject: thingName(subject) }),
      ...(property && { property: keccak256(stringToHex(property)) }), ...range,
    };
    for (;;) {
      const page = await rpc<{ observations: HistoryEntry[]; toBlock: Hex; next: Hex | null }>('pervade_getObservations', [criteria]);
      yield* page.observations.map(fromHistory);
      if (page.next === null) return BigInt(page.toBlock);
      Object.assign(criteria, { cursor: page.next, toBlock: page.toBlock });
    }
  }

  return {
    /**
     * Registers a device with the client's account as its owner, or updates the description if the account already owns
     * it.
     */
    async registerThing({ device, description }: { device: Device; description: ThingDescription }): Promise<void> {
      const owner = client.account?.address ?? '0x';
      const text = JSON.stringify({ ...description, id: device.id });
      const known = await rpc<{ owner: Address; key: Hex; description: string } | null>('pervade_getThing', [device.thing]);
      if (known?.owner.toLowerCase() === owner.toLowerCase() && known.key === device.key.publicKey) {
        if (known.description !== text) await toThings('update', [device.thing, stringToHex(text)]);
        return;
      }
      const type = keyTypes.indexOf(device.key.type);
      await toThings('register', [device.id, type, device.key.publicKey, stringToHex(text), await device.possession(owner)]);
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
      const mask = operations.reduce((bits, operation) => bits | operationBits[operation], 0);
      await toThings('grant', [thingName(thing), contract, mask, until]);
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
      const { iri, properties } = JSON.parse(model) as Model;
      const semantics = { address: SEMANTICS_ADDRESS, abi: semanticsAbi } as const;
      const define = async (functionName: 'defineModel' | 'defineMapping', known: 'modelOf' | 'mappingOf', args: readonly unknown[]) => {
        // IDs are content hashes, so a read-only call returns the ID whether or not the definition exists.
        const id = (await readContract(client, { ...semantics, functionName, args } as never)) as Hex;
        const exists = await readContract(client, { ...semantics, functionName: known, args: [id] }).then(() => true, () => false);
        if (!exists) await send({ ...semantics, functionName, args });
        return id;
      };
      const modelId = await define('defineModel', 'modelOf', [iri, properties.map(propertyOf)]);
      const format = formats.indexOf(JSON.parse(mapping).format);
      return define('defineMapping', 'mappingOf', [modelId, format, stringToHex(mapping)]);
    },

    /**
     * Returns a thing's latest values by property IRI, for the model of its most recent observation. `subject` is the
     * asset that the values describe, and defaults to the thing.
     */
    async getLatest({ thing, subject = thing }: { thing: Thing; subject?: Thing }): Promise<Record<string, Observation>> {
      const [source, subjectId] = [thingName(thing), thingName(subject)];
      const criteria = { source, subject: subjectId, order: 'newestFirst', limit: '0x1' };
      const { observations: [newest] } = await rpc<{ observations: HistoryEntry[] }>('pervade_getObservations', [criteria]);
      if (!newest) return {};
      const semantics = { address: SEMANTICS_ADDRESS, abi: semanticsAbi } as const;
      const [model] = await readContract(client, { ...semantics, functionName: 'mappingOf', args: [newest.mappingId] });
      const [, properties] = await readContract(client, { ...semantics, functionName: 'modelOf', args: [model] });
      const found = await Promise.all(properties.map(async ({ property, iri }) => {
        const stored = await readContract(client, { ...semantics, functionName: 'latest', args: [source, subjectId, model, property] }).catch((error) => {
          if (error.walk?.((cause: { data?: { errorName?: string } }) => cause.data?.errorName === 'NoValue')) return undefined;
          throw error;
        });
        if (!stored) return [];
        const { number, exponent, data, unit, timeMs } = stored;
        const value = valueOf(kinds[stored.kind] ?? 'bytes', number, exponent, data);
        const time = new Date(Number(timeMs));
        const timeSource = timeSources[stored.timeSource] ?? 'fallback';
        return [[iri, { subject: subjectId, property: iri, value, unit, exact: { number, exponent }, time, timeSource, source }] as const];
      }));
      return Object.fromEntries(found.flat());
    },

    /** Yields past observations in chain order. */
    async *getObservations({ fromBlock = 0n, toBlock, newestFirst = false, ...filter }: ObservationFilter & {
      fromBlock?: bigint; toBlock?: bigint; newestFirst?: boolean;
    } = {}): AsyncGenerator<Observation, void> {
      const order = newestFirst ? 'newestFirst' : 'oldestFirst';
      yield* history(filter, { fromBlock: numberToHex(fromBlock), ...(toBlock !== undefined && { toBlock: numberToHex(toBlock) }), order });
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
              const pages = history(filter, { fromBlock: numberToHex(nextBlock), toBlock: numberToHex(head) });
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

    /** Yields all rows of a table at the latest block. */
    async *getRows({ database, table }: { database: Hex; table: Hex }): AsyncGenerator<Row, void> {
      const block = numberToHex(await getBlockNumber(client, { cacheTime: 0 }));
      for (let cursor: Hex | null = '0x0'; cursor !== null; ) {
        const page: { columns: string; rows: Row[]; next: Hex | null } = await rpc('pervade_getDatabase', [database, table, cursor, block]);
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
      database: Hex; series: Hex; fromMs?: bigint; toMs?: bigint;
    }): AsyncGenerator<SeriesEntry, void> {
      const block = numberToHex(await getBlockNumber(client, { cacheTime: 0 }));
      for (let cursor: Hex | null = '0x0'; cursor !== null; ) {
        const range = { fromMs: numberToHex(fromMs), toMs: numberToHex(toMs), cursor };
        const page: { entries: { timeMs: Hex; value: Hex }[]; next: Hex | null } = await rpc('pervade_getDatabaseSeries', [database, series, range, block]);
        for (const { timeMs, value } of page.entries) yield { timeMs: BigInt(timeMs), value };
        cursor = page.next;
      }
    },
  };
}
