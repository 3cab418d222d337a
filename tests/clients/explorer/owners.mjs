// Tests what an owner does with devices in the explorer. On a founded network, the owner has a wallet and a phone.
import { toBeHex } from 'ethers';
import { click, download, fill } from '../agreement.mjs';
import { SIZES, audit, done, shows, text } from '../pages.mjs';
import { assert, until } from '../report.mjs';
import { LOGINS, login } from './founded.mjs';
import { addDevice, button, fillGrant, sign } from './owner-steps.mjs';
import { visit } from './site.mjs';

/// More grants than a page has, and more events than the explorer once searched.
const GRANTS = 70;
const WATCH = 8;
const NEVER = 2n ** 64n - 1n;
/// The values of `IThings.TriggerStatus`.
const [ACTIVE, SUSPENDED] = [1n, 2n];

const view = (site, path, options) => site.viewAsOwner(path, { timezoneId: 'Europe/Berlin', ...(site.isFounded && SIZES.phone), ...options });

/// Returns the time on a clock in a zone, as Tasmota writes it.
const localTime = (ms, timeZone) => new Date(ms).toLocaleString('sv', { timeZone }).replace(' ', 'T');

async function draftsWithoutFalseGuesses(site) {
  const page = await view(site, 'add');
  const sample = page.getByLabel('Messages from the device');
  const { timestamp } = await site.call('eth_getBlockByNumber', 'latest', false);
  const now = Math.max(Date.now(), Number(timestamp) * 1000);
  const tasmota = JSON.stringify({ Time: localTime(now, 'Europe/Berlin'), DS18B20: { Temperature: 41.9 }, TempUnit: 'F' });
  await sample.fill(tasmota);
  await shows(page, site.quantity(5.5, '°C'));

  // Berlin is ahead of UTC, so read as UTC the message is from the future.
  const zone = page.getByLabel('Time zone');
  assert.equal(await zone.inputValue(), 'Europe/Berlin');
  await zone.selectOption('UTC');
  await shows(page, 'The chain would reject');
  assert.ok(await button(page, 'Review').isDisabled());
  await zone.selectOption('Europe/Berlin');

  await page.getByLabel('Name', { exact: true }).fill('Kept');
  await sample.fill(`${tasmota}\n${JSON.stringify({ Time: localTime(now, 'Europe/Berlin'), energy: 12.38, pressure: 101.3 })}`);
  await shows(page, 'Message 2');
  assert.equal(await page.getByText('unit unknown').count(), 2);
  assert.doesNotMatch(await page.locator('.preview').last().innerText(), /Wh|Pa/);
  await page.getByLabel('Unit of energy').selectOption('kW.h');
  await page.getByLabel('Unit of pressure').selectOption('kPa');
  await shows(page, site.quantity(12_380, 'Wh'));
  await shows(page, site.quantity(101.3, 'kPa'));
  await shows(page, site.quantity(5.5, '°C'));
  assert.equal(await page.getByLabel('Name', { exact: true }).inputValue(), 'Kept');
  await audit(page, 'add');
  await done(page);
}

/// Corrects a thing that reads Fahrenheit as Celsius from a mistyped topic, and removes it.
async function correctsAndRemoves(site, page, thing, topic) {
  const name = 'Halle 12d, 1.500 {x}';
  await page.getByRole('link', { name: 'Correct name, topic or units' }).click();
  await page.getByLabel('Unit of temperature').selectOption('[degF]');
  await page.getByLabel('Messages from the device').fill('{"temperature": 41.9}');
  await shows(page, site.quantity(5.5, '°C'));
  await page.getByLabel('Name', { exact: true }).fill(name);
  await page.getByLabel('MQTT topic').fill(`${site.broker}/${topic}`);
  await button(page, 'Review').click();
  await shows(page, `Its name becomes ${name}.`);
  await audit(page, 'correct');
  await sign(page, 'Sign the correction');
  await button(page, 'Remove').waitFor();
  assert.equal((await site.call('pervade_getThingSettings', thing)).title, name);

  await until('a reading from the new topic', async () => site.publish(topic, '{"temperature": 41.9}') ?? (await text(page)).includes(site.quantity(5.5, '°C')));
  await button(page, 'Remove').click();
  await shows(page, 'Its readings stay under the identifier');
  await until('the retirement', async () => {
    // A private stream's last messages may still wait for their batch, which is a risk that changes.
    if (await page.locator('.prepared[aria-busy="false"]').isVisible()) await sign(page, 'for good');
    return (await site.call('pervade_getThing', thing)) === null;
  });
}

async function addsCorrectsAndRemoves(site) {
  const page = await view(site, 'add');
  await addDevice(page, '{"temperature": 41.9}', { name: 'Hall', id: 'urn:owners:hall', topic: `${site.broker}/hlal` });
  await sign(page, 'Register');
  await page.getByRole('heading', { name: 'Hall', level: 1 }).waitFor();
  await correctsAndRemoves(site, page, await site.world.things.resolve(site.owner.address, 'urn:owners:hall'), 'hall');
  await done(page);
}

