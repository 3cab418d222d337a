// Plays the meters of the latest period until it ends: `npm run simulate [BROKER]`. Each publishes to meters/ID every 15 minutes.
import { setTimeout } from 'node:timers/promises';
import { connectAsync } from 'mqtt';
import { FUNDED, agreements } from './billing.js';
import { main, print, terms } from './parties.js';
import { wallClock } from './tariff.js';

const BROKER = process.argv[2] ?? 'mqtt://localhost:1883';
const [QUARTER, MODULUS] = [900, 100_000_000];
/// Each household draws 500 W. The second one also feeds in 4 kW from 09:00 to 17:00.
const HOUSEHOLDS = [
  { story: 'rolls over', initial: MODULUS - 5_000 },
  { story: 'has solar panels, and sends its readings late', solarWatts: 4_000, isLate: true },
  { story: 'reports a zero by mistake', zeroAt: '09:00' },
  { story: 'is reset, and no one declares it', resetAfter: 40 },
];

function readings({ start, end }, { initial = 1_234_000, solarWatts = 0, zeroAt, resetAfter }) {
  const [clock, all] = [wallClock(terms.timeZone), [{ ts: start, import: initial, export: 0 }]];
  for (let last = all[0]; last.ts < end; last = all.at(-1)) {
    const [ts, { time }] = [Math.min(last.ts - (last.ts % QUARTER) + QUARTER, end), clock(last.ts)];
    const energy = (watts) => Math.round((watts * (ts - last.ts)) / 3600);
    const before = all.length === resetAfter ? 0 : last.import;
    all.push({ ts, import: (before + energy(500)) % MODULUS, export: last.export + energy(time >= '09:00' && time < '17:00' ? solarWatts : 0) });
  }
  return all.map((reading) => (reading.ts > start && reading.ts < end && clock(reading.ts).time === zeroAt ? { ...reading, import: 0 } : reading));
}

await main(async () => {
  const latest = agreements().filter(({ start }, _, all) => start === all.at(-1).start);
  if ((await latest[0].contract.phase()) !== FUNDED) throw new Error('the period is not funded, or is over; delete agreements.json to start again');
  const messages = latest.flatMap(({ meters }) => meters).flatMap(({ id }, index) => {
    const household = HOUSEHOLDS[index] ?? {};
    if (household.story) print(`meter ${id} `, household.story);
    return readings(latest[0], household).reverse().map((reading) => ({ id, reading, due: Math.max(reading.ts, household.isLate ? latest[0].end - QUARTER : 0) }));
  });
  const broker = await connectAsync(BROKER, { reconnectPeriod: 0 }, false).catch((error) => {
    throw new Error(`cannot connect to the MQTT broker ${BROKER} (${error.message || error.code}); start it, or pass another`);
  });
  for (const { id, reading, due } of messages.sort((a, b) => a.due - b.due)) {
    await setTimeout(Math.max(due * 1000 - Date.now(), 0));
    await broker.publishAsync(`meters/${id}`, JSON.stringify(reading), { qos: 1 });
  }
  print('sent', `${messages.length} readings`);
  await broker.endAsync();
});
