/** Decodes `Observed` logs. */
import { type Hex } from 'viem';
import { type Observation } from './observations.js';
/** The address of the Semantics precompile, which emits `Observed`. */
export declare const SEMANTICS_ADDRESS = "0x0000000000000000000000000000000000007103";
/** The first topic of `Observed`. The other three are the source, the subject and the mapping ID. */
export declare const OBSERVED_TOPIC: Hex;
/** A log from a receipt, from `getLogs` or from `LightClient`. */
export type RawLog = {
    address: string;
    topics: readonly Hex[];
    data: Hex;
    blockNumber?: bigint | null;
    transactionHash?: Hex | null;
};
/**
 * Returns the observations in a log, or an empty list unless it is an `Observed` log of the Semantics precompile. Each
 * `property` is the keccak256 hash of its IRI. No request is made, so the observations of a verified log are verified.
 */
export declare function observationsOfLog({ address, topics, data, blockNumber, transactionHash }: RawLog): Observation[];
