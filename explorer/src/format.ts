/** Formats numbers, times and names for the user's locale. */
import { units } from "./settings";
import type { Hex, Observation, ObservationEntry } from "./types";

const numberFormat = new Intl.NumberFormat();
const dateTimeFormat = new Intl.DateTimeFormat(undefined, { dateStyle: "medium", timeStyle: "medium" });
const thisYearFormat = new Intl.DateTimeFormat(undefined, { month: "short", day: "numeric", hour: "numeric", minute: "2-digit", second: "2-digit" });
const valueFormat = new Intl.NumberFormat(undefined, { maximumSignificantDigits: 12 });
/** The formats by number of decimal places. Creating one is slow. */
const fixedFormats: Intl.NumberFormat[] = [];
const relativeFormat = new Intl.RelativeTimeFormat(undefined, { style: "narrow", numeric: "always" });

export const count = (value: number | bigint | Hex): string => numberFormat.format(typeof value === "string" ? BigInt(value) : value);

/** Formats a count with its noun, such as `1 block` or `2 blocks`. */
export const plural = (value: number, one: string, more = `${one}s`): string => `${count(value)} ${value === 1 ? one : more}`;

/**
 * Returns whether `Date` can represent the time. Contracts can write any timestamp, but `Date` ends in the year 275760.
 */
export const isDate = (ms: number): boolean => Math.abs(ms) <= 8.64e15;
const INVALID_DATE = "invalid date";

export const dateTime = (ms: number): string => (isDate(ms) ? dateTimeFormat.format(ms) : INVALID_DATE);
/** Like `dateTime`, but without the current year. */
export const shortDateTime = (ms: number): string => (new Date(ms).getFullYear() === new Date().getFullYear() ? thisYearFormat.format(ms) : dateTime(ms));
export const timeZone = dateTimeFormat.resolvedOptions().timeZone;

/** Returns the time of an observation in Unix milliseconds, or the block time if the observation has none. */
export const observedAt = ({ observation, blockTimestamp }: ObservationEntry): number => Number(observation.timeMs) || Number(blockTimestamp) * 1000;

const TIME_UNITS: [Intl.RelativeTimeFormatUnit, number][] = [
  ["year", 31_557_600],
  ["month", 2_629_800],
  ["day", 86_400],
  ["hour", 3_600],
  ["minute", 60],
  ["second", 1],
];

/** Formats a time relative to `now`, in the largest unit that fits. */
export function ago(ms: number, now = Date.now()): string {
  if (!isDate(ms)) return INVALID_DATE;
  const seconds = Math.round((ms - now) / 1000);
  if (Math.abs(seconds) < 2) return "now";
  const [unit, length] = TIME_UNITS.find(([, length]) => Math.abs(seconds) >= length) ?? ["second", 1];
  return relativeFormat.format(Math.trunc(seconds / length), unit);
}

/** Formats a duration using its two largest units. */
export function span(seconds: number): string {
  const parts: string[] = [];
  let remaining = seconds;
  for (const [unit, length] of TIME_UNITS) {
    const whole = Math.floor(remaining / length);
    remaining -= whole * length;
    if (whole > 0) parts.push(plural(whole, unit));
  }
  return parts.slice(0, 2).join(" ") || "0 seconds";
}

/** Formats a duration without rounding. Months and years have no fixed length, so days are the largest unit. */
export function duration(seconds: number): string {
  const counts = { day: Math.floor(seconds / 86_400), hour: Math.floor(seconds / 3_600) % 24, minute: Math.floor(seconds / 60) % 60, second: seconds % 60 };
  return Object.entries(counts).flatMap(([unit, whole]) => (whole > 0 ? plural(whole, unit) : [])).join(" ") || "0 seconds";
}

/** Abbreviates a hex string, as in `0x1234…cdef`. */
export const shorten = (hex: string, digits = 4): string =>
  hex.length > 2 * digits + 4 ? `${hex.slice(0, digits + 2)}…${hex.slice(-digits)}` : hex;

/** Returns `number * 10^exponent` as an exact decimal string. */
export function decimal(number: bigint, exponent: number): string {
  if (exponent >= 0) return (number * 10n ** BigInt(exponent)).toString();
  const digits = (number < 0n ? -number : number).toString().padStart(1 - exponent, "0");
  const fraction = digits.slice(exponent).replace(/0+$/, "");
  return `${number < 0n ? "-" : ""}${digits.slice(0, exponent)}${fraction && `.${fraction}`}`;
}

