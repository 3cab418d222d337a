import type { Hex } from 'viem';
/** The summary of the observations in one interval that have the same property, unit and scale. */
export type Aggregate = {
    /** The start of the interval. */
    start: Date;
    /** The property's IRI, or its hash if no model defines it. */
    property: string;
    unit: string;
    count: number;
    /** The number of counted observations that are marked as possible duplicates. */
    possibleDuplicates: number;
    min: number;
    max: number;
    mean: number;
    /** The exact values, in units of `10 ** exponent`. */
    exact: {
        min: bigint;
        max: bigint;
        sum: bigint;
        exponent: number;
    };
};
/** An entry of `pervade_getAggregates`. */
export type AggregateEntry = {
    startTimeMs: Hex;
    property: Hex;
    iri: string | null;
    unit: string;
    exponent: number;
    count: number;
    possibleDuplicates: number;
    min: string;
    max: string;
    sum: string;
};
/** Combines the entries of all pages, several of which can contribute to one interval. The result is in time order. */
export declare function mergeAggregates(entries: AggregateEntry[]): Aggregate[];
