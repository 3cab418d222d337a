import type { Hex } from 'viem';

/** The number of digits that a mean has in addition to those of the values. */
const MEAN_EXTRA_DIGITS = 6;

/** The summary of the observations in one interval that have the same subject, property, unit and scale. */
export type Aggregate = {
  /** The start of the interval. */
  start: Date;
  /** The subject. It is absent if the things report about themselves, or with `mergeSubjects`. */
  subject?: Hex;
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
  exact: { min: bigint; max: bigint; sum: bigint; exponent: number };
};

/** An entry of `pervade_getAggregates`. */
export type AggregateEntry = {
  startTimeMs: Hex; subject?: Hex; property: Hex; iri: string | null; unit: string; exponent: number; count: number; possibleDuplicates: number;
  min: string; max: string; sum: string;
};

/** Combines the entries of all pages, several of which can contribute to one interval. The result is in time order. */
export function mergeAggregates(entries: AggregateEntry[]): Aggregate[] {
  const merged = new Map<string, Aggregate>();
  for (const entry of entries) {
    const { startTimeMs, subject, property, unit, exponent } = entry;
    const key = `${startTimeMs} ${subject} ${property} ${exponent} ${unit}`;
    const known = merged.get(key);
    const integer = (decimal: string) => BigInt(decimal.replace('.', '')) / 10n ** BigInt(Math.max(exponent, 0));
    let [min, max, sum] = [integer(entry.min), integer(entry.max), integer(entry.sum)];
    if (known) {
      if (known.exact.min < min) min = known.exact.min;
      if (known.exact.max > max) max = known.exact.max;
      sum += known.exact.sum;
    }
    const count = entry.count + (known?.count ?? 0);
    merged.set(key, {
      start: new Date(Number(startTimeMs)),
      ...(subject && { subject }),
      property: entry.iri ?? property,
      unit,
      count,
      possibleDuplicates: entry.possibleDuplicates + (known?.possibleDuplicates ?? 0),
      min: Number(`${min}e${exponent}`),
      max: Number(`${max}e${exponent}`),
      mean: Number(`${roundedQuotient(sum * 10n ** BigInt(MEAN_EXTRA_DIGITS), BigInt(count))}e${exponent - MEAN_EXTRA_DIGITS}`),
      exact: { min, max, sum, exponent },
    });
  }
  return [...merged.values()].sort((left, right) => left.start.getTime() - right.start.getTime());
}

/** Divides by a positive number and rounds half to even. */
function roundedQuotient(dividend: bigint, divisor: bigint): bigint {
  if (dividend < 0n) return -roundedQuotient(-dividend, divisor);
  const [quotient, twice] = [dividend / divisor, 2n * (dividend % divisor)];
  return twice > divisor || (twice === divisor && quotient % 2n === 1n) ? quotient + 1n : quotient;
}