async function publishesMessagesFromBeforeAnApproval(site) {
  const fleet = await site.add('fleet', 'urn:owners:crate:{{N}}', 'crates/{{N}}');
  site.publish('crates/1', '{"temperature": 1.5}');
  const page = await view(site, `thing/${fleet}`);
  await shows(page, '1 device waiting for approval');
  await shows(page, 'The gateway keeps their messages');
  await shows(page, 'Fix: the fleet’s owner selects “Approve”');
  assert.doesNotMatch(await text(page), /fleet enroll/);
  await page.getByLabel('Also publish').uncheck();
  await button(page, 'Approve urn:owners:crate:1').click();
  await sign(page, 'Sign the approval');
  await shows(page, "Fix: replay them on the fleet's page");
  await button(page, 'Replay kept messages').click();
  await sign(page, 'Sign the replay');
  await shows(page, site.quantity(1.5, '°C'));

  site.publish('crates/2', '{"temperature": 2.5}');
  await shows(page, '1 device waiting for approval');
  await page.getByLabel('Also publish').check();
  await button(page, 'Approve urn:owners:crate:2').click();
  await audit(page, 'waiting');
  await sign(page, 'Sign the approval');
  await shows(page, site.quantity(2.5, '°C'));

  // No agreement bills a replayed reading, so the file must tell it from the next one.
  site.publish('crates/2', '{"temperature": 3.5}');
  await visit(page, `thing/${await site.world.things.resolve(site.owner.address, 'urn:owners:crate:2')}`);
  await shows(page, '2 readings, ');
  const [header, ...rows] = (await download(page, 'Download CSV')).contents.trim().split('\r\n').map((line) => line.split(','));
  assert.deepEqual(rows.map((row) => ['value', 'replayed'].map((name) => row[header.indexOf(name)])), [['2.5', 'true'], ['3.5', 'false']]);
  await done(page);
  return fleet;
}

/// Goes from a tracker's first message, which no bundled model takes whole, to the summary of a shipment.
async function offersANewTracker(site) {
  const message = '{"tempF": 41.3, "lat": 52.5, "lon": 13.4, "speedKmh": 50, "door": false}';
  const page = await view(site, 'add');
  await addDevice(page, message, { name: 'Van 7', id: 'urn:owners:van', topic: `${site.broker}/van` });
  await sign(page, 'Register');
  await page.getByRole('heading', { name: 'Van 7', level: 1 }).waitFor();
  await shows(page, `${site.broker}/van`);
  await until('a reading', async () => site.publish('van', message) ?? (await text(page)).includes(site.quantity(5.17, '°C')));
  await shows(page, site.quantity(13.89, 'm/s'));
  assert.ok((await page.getByRole('search').boundingBox()).width > 160, 'the search has no room');
  await done(page);

  const offer = await site.viewAs(site.parties.supplier.signer, 'offer');
  await click(offer, 'Cold chain');
  await offer.getByLabel('Customer', { exact: true }).selectOption(site.parties.customer.signer.address.toLowerCase());
  await fill(offer, { 'Length of a period': '2h' });
  for (const name of ['1. Delivery', '2. Probe']) {
    await fill(offer.getByRole('group', { name }), { Device: 'van 7' });
    await click(offer.getByRole('group', { name }), 'urn:owners:van');
  }
  await fill(offer.getByRole('group', { name: 'Origin' }), { 'Latitude (°)': site.number('52.5'), 'Longitude (°)': site.number('13.3') });
  await click(offer, 'Review the offer');
  await shows(offer, site.number('a load from 52.5° N 13.3° E to 52.52° N 13.405° E'));
  assert.doesNotMatch(await offer.locator('.summary-list').innerText(), /late|in the last/);
  await done(offer);
}

