// Converts the calendar and the prices of terms.json to the UTC instants and the integers that the chain needs.
import { parseUnits } from 'ethers';

const DAYS = ['Sun', 'Mon', 'Tue', 'Wed', 'Thu', 'Fri', 'Sat'];
/// The number of decimals that a number in terms.json can have.
const DECIMALS = 9;
const ONE = 10n ** BigInt(DECIMALS);
/// The most meters of one agreement, and the most running agreements of a public and of a private fleet.
const [METERS_MAX, PUBLIC_MAX, PRIVATE_MAX] = [250, 8, 1024];
const gcd = (a, b) => (b === 0n ? (a < 0n ? -a : a) : gcd(b, a % b));
const fail = (reason) => {
  throw new Error(`terms.json: ${reason}`);
};

/// Returns `value / 10 ** exponent`, which must be an integer.
export function scaled(name, value, exponent = 0) {
  if (!Number.isFinite(value)) throw new Error(`${name} must be a number`);
  // toFixed would add the binary error of a large number, and String writes a small one with an exponent.
  const exact = parseUnits(Math.abs(value) < 1 ? value.toFixed(DECIMALS) : String(value), DECIMALS) * 10n ** BigInt(Math.max(-exponent, 0));
  const unit = ONE * 10n ** BigInt(Math.max(exponent, 0));
  if (exact % unit !== 0n) throw new Error(`${name} must be a multiple of ${Number(`1e${exponent}`)}`);
  return exact / unit;
}

/// Returns a function that gives the local date, weekday and time at a Unix second.
export function wallClock(timeZone = fail('timeZone is missing')) {
  const [year, two] = ['numeric', '2-digit'];
  const format = new Intl.DateTimeFormat('en-US', { timeZone, year, month: two, day: two, hour: two, minute: two, weekday: 'short', hourCycle: 'h23' });
  return (seconds) => {
    const at = Object.fromEntries(format.formatToParts(seconds * 1000).map(({ type, value }) => [type, value]));
    return { date: `${at.year}-${at.month}-${at.day}`, day: at.weekday, time: `${at.hour}:${at.minute}` };
  };
}

/// Returns the first quarter hour after `seconds` that `accepts` accepts. The days of all time zones start on one.
function nextQuarter(seconds, accepts) {
  do seconds += 900 - (seconds % 900);
  while (!accepts(seconds));
  return seconds;
}

/// Returns the first period that has not ended at `now`, and that does not start before `agreedUntil`.
export function nextPeriod({ timeZone, start, period }, now, agreedUntil = 0) {
  const clock = wallClock(timeZone);
  const begins = { day: () => true, week: ({ day }) => day === 'Mon', month: ({ date }) => date.endsWith('-01') }[period];
  if (!begins && !(Number.isInteger(period) && period > 0)) fail('period must be "month", "week", "day" or a number of seconds');
  const endOf = (from) => (begins ? nextQuarter(from, (at) => clock(at).date > clock(at - 1).date && begins(clock(at))) : from + period);
  const isDate = /^\d{4}-\d\d-\d\d$/.test(start) && Date.parse(start) > 0;
  if (!isDate && !Number.isInteger(start)) fail('start must be a date such as "2027-01-01", or a number of seconds from now');
  let from = agreedUntil || (isDate ? nextQuarter(Date.parse(start) / 1000 - 86_400, (at) => clock(at).date >= start) : now + start);
  while (endOf(from) <= now) from = endOf(from);
  return { start: from, end: endOf(from) };
}

