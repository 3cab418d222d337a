// Tests the explorer's charts, alarms, commands and proofs. chain.mjs runs these steps.
import { spawnSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Contract, id, parseEther, toUtf8Bytes } from 'ethers';
import { TEMPERATURE } from '../carriers.mjs';
import { SIZES, audit, done, shows, text } from '../pages.mjs';
import { assert, until } from '../report.mjs';
import { compile } from '../solidity.mjs';
import { THINGS, library } from '../world.mjs';
import { mined, visit } from './site.mjs';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const FLEET_ID = 'urn:example:cooler-{{N}}';
/// A word that is wider than a phone.
const TITLE = 'Tiefkühlaufliegertemperaturüberwachungseinheit';
const PROPERTIES = ['RelativeHumidity', 'AtmosphericPressure', 'BatteryVoltage', 'CompressorSpeed'].map((name) => `urn:example:${name}`);
/// The members of `IFleetCommands.DeviceStatus`.
const [CONFIRMED, HANDED_OVER] = [3, 7];

/// Registers a fleet of three coolers, whose only gateway is their owner.
export async function registerCoolers(site) {
  const { things } = site.world;
  const properties = [{ iri: TEMPERATURE, unit: 'Cel', exponent: -1 }, ...PROPERTIES.map((iri) => ({ iri })), { iri: 'https://gs1.org/voc/geo', kind: 'Position', unit: 'deg' }];
  const observations = [{ property: TEMPERATURE, value: '$.temp' }, ...PROPERTIES.map((property) => ({ property, value: '$.other' })), { property: 'https://gs1.org/voc/geo', position: { latitude: '$.lat', longitude: '$.lat' } }];
  const { model, mappingId } = await site.world.defineDocuments({ iri: 'urn:example:cooler', properties }, { observations });
  const description = {
    '@context': 'https://www.w3.org/2022/wot/td/v1.1', '@type': 'tm:ThingModel', id: FLEET_ID, title: `${TITLE} {{N}}`,
    securityDefinitions: { open: { scheme: 'nosec' } }, security: 'open',
    properties: { setpoint: { 'pervade:mapping': mappingId, forms: [{ href: 'https://example.com/{{N}}' }] } },
  };
  await mined(things.registerFleet(FLEET_ID, toUtf8Bytes(JSON.stringify(description))));
  const fleet = await things.resolve(site.owner.address, FLEET_ID);
  await mined(things.enroll(fleet, [['1'], ['2'], ['3']]));
  await mined(things.setMinTrustLevel(fleet, 1));
  await mined(things.assignGateways(fleet, [site.owner.address]));
  const coolers = await Promise.all([1, 2, 3].map((number) => things.resolve(site.owner.address, `urn:example:cooler-${number}`)));
  const publish = (thing, readings) => {
    const messages = readings.map(([ageMs, payload]) => ({ thing, sequence: 0, observedAtMs: Date.now() - ageMs, mappingId, payload: toUtf8Bytes(JSON.stringify(payload)), signature: '0x' }));
    return mined(things.publishBatch(messages, { gasLimit: 15_000_000 }));
  };
  return { model, fleet, coolers, publish };
}

