/** The SDK's actions for agreements, and the words and amounts that all their views share. */
import type { Amount, NamedAccount, PeriodStage } from "../../../sdk/javascript/src/agreement-types";
import { agreementActions } from "../../../sdk/javascript/src/agreements";
import { Clock, useClock } from "../clock";
import type { Tone } from "../components/layout";
import { localized, plural, shorten } from "../format";
import { call } from "../rpc";
import { type User, send } from "../wallet";

export type * from "../../../sdk/javascript/src/agreement-types";

/** Returns the actions of a user, or only the queries. `report` is told of each transaction. */
export const sdk = (user?: User, report?: (progress: string) => void) =>
  agreementActions({
    account: user?.account,
    request: call,
    send: (transaction) => {
      if (!user) throw new Error("Connect a wallet first.");
      report?.(`${transaction.description}${user.wallet ? ". Confirm the transaction in your wallet." : "…"}`);
      return send(user, transaction);
    },
  });

/** Formats an amount with all its decimals and its currency. */
export const money = (amount: Amount | null, currency: string): string => (amount === null ? "–" : `${localized(amount)}\u00a0${currency}`);

/** A payout is no sale, so it has no invoice, and its "supplier" is the insured. */
export const isInsurance = (template: unknown): boolean => template === "index-insurance";

export const isNonzero = (amount: Amount | null): amount is Amount => /[1-9]/.test(amount ?? "");

export const STAGES: Record<PeriodStage, [string, Tone]> = {
  upcoming: ["Not started", "plain"],
  running: ["Running", "good"],
  open: ["Waiting for late readings", "wait"],
  closed: ["Comparing the bills", "wait"],
  disputed: ["With the arbiter", "bad"],
  held: ["Amount held", "wait"],
  settled: ["Settled", "good"],
  canceled: ["Canceled", "plain"],
};

export const nameOf = ({ member, address }: NamedAccount): string => member ?? shorten(address);
export const namesOf = (accounts: NamedAccount[]): string => [...new Set(accounts.map(nameOf))].join(" and ");

/** Formats a day such as `2027-03-31`, which is the same in every time zone. */
export const day = (date: string): string => Clock.of("UTC").show(Date.parse(date) / 1000, "day");

const AMOUNT = /(?<![\w.,])(-?\d+(?:\.\d{1,20})?) (°C|\w+)/g;
/** Currencies and common units. In a German browser, `1.234 kWh` would read as more than a thousand. */
const UNIT = /^([A-Z]{3}|ether|°C|[kM]?Wh?|m3|k?m|mm)$/;
const TIME = /\d{4}-\d\d-\d\d \d\d:\d\d:(\d\d)[+-]\d\d:\d\d/g;
const DURATION = /(?<=^|\s)(\d+)([dhms])(?=[\s.,]|$)/g;
const TIME_UNITS = { d: "day", h: "hour", m: "minute", s: "second" };

/** Returns a function that spells the amounts, times and durations in one of the node's sentences as the rest of the page does. */
export function useSpelling(currency: string): (text: string) => string {
  const clock = useClock();
  const amount = (found: string, number: string, unit: string) => (unit === currency || (number.includes(".") && UNIT.test(unit)) ? money(number, unit) : found);
  const time = (found: string, seconds: string) => clock.show(Date.parse(found.replace(" ", "T")) / 1000, seconds === "00" ? "minute" : "second");
  const duration = (_: string, number: string, unit: keyof typeof TIME_UNITS) => plural(Number(number), TIME_UNITS[unit]);
  // The property of positions is called geo.
  return (text) => text.replace(AMOUNT, amount).replace(TIME, time).replace(DURATION, duration).replace(/ geo of /g, " the position of ").replace(/^geo from /, "Position from ");
}
