/** Formats times in one time zone. The node writes an agreement's times in the offer's zone, so its page uses that zone throughout. */
import { createContext } from "preact";
import { useContext } from "preact/hooks";

const STYLES = {
  minute: { dateStyle: "medium", timeStyle: "short" },
  second: { dateStyle: "medium", timeStyle: "medium" },
  day: { dateStyle: "medium" },
  hour: { hour: "2-digit", minute: "2-digit" },
  hourWithSeconds: { timeStyle: "medium" },
} as const;

type Style = keyof typeof STYLES;

/** Creating a format is slow. */
const clocks = new Map<string | undefined, Clock>();

/** All times are Unix seconds. */
export class Clock {
  readonly zone: string;
  private readonly formats = new Map<Style, Intl.DateTimeFormat>();

  private constructor(zone?: string) {
    this.zone = zone ?? new Intl.DateTimeFormat().resolvedOptions().timeZone;
    try {
      this.format("day");
    } catch {
      // The author of an offer can name any zone.
      this.zone = "UTC";
    }
  }

  /** The default is the browser's zone. */
  static of(zone?: string): Clock {
    const clock = clocks.get(zone) ?? new Clock(zone);
    clocks.set(zone, clock);
    return clock;
  }

  private format(style: Style): Intl.DateTimeFormat {
    const format = this.formats.get(style) ?? new Intl.DateTimeFormat(undefined, { ...STYLES[style], timeZone: this.zone });
    this.formats.set(style, format);
    return format;
  }

  show(time: number, style: Style = "minute"): string {
    return Number.isNaN(new Date(time * 1000).getTime()) ? "invalid date" : this.format(style).format(time * 1000);
  }

  between(start: number, end: number, style: Style = "minute"): string {
    return this.format(style).formatRange(start * 1000, end * 1000);
  }

  /** Returns the value of a `datetime-local` input, such as `2027-03-01T08:00`. */
  input(time: number): string {
    // Sweden writes dates as ISO 8601 does.
    return new Date(time * 1000).toLocaleString("sv", { timeZone: this.zone }).replace(" ", "T").slice(0, 16);
  }
}

export const ClockContext = createContext(Clock.of());
export const useClock = (): Clock => useContext(ClockContext);