export async function testDevices(site) {
  const { things } = site.world;
  const chart = (page) => page.getByRole('img', { name: /^temperature from/ });

  await site.step("charts a single reading over minutes, and fits a fleet's columns on a desk", async () => {
    const { fleet, coolers, publish } = site.devices;
    await publish(coolers[1], [[0, { temp: 4.5, other: 101_325, lat: 53.551 }]]);
    const page = await site.view(`thing/${coolers[1]}`);
    await page.getByRole('button', { name: 'temperature' }).click();
    await shows(page, `1 reading, ${site.number(4.5)} °C.`);

    // A zoom on the middle half of the chart puts its times into the fields.
    const { x, y, width, height } = await page.locator('.u-over').boundingBox();
    await page.mouse.move(x + width / 4, y + height / 2);
    await page.mouse.down();
    await page.mouse.move(x + (3 * width) / 4, y + height / 2, { steps: 3 });
    await page.mouse.up();
    const [from, to] = await Promise.all(['From', 'To'].map(async (label) => Date.parse(await page.getByLabel(label, { exact: true }).inputValue())));
    assert.ok(to > from && to - from < HOUR_MS, `${to - from} ms`);

    await visit(page, `thing/${fleet}`);
    await page.locator('table.things').getByText(`${site.number(53.551)}° N`).waitFor();
    await audit(page, 'coolers');
    assert.ok(await page.getByLabel('Table of things').evaluate((table) => table.scrollWidth <= table.clientWidth), 'a column is cut off');
    await done(page);
  });

  await site.step('gives each value of a backlog its own time in the history', async () => {
    const { coolers: [, , cooler], publish } = site.devices;
    // A step lists up to three values, and of more only the first and the last.
    for (const hours of [[9, 8], [7, 6, 5, 4]]) await publish(cooler, hours.map((age) => [age * HOUR_MS, { temp: age }]));
    let readings;
    await until('the readings', async () => {
      ({ observations: readings } = await site.call('pervade_getObservations', { source: cooler, fromBlock: 'earliest', orderBy: 'time' }));
      return readings.length === 6;
    });
    const timeZone = 'Asia/Kolkata';
    const clock = (index) => new Date(Number(readings[index].observation.timeMs)).toLocaleTimeString(site.browserOptions.locale, { timeZone }).replace(/^0(?=\d)/, '');

    const page = await site.view(`history/${cooler}`, { timezoneId: timeZone });
    await shows(page, '(4 values)');
    const steps = (await page.locator('.timeline li').allInnerTexts()).map((step) => step.match(/\d+:\d\d:\d\d|\d(?=\s°C)/g).map((part) => part.replace(/^0(?=\d)/, '')));
    assert.deepEqual(steps, [[clock(0), '9', '8', clock(1)], [clock(2), '7', '4', clock(5)]]);
    await done(page);
  });

  await site.step('says which devices may have run a command', async () => {
    const { fleet, coolers } = site.devices;
    await site.world.grant({ thing: fleet }, site.depot, 2);
    const single = site.world.requested(await mined(site.depot.cool(coolers[0], { value: parseEther('1') })));
    await site.world.report(single, 4, '0x', [await site.world.signResponse(site.owner, single, 4, '0x')]);
    const all = site.world.requested(await mined(site.depot.coolAll(fleet, coolers)));
    const commands = new Contract(THINGS, compile(library, 'IFleetCommands.sol').abi, site.owner);
    await mined(commands.updateDevices(all, [[0, CONFIRMED], [1, CONFIRMED], [2, HANDED_OVER]]));
    const others = site.world.requested(await mined(site.depot.coolAll(fleet, coolers.slice(0, 2))));

    const page = await site.view(`request/${single}`, SIZES.phone);
    await shows(page, 'handed over but not confirmed: may have run');
    assert.doesNotMatch(await text(page), /failed|malformed/i);
    await visit(page, `request/${all}`);
    await shows(page, '2 of 3 confirmed, 1 more may have run');
    assert.doesNotMatch(await text(page), /failed|timeout/i);
    await audit(page, 'command');
    await visit(page, `thing/${coolers[2]}`);
    await page.locator('.requests li', { hasText: `request\u00a0${all}:` }).getByText('may have run').waitFor();
    assert.equal(await page.locator(`a[href="#/request/${others}"]`).count(), 0);
    await audit(page, 'cooler');
    await done(page);
  });

  await site.step('keeps the evidence of an old alarm after its trigger and its device are gone', async () => {
    const { model, fleet, coolers: [cooler], publish } = site.devices;
    const watchdog = await site.deploy('../Watchdog.sol', 'Watchdog', site.owner.address);
    await site.world.grant({ thing: fleet }, watchdog, 8);
    const created = await mined(watchdog.limit(fleet, model, id(TEMPERATURE), 8, { value: parseEther('1') }));
    const { triggerId } = created.logs.map((log) => things.interface.parseLog(log)).find((log) => log?.name === 'TriggerCreated').args;
    // One excursion three days ago, among 60 readings ten minutes apart, and one reading of today.
    const old = Array.from({ length: 60 }, (_, index) => [3 * DAY_MS - index * 600_000, { temp: index === 30 ? 9.5 : 4 }]);
    await publish(cooler, [...old, [0, { temp: 4 }]]);
    await until('the alarm', async () => (await site.provider.send('pervade_getAlarms', [{ thing: cooler }])).total === 1);
    await mined(watchdog.stop(triggerId));
    // A later, lower limit did not apply to those readings.
    await mined(watchdog.limit(fleet, model, id(TEMPERATURE), 2));

    const page = await site.view(`trigger/${triggerId}`);
    await shows(page, `fired for ${TITLE} 1 at ${site.number(9.5)} °C`);
    const openAlarm = async () => {
      await visit(page, 'alarms');
      await page.getByRole('button', { name: 'Closed' }).click();
      await page.getByRole('link', { name: `${TITLE} 1` }).click();
      await shows(page, '1 excursion, about 10 minutes beyond the limit. The vertical line marks the alarm of');
      assert.match(await chart(page).getAttribute('aria-label'), /Limit: 8\s°C$/);
    };
    await openAlarm();
    await page.getByText('Show as table').click();
    await page.getByLabel('Pages of readings').getByRole('button', { name: 'Next' }).click();
    await shows(page, '51–60 of 60');

    await mined(things.retire(cooler));
    await until('the retirement', async () => (await site.provider.send('pervade_getAlarms', [{ thing: cooler }])).alarms[0]?.retired);
    await page.reload();
    await openAlarm();
    await shows(page, `${TITLE} 1\nRetired`);
    await audit(page, 'retired');
    await done(page);
  });
}

