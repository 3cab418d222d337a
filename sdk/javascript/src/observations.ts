import { hexToBigInt, hexToString, type Hex } from 'viem';

/** A WGS 84 position in degrees. */
export type Position = { latitude: number; longitude: number };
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
  exact: { number: bigint; exponent: number };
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
export const kinds = ['number', 'text', 'bool', 'bytes', 'position'] as const;

/** The members of `ISemantics.TimeSource`, in order. */
export const timeSources = ['payload', 'message', 'fallback'] as const;
/** Queries have `backlog` instead of `message` if the message may have waited at its source for five minutes or more. */
export type TimeSource = (typeof timeSources)[number] | 'backlog';

export function valueOf(kind: (typeof kinds)[number], number: bigint, exponent: number, data: Hex): ObservedValue {
  if (kind === 'number') return Number(`${number}e${exponent}`);
  if (kind === 'bool') return number !== 0n;
  if (kind === 'text') return hexToString(data);
  if (kind === 'bytes') return data;
  return { latitude: Number(number >> 128n) / 1e7, longitude: Number(BigInt.asIntN(128, number)) / 1e7 };
}

/** An entry of `pervade_getObservations`. */
export type HistoryEntry = {
  blockNumber: Hex; transactionHash: Hex; source: Hex; mappingId: Hex; trustLevel?: Observation['trustLevel']; possibleDuplicate: boolean;
  observation: {
    subject: Hex; property: Hex; iri: string | null; kind: (typeof kinds)[number]; unit: string; number: Hex; exponent: number; data: Hex;
    timeMs: Hex; timeSource: TimeSource;
  };
};

export function fromHistory({ blockNumber, transactionHash, source, trustLevel, possibleDuplicate, observation }: HistoryEntry): Observation {
  const number = hexToBigInt(observation.number, { signed: true });
  return {
    subject: observation.subject,
    property: observation.iri ?? observation.property,
    value: valueOf(observation.kind, number, observation.exponent, observation.data),
    unit: observation.unit,
    exact: { number, exponent: observation.exponent },
    time: new Date(Number(observation.timeMs)),
    timeSource: observation.timeSource,
    source,
    possibleDuplicate,
    blockNumber: BigInt(blockNumber),
    transactionHash,
    ...(trustLevel && { trustLevel }),
  };
}