/** Formats a decimal string with the locale's separators, without rounding. */
export function localized(text: string): string {
  const digits = Math.min(text.split(".")[1]?.length ?? 0, 20);
  const format = (fixedFormats[digits] ??= new Intl.NumberFormat(undefined, { minimumFractionDigits: digits, maximumFractionDigits: digits }));
  return format.format(text as unknown as number);
}

/** Formats a decimal string with a currency or a unit, which may be empty. */
export const withUnit = (number: string, unit: string): string => `${localized(number)}${unit === "" || unit === "%" ? unit : `\u00a0${unit}`}`;

/** Formats an amount of wei as ether with up to `digits` decimal places. Small amounts use gwei or wei. */
export function ether(wei: bigint | Hex, digits = 4): string {
  const value = BigInt(wei);
  if (value !== 0n && value < 10n ** BigInt(18 - digits)) {
    return value < 10n ** 5n ? `${count(value)} wei` : `${localized(decimal(value / 10n ** 5n, -4))} gwei`;
  }
  const places = BigInt(18 - digits);
  return `${localized(decimal(value / 10n ** places, -digits))} ether`;
}

/** Interprets a 32-byte word as a two's complement integer. */
export const signed = (word: Hex): bigint => BigInt.asIntN(256, BigInt(word));

/**
 * Derives a display name from the last segment of an IRI: `…/quantitykind/RelativeHumidity` becomes "relative
 * humidity".
 */