/// Downloads a proof, and runs the command that the page suggests.
async function verifyDownload(site, page) {
  const [download] = await Promise.all([page.waitForEvent('download'), page.getByRole('button', { name: 'Download proof' }).click()]);
  writeFileSync(join(site.directory, download.suggestedFilename()), readFileSync(await download.path()));
  await shows(page, 'pervade verify');
  const [command] = (await text(page)).match(/pervade verify .*/);
  const script = `pervade() { "$BINARY" "$@"; }; ${command}`;
  const { stdout, stderr } = spawnSync('bash', ['-c', script], { cwd: site.directory, env: { ...site.environment(), BINARY: site.binary }, encoding: 'utf8' });
  return stdout + stderr;
}

export async function testProofs(site) {
  const { world } = site;
  const property = 'urn:example:energy';
  const today = new Date().setUTCHours(0, 0, 0, 0);
  let meter;
  let publish;

  await site.step('verifies a downloaded proof, and calls a history verified only if validators have signed it', async () => {
    meter = await world.device('flat');
    const model = { iri: 'urn:example:flat', properties: [{ iri: property, kind: 'Counter', unit: 'W.h' }] };
    const { mappingId } = await world.defineDocuments(model, { observations: [{ property, each: '$', value: '@[1]', time: { path: '@[0]', format: 'unix-ms' } }] });
    publish = async (readings) => world.publish(await world.message(meter, readings, { mappingId }));
    // One kWh in each of the first six hours of yesterday.
    await publish(Array.from({ length: 7 }, (_, hour) => [today - DAY_MS + hour * HOUR_MS, 1_000 * (hour + 1)]));

    const page = await site.view(`history/${meter.thing}`);
    await shows(page, site.isFounded ? 'verified: 2 of 2 validators' : 'matches its block, which a development node does not sign');
    assert.equal(await page.locator(site.isFounded ? 'main .problem' : 'main .problem, .state.good').count(), 0);
    assert.match(await verifyDownload(site, page), /verified +7 readings/);
    await visit(page, `thing/${meter.thing}`);
    await page.getByRole('button', { name: 'All', exact: true }).click();
    assert.match(await verifyDownload(site, page), /verified +7 readings/);
    await done(page);
  });

  await site.step("shows a customer only the key's period, new readings and a proof", async () => {
    const key = 'key-of-the-new-tenant';
    await site.restart([`${key} device:${meter.thing},period:${(today - DAY_MS + 4 * HOUR_MS) / 1000}-`]);
    const page = await site.viewWithKey(key);
    await shows(page, 'Your key shows the time from');
    await page.getByRole('button', { name: 'Hours' }).click();
    await until('four hours without a value', async () => (await page.getByTitle(/^0[0-3]:00: not covered by your key$/).count()) === 4);
    await page.getByText('List the periods').click();
    assert.match(await page.locator('.panel', { hasText: 'Consumption' }).locator('tbody tr').first().innerText(), /^04:00\s+1\skWh/);
    await audit(page, 'customer');

    await page.getByRole('button', { name: 'All', exact: true }).click();
    await shows(page, '3 readings');
    await publish([[today - DAY_MS + 7 * HOUR_MS, 8_000]]);
    await shows(page, '4 readings');
    await page.getByRole('button', { name: 'Download proof' }).waitFor();
    assert.match(await verifyDownload(site, page), /verified +4 readings/);
    await done(page);
  });

  await site.step("keeps a retired device's alarms and name after a restart", async () => {
    const listed = async () => (await site.provider.send('pervade_getAlarms', [{ text: 'cooler-1' }])).alarms;
    const [alarm] = await until('the alarm', async () => (await listed()).length > 0 && listed());
    assert.deepEqual([alarm.title, alarm.fleet, alarm.retired, alarm.open], [`${TITLE} 1`, site.devices.fleet, true, false]);
  });
}
