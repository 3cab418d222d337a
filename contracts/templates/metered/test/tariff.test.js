import assert from 'node:assert/strict';
import test from 'node:test';
import { compileTariff, groupMeters, nextPeriod, windows } from '../scripts/tariff.js';

const at = (text) => Date.parse(text) / 1000;
const terms = {
  timeZone: 'Europe/Berlin', start: '2024-09-01', period: 'month', roundTo: 0.01, maxGapSeconds: 900, maxWindowSeconds: 86_400,
  registers: { energy: { pricePer: 1000, maxPerHour: 43_000 } },
  tariff: [{ from: '00:00', energy: 0.21 }, { from: '02:30', energy: -0.015 }, { from: '00:00', days: ['Sat'], energy: 0.1 }],
};
const day = (start) => nextPeriod({ ...terms, start, period: 'day' }, 0);
const starts = (date) => windows(terms, day(date)).map(({ start }) => new Date(start * 1000).toISOString().slice(11, 16));

test('months follow each other at local midnight', () => {
  const [now, october] = [at('2024-10-05'), { start: at('2024-09-30T22:00Z'), end: at('2024-10-31T23:00Z') }];
  assert.deepEqual(nextPeriod(terms, now), october);
  assert.deepEqual(nextPeriod(terms, now, october.end), { start: october.end, end: at('2024-11-30T23:00Z') });
});

test('prices follow the wall clock through both changes', () => {
  assert.deepEqual(starts('2024-03-31'), ['23:00', '01:00']);
  assert.deepEqual(starts('2024-10-26'), ['22:00']);
  assert.deepEqual(starts('2024-10-27'), ['22:00', '00:30', '01:00', '01:30']);
});

test('prices become exact weights', () => {
  const { tariff: { registers: [{ weights, maxPerHour }] }, divisor } = compileTariff(terms, day('2024-03-31'), [{ exponent: -1 }]);
  assert.deepEqual([weights, divisor, maxPerHour], [[42n, -3n], 20_000n, 430_000n]);
});

test('a time without a price is an error', () => {
  assert.throws(() => windows({ ...terms, tariff: terms.tariff.slice(1) }, day('2024-03-31')), /no price for Sun 2024-03-31 at 00:00/);
});

test('refuses more meters or periods than a fleet can bill without a break', () => {
  const fleet = (length, more) => ({ meters: Array.from({ length }, (_, id) => ({ id })), ...more });
  assert.deepEqual(groupMeters(fleet(251), 4, 0).map(({ length }) => length), [250, 1]);
  assert.throws(() => groupMeters(fleet(251), 4, 1), /room for 3 more/);
  assert.equal(groupMeters(fleet(1000), 1, 4).length, 4);
  assert.throws(() => groupMeters(fleet(1001), 1, 0), /at most 1000 meters/);
  assert.equal(groupMeters(fleet(512, { private: true, metersPerAgreement: 1 }), 2, 0).length, 512);
  assert.throws(() => groupMeters(fleet(513, { private: true, metersPerAgreement: 1 }), 1, 0), /at most 512 meters/);
});