async function listsAndChangesGrants(site, fleet) {
  const { things } = site.world;
  const device = await things.resolve(site.owner.address, 'urn:owners:crate:1');
  const alarm = await site.addAlarm('urn:owners:crate:{{N}}');
  const [created] = await things.queryFilter(things.filters.TriggerCreated(null, fleet));
  const status = async () => (await things.triggerOf(created.args.triggerId)).status;
  const operations = async (thing) => (await things.grantOf(thing, alarm)).operations;

  // Adding an operation keeps the others, so the alarm goes on.
  const page = await view(site, `thing/${fleet}`);
  await fillGrant(page, alarm, { check: ['write:'], uncheck: ['read:', 'watch:'] });
  await sign(page, 'Sign the grant');
  await shows(page, 'may write, watch indefinitely');
  assert.equal(await status(), ACTIVE);

  await visit(page, `thing/${device}`);
  await shows(page, 'inherited');
  await button(page, 'Change').click();
  await page.getByLabel('invoke:').check();
  await button(page, 'Review').click();
  await sign(page, 'Sign the grant');
  await shows(page, 'may write, invoke, watch indefinitely');

  // Revoking on the fleet also ends the grant on the device.
  await visit(page, `thing/${fleet}`);
  await shows(page, 'one device');
  await page.getByRole('listitem').filter({ hasText: 'may write, watch' }).getByRole('button', { name: 'Revoke' }).click();
  await shows(page, 'It also loses its own grant on urn:owners:crate:1');
  await audit(page, 'grant');
  await sign(page, 'Revoke access');
  await shows(page, 'Access revoked');
  assert.deepEqual([await operations(fleet), await operations(device), await status()], [0n, 0n, SUSPENDED]);

  await fillGrant(page, alarm);
  await shows(page, 'resumes');
  await sign(page, 'Sign the grant');
  await shows(page, 'Access granted');
  await shows(page, 'despite its grant on the fleet');
  assert.equal(await status(), ACTIVE);

  // Each grant appears once, however often it has been changed, and however many are newer.
  const nonce = await site.owner.getNonce();
  const consumers = Array.from({ length: GRANTS }, (_, index) => toBeHex(0x1000 + (index % 25), 20));
  const sent = [];
  for (const [index, consumer] of consumers.entries()) sent.push(await things.grant(fleet, consumer, WATCH, NEVER, { nonce: nonce + index, gasLimit: 200_000 }));
  await sent.at(-1).wait();
  const rows = page.locator('.rows.grants li');
  await until('the newest grant', async () => (await rows.nth(1).innerText()).includes(consumers.at(-1).slice(-4)));
  assert.equal(await rows.count(), 1 + 20, 'the owner and one page');
  await page.getByRole('navigation', { name: 'Pages of grants' }).getByRole('button', { name: 'Older' }).click();
  await shows(page, 'may read, watch indefinitely');
  assert.equal(await rows.count(), 5 + 2, 'the other consumers, the alarm, and the device that excludes it');
  await done(page);

  const stranger = await site.viewAs(site.parties.customer.signer, `thing/${fleet}`);
  await shows(stranger, 'Only the owner');
  await shows(stranger, 'may watch indefinitely');
  assert.equal(await stranger.getByRole('button', { name: /^(Grant access|Change|Revoke|Remove|Replay)/ }).count(), 0);
  await done(stranger);
}

async function marksAnAlarmThatIsCutOff(site) {
  const thing = await site.add('thing', 'urn:owners:cooler', 'cooler');
  await site.addAlarm('urn:owners:cooler');
  const page = await view(site, `thing/${thing}`);
  await until('a firing', async () => site.publish('cooler', '{"temperature": 9}') ?? (await text(page)).includes('fired 1 time'));
  assert.doesNotMatch(await text(page), /needs attention/);

  await site.command('thing', 'add', 'urn:owners:cooler', '--mqtt', `${site.broker}/cooler`, '--mapping', 'position/owntracks', '--public', '--replace');
  await shows(page, 'needs attention');
  await shows(page, 'Matches nothing');
  await done(page);
}

async function managesPrivateDevice(site) {
  const stream = await site.add('thing', 'urn:owners:vault', 'vault/old', '--private');
  const page = await view(site, `thing/${stream}`, site.isFounded ? login(LOGINS.manager) : {});
  const first = await site.provider.getBlockNumber();
  await button(page, 'Replay kept messages').click();
  await sign(page, 'Sign the replay');
  await shows(page, 'The gateways now publish');
  await correctsAndRemoves(site, page, stream, 'vault/new');
  await done(page);

  for (let number = first; number <= (await site.provider.getBlockNumber()); number++) {
    const block = JSON.stringify(await site.call('eth_getBlockByNumber', `0x${number.toString(16)}`, true));
    assert.ok(!block.includes(Buffer.from('vault').toString('hex')), `block ${number} reveals the stream`);
  }
}

export async function testOwners(site) {
  let fleet;
  await site.step('drafts a mapping without false guesses', () => draftsWithoutFalseGuesses(site));
  await site.step('adds, corrects and removes a device', () => addsCorrectsAndRemoves(site));
  await site.step('publishes the messages from before an approval', async () => {
    fleet = await publishesMessagesFromBeforeAnApproval(site);
  });
  await site.step('offers a shipment with a tracker that it has added', () => offersANewTracker(site));
  await site.step('lists, changes and revokes all grants', () => listsAndChangesGrants(site, fleet));
  await site.step('marks an alarm that a new mapping has cut off', () => marksAnAlarmThatIsCutOff(site));
  await site.step('replays, corrects and removes a private device without revealing it', () => managesPrivateDevice(site));
}