export function propertyName(iri: string | null, property: Hex): string {
  if (iri === "https://gs1.org/voc/geo") return "position";
  const last = iri?.split(/[/#:]/).filter(Boolean).pop();
  if (!last) return shorten(property);
  const words = last.replace(/([a-z0-9])([A-Z])/g, "$1 $2").replace(/[-_]/g, " ");
  return words === words.toUpperCase() ? words : words.toLowerCase();
}

/** The display symbols of UCUM codes. */
const UNIT_SYMBOLS: Record<string, string> = {
  Cel: "°C",
  "[degF]": "°F",
  deg: "°",
  "1": "",
  "W.h": "Wh",
  "kW.h": "kWh",
  "/min": "/min",
  "m/s2": "m/s²",
  m2: "m²",
  m3: "m³",
  Ohm: "Ω",
  um: "µm",
  us: "µs",
  "[ppm]": "ppm",
  "[lb_av]": "lb",
  "[ft_i]": "ft",
  "[in_i]": "in",
  "[mi_i]": "mi",
};

/** Conversions to US customary units, as factor, offset, symbol and number of decimal places. */
const IMPERIAL: Record<string, [number, number, string, number]> = {
  Cel: [1.8, 32, "°F", 1],
  kg: [2.204623, 0, "lb", 1],
  Pa: [1 / 6894.757, 0, "psi", 2],
  m: [3.28084, 0, "ft", 1],
  km: [0.621371, 0, "mi", 2],
  "m/s": [2.236936, 0, "mph", 1],
  "km/h": [0.621371, 0, "mph", 1],
};

/** Looks up own properties only, because a unit can be any string, including `constructor`. */
const lookup = <T>(table: Record<string, T>, unit: string): T | undefined => (Object.hasOwn(table, unit) ? table[unit] : undefined);
const imperialOf = (unit: string) => (units() === "us" ? lookup(IMPERIAL, unit) : undefined);

export const unitSymbol = (unit: string): string => imperialOf(unit)?.[2] ?? lookup(UNIT_SYMBOLS, unit) ?? unit;

/** Converts a value to the user's display unit. The result is approximate and intended for charts. */
export function toDisplayUnit(value: number, unit: string): number {
  const [factor, offset] = imperialOf(unit) ?? [1, 0];
  return value * factor + offset;
}

function withSymbol(text: string, unit: string): string {
  const symbol = unitSymbol(unit);
  return `${text}${symbol && (/^[°%]$/.test(symbol) ? symbol : `\u00a0${symbol}`)}`;
}

/** The most decimal places of a reading that is shown as it is. More come from a conversion, such as 50 km/h to 13.888889 m/s. */
const EXACT_PLACES_MAX = 4;

/** Rounds a reading with more decimal places than a sensor has to hundredths, or to three digits if it is below 1. */
export function rounded(value: number): number {
  if (Number(value.toFixed(EXACT_PLACES_MAX)) === value) return value;
  return Number(Math.abs(value) >= 1 ? value.toFixed(2) : value.toPrecision(3));
}

/** Formats a reading for people. A limit needs `formatNumber` or `formatQuantity`, which do not round. */
export const formatReading = (value: number, unit: string): string => formatNumber(rounded(value), unit);

/** Formats an approximate number in the user's display unit. `places` aligns the numbers of a column. */
export function formatNumber(value: number, unit: string, places?: number): string {
  const fixed = imperialOf(unit)?.[3] ?? places;
  return withSymbol(fixed === undefined ? valueFormat.format(value) : localized(toDisplayUnit(value, unit).toFixed(fixed)), unit);
}

/** Formats `number * 10^exponent` in the user's display unit. In the model's unit, the result is exact. */
export function formatQuantity(number: bigint, exponent: number, unit: string): string {
  const exact = decimal(number, exponent);
  return imperialOf(unit) ? formatNumber(Number(exact), unit) : withSymbol(localized(exact), unit);
}

/** Returns the name of a fleet. Its title and ID are templates for its devices, so the placeholders are removed. */
export function fleetName(title: string | null, id: string): string {
  const stem = (text: string) => text.replace(/\{\{\w+\}\}/g, " ").replace(/^[\s:/_.-]+|[\s:/_.#-]+$/g, "").replace(/\s+/g, " ");
  const name = stem(title ?? "") || (stem(id).split(/[:/]/).pop() ?? "");
  return /\bfleet$/i.test(name) ? name : `${name.charAt(0).toUpperCase()}${name.slice(1)} fleet`;
}

/** Formats the exact value of an observation. */
export function observed(observation: Observation): string {
  const { kind, unit, number, exponent, data } = observation;
  return kind === "number" ? formatQuantity(signed(number), exponent, unit) : displayed(kind === "bytes" ? { kind, unit, value: data } : observation, 5);
}

/** Like `observed`, but rounds as `formatReading` does. */
export function observedBriefly(observation: Observation): string {
  const exact = observation.kind === "number" ? decimal(signed(observation.number), observation.exponent) : "";
  return (exact.split(".")[1]?.length ?? 0) > EXACT_PLACES_MAX ? formatReading(Number(exact), observation.unit) : observed(observation);
}

/** Formats a value from the node's catalog, with coordinates to `digits` decimal places. */
export function displayed({ kind, value, unit }: Pick<Observation, "kind" | "value" | "unit">, digits = 3): string {
  switch (kind) {
    case "number":
      return formatReading(Number(value), unit);
    case "bool":
      return value ? "yes" : "no";
    case "position": {
      const { latitude, longitude } = position(value);
      const degrees = (angle: number, positive: string, negative: string) => `${localized(Math.abs(angle).toFixed(digits))}°\u00a0${angle < 0 ? negative : positive}`;
      return `${degrees(latitude, "N", "S")} ${degrees(longitude, "E", "W")}`;
    }
    case "text":
      return String(value);
    case "bytes":
      return shorten(String(value), 8);
  }
}

export function position(value: unknown): { latitude: number; longitude: number } {
  const { latitude, longitude } = (value ?? {}) as Record<string, unknown>;
  return { latitude: Number(latitude), longitude: Number(longitude) };
}

/** The failure codes of reads. See docs/reference/things.md. */
export const REQUEST_FAILURES: Record<number, string> = {
  1: "timeout",
  2: "device unreachable",
  3: "rejected by the device",
  4: "malformed description, input or response",
  5: "response too large",
  6: "no gateway quorum",
  7: "denied by gateway policy",
  8: "mapping failed",
  9: "unsupported protocol",
};

/** The reasons for rejecting a message. See docs/reference/things.md. */
export const MESSAGE_REJECTIONS: Record<number, string> = {
  1: "unknown thing",
  2: "sequence number already used",
  3: "timestamp is in the future",
  4: "invalid signature",
  5: "payload rejected by the mapping",
  6: "payload or signature too long",
  7: "the thing’s owner, gateways or minimum trust level changed",
};