/// Divides the meters into the lists of their agreements. It fails unless `periods` more fit next to the `running` agreements.
export function groupMeters({ meters, private: isPrivate, metersPerAgreement: size = METERS_MAX }, periods, running) {
  if (new Set(meters.map(({ id }) => String(id))).size !== meters.length) fail('a meter is listed twice');
  if (!Number.isInteger(size) || size < 1 || size > METERS_MAX) fail(`metersPerAgreement must be from 1 to ${METERS_MAX}`);
  const [count, most] = [Math.ceil(meters.length / size), isPrivate ? PRIVATE_MAX : PUBLIC_MAX];
  // A period starts before the previous one is final.
  if (2 * count > most) fail(`this fleet can bill at most ${(size * most) / 2} meters; use several fleets, each with its own project`);
  if (running + periods * count > most) throw new Error(`this fleet can have ${most} running agreements, which leaves room for ${Math.floor((most - running) / count)} more periods now`);
  return Array.from({ length: count }, (_, index) => meters.slice(index * size, (index + 1) * size));
}

/// Divides a period into windows, in each of which the last matching entry of the tariff has the same prices.
export function windows({ timeZone, tariff, registers, maxWindowSeconds }, { start, end }) {
  const [clock, names, found] = [wallClock(timeZone), Object.keys(registers), []];
  for (const { from, days = [], date = '0000-00-00', ...prices } of tariff) {
    if (!/^([01]\d|2[0-3]):[0-5]\d$/.test(from)) fail(`"from" must be a time such as "07:00", not ${from}`);
    if (!/^\d{4}-\d\d-\d\d$/.test(date) || days.some((day) => !DAYS.includes(day))) fail(`a date must be YYYY-MM-DD, and days must be among ${DAYS}`);
    if (String(Object.keys(prices).sort()) !== String(names.toSorted())) fail(`the entry from ${from} needs exactly the prices ${names}`);
  }
  if (!(maxWindowSeconds >= 60)) fail('maxWindowSeconds must be at least 60');
  for (let at = start; at < end; at += 60 - (at % 60)) {
    const local = clock(at);
    const entry = tariff.findLast(({ from, days = DAYS, date = local.date }) => from <= local.time && days.includes(local.day) && date === local.date);
    if (!entry) fail(`the tariff has no price for ${local.day} ${local.date} at ${local.time}`);
    const [prices, last] = [names.map((name) => entry[name]), found.at(-1)];
    if (!last || String(last.prices) !== String(prices) || at - last.start >= maxWindowSeconds) found.push({ start: at, prices });
  }
  return found;
}

/// Returns an ITotals.Tariff, and the total that is worth `roundTo`. `properties` has the model's property of each register.
export function compileTariff(terms, period, properties) {
  const [list, registers] = [windows(terms, period), Object.entries(terms.registers)];
  const exact = (name, value) => scaled(name, value, -DECIMALS);
  const shares = registers.map(([name, { pricePer = 1 }], index) => scaled(`${name}.pricePer`, pricePer, properties[index].exponent) * exact('roundTo', terms.roundTo));
  if (shares.some((share) => share <= 0n)) fail('pricePer and roundTo must be positive');
  const product = shares.reduce((a, b) => a * b);
  const weights = registers.map(([name], index) => list.map(({ prices }) => (exact(`the price of ${name}`, prices[index]) * product) / shares[index]));
  const common = weights.flat().reduce(gcd, product);
  const compiled = registers.map(([name, { property: _, pricePer, ...limits }], index) => {
    const { property, exponent } = properties[index];
    const defaults = { maxPerHour: NaN, resolution: Number(`1e${exponent}`), modulus: 0, fallbackMin: 0, fallbackMax: limits.maxPerHour };
    const numbers = Object.entries({ ...defaults, ...limits }).map(([key, value]) =>
      [key, key in defaults ? scaled(`${name}.${key}`, value, exponent) : fail(`${name}.${key} is unknown`)]);
    return { property, ...Object.fromEntries(numbers), weights: weights[index].map((weight) => weight / common) };
  });
  const boundaries = [...list.map(({ start }) => start), period.end];
  return { tariff: { boundaries, maxGapSeconds: scaled('maxGapSeconds', terms.maxGapSeconds), registers: compiled }, divisor: product / common };
}
