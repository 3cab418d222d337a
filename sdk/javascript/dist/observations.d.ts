import { type Hex } from 'viem';
/** A WGS 84 position in degrees. */
export type Position = {
    latitude: number;
    longitude: number;
};
export type ObservedValue = number | string | boolean | Hex | Position;
/** A value that a mapping decoded, with its subject, property, unit and time. */
export type Observation = {
    /** The thing or asset that the value describes. */
    subject: Hex;
    /** The property's IRI, or its hash if no model defines it. */
    property: string;
    value: ObservedValue;
    unit: string;
    /** The exact numeric value, `number * 10 ** exponent`. */
    exact: {
        number: bigint;
        exponent: number;
    };
    time: Date;
    /** The origin of `time`. `fallback` means that the device's time was missing or implausible. */
    timeSource: TimeSource;
    /** The thing or account that reported the value. */
    source: Hex;
    /** Whether the gateway could not rule out that the message had already been published. */
    possibleDuplicate: boolean;
    /** The block number. It is only absent if the observation was decoded from a log without one. */
    blockNumber?: bigint;
    transactionHash?: Hex;
    /** The trust level. It is absent if the source is not a thing. */
    trustLevel?: 'device' | 'quorum' | 'gateway';
};
/** The members of `ISemantics.ValueKind`, in order. */
export declare const kinds: readonly ['number', 'text', 'bool', 'bytes', 'position'];
/** The members of `ISemantics.TimeSource`, in order. */
export declare const timeSources: readonly ['payload', 'message', 'fallback'];
export type TimeSource = (typeof timeSources)[number];
export declare function valueOf(kind: (typeof kinds)[number], number: bigint, exponent: number, data: Hex): ObservedValue;
/** An entry of `pervade_getObservations`. */
export type HistoryEntry = {
    blockNumber: Hex;
    transactionHash: Hex;
    source: Hex;
    mappingId: Hex;
    trustLevel?: Observation['trustLevel'];
    possibleDuplicate: boolean;
    observation: {
        subject: Hex;
        property: Hex;
        iri: string | null;
        kind: (typeof kinds)[number];
        unit: string;
        number: Hex;
        exponent: number;
        data: Hex;
        timeMs: Hex;
        timeSource: TimeSource;
    };
};
export declare function fromHistory({ blockNumber, transactionHash, source, trustLevel, possibleDuplicate, observation }: HistoryEntry): Observation;
