import { type Account, type Address, type Chain, type Client, type Hex, type TransactionReceipt, type Transport } from 'viem';
import { type Aggregate } from './aggregates.js';
import { Device, type Message, type SigningDomain } from './device.js';
import { type Thing } from './names.js';
import { type Observation } from './observations.js';
/** The highest protocol version that this SDK knows. */
export declare const PROTOCOL_VERSION = 2;
/** The transaction gas limit that every chain allows (EIP-7825). */
export declare const TRANSACTION_GAS_MAX: bigint;
declare const operationBits: {
    readonly read: 1;
    readonly write: 2;
    readonly invoke: 4;
    readonly watch: 8;
};
declare const statuses: readonly ['none', 'pending', 'queued', 'settled', 'fulfilled', 'failed', 'expired', 'canceled', 'parked'];
/** A Thing Description (W3C WoT 1.1). Its `id` is optional. */
export type ThingDescription = {
    '@context': unknown;
    title: string;
    [member: string]: unknown;
};
/** The result of a contract's request to a thing. `code` is 0 unless the request failed. */
export type RequestResult = {
    requestId: bigint;
    status: (typeof statuses)[number];
    code: number;
    result: Hex;
};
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
};
/** A Contract Database row. `fields` holds its columns by name, if the table has columns. Integers are bigints. */
export type Row = {
    key: Hex;
    value: Hex;
    fields?: Record<string, unknown>;
};
/** An entry of a time series. */
export type SeriesEntry = {
    timeMs: bigint;
    value: Hex;
};
type AnyClient = Client<Transport, Chain | undefined, Account | undefined>;
/** Returns a gas limit for an estimate, with a margin for state changes before the transaction is executed. */
export declare function withMargin(estimate: bigint): bigint;
/**
 * Returns the Pervade actions, for use with `client.extend`. Actions that send transactions require a client with an
 * account.
 */
export declare function pervadeActions(client: AnyClient): {
    /** Returns the chain ID and genesis hash that a `Device` needs. */
    getSigningDomain(): Promise<SigningDomain>;
    /** Returns the protocol version of the latest block. A version above `PROTOCOL_VERSION` has features that this SDK lacks. */
    getProtocolVersion(): Promise<number>;
    /** Returns a thing's on-chain identifier. It throws if no thing or several things have the ID. */
    resolveThing: (thing: Thing) => Promise<Hex>;
    /**
     * Registers a device with the client's account as its owner, or updates the description if the account already owns
     * it.
     */
    registerThing({ device, description }: {
        device: Device;
        description: ThingDescription;
    }): Promise<void>;
    /** Publishes a message in a transaction. Use an `Outbox` if the connection is unreliable. */
    publishMessage: (message: Message) => Promise<TransactionReceipt>;
    /**
     * Grants a contract access to a thing until `until`, in Unix seconds. An empty list of operations revokes the
     * grant.
     */
    grantThing({ thing, contract, operations, until }: {
        thing: Thing;
        contract: Address;
        operations?: (keyof typeof operationBits)[];
        until?: bigint;
    }): Promise<void>;
    /**
     * Waits until the request that a transaction created has finished, and returns the result that the contract
     * received.
     */
    waitForResult({ receipt, timeout }: {
        receipt: TransactionReceipt;
        timeout?: number;
    }): Promise<RequestResult>;
    /**
     * Defines a mapping and its model, unless they already exist. Both arguments are file contents, as in
     * contracts/models. Returns the mapping ID for `Device.sign`.
     */
    defineMapping({ mapping, model }: {
        mapping: string;
        model: string;
    }): Promise<Hex>;
    /**
     * Returns a thing's latest values by property IRI. `subject` is the asset that the values describe, and defaults to
     * the thing. A pruned node omits values from before its history, and fails if none are left.
     */
    getLatest({ thing, subject, ...range }: {
        thing: Thing;
        subject?: Thing;
    } & HistoryRange): Promise<Record<string, Observation>>;
    /** Yields past observations in chain order, or by event time, which requires a `thing` or `subject`. */
    getObservations({ orderBy, newestFirst, ...query }?: ObservationFilter & HistoryRange & {
        orderBy?: 'block' | 'time';
        newestFirst?: boolean;
    }): AsyncGenerator<Observation, void>;
    /**
     * Returns the count, minimum, maximum and mean of numbers and booleans for each property and each interval that has
     * any. Intervals start at multiples of `intervalMs` in Unix time.
     */
    getAggregates({ intervalMs, excludePossibleDuplicates, ...query }: ObservationFilter & HistoryRange & {
        intervalMs: number;
        excludePossibleDuplicates?: boolean;
    }): Promise<Aggregate[]>;
    /** Watches for observations, starting at `fromBlock` or the next block. Returns a function that stops watching. */
    watchObservations({ onObservation, onError, fromBlock, pollingInterval, ...filter }: ObservationFilter & {
        onObservation: (observation: Observation) => void;
        onError?: (error: Error) => void;
        fromBlock?: bigint;
        pollingInterval?: number;
    }): () => void;
    /** Yields all rows of a table at the latest block. */
    getRows({ database, table }: {
        database: Hex;
        table: Hex;
    }): AsyncGenerator<Row, void>;
    /** Yields the entries of a time series in time order. */
    getEntries({ database, series, fromMs, toMs }: {
        database: Hex;
        series: Hex;
        fromMs?: bigint;
        toMs?: bigint;
    }): AsyncGenerator<SeriesEntry, void>;
};
export {};
