// Tests a shipment whose logger has a gap and a wrong reading: the corrections of its readings, and its held amount.
import { readFileSync } from 'node:fs';
import { ZeroHash, id } from 'ethers';
import { click, minutesAgo, shows, trip } from '../agreement.mjs';
import { TEMPERATURE } from '../carriers.mjs';
import { SIZES, audit, done, text } from '../pages.mjs';
import { assert, until } from '../report.mjs';
import { library } from '../world.mjs';
import { Deal } from './deal.mjs';
import { mined, visit } from './site.mjs';

const REASON = '=1+1 Sonde 12d <b>1.500</b> ausgesteckt';
/// The steps of the trip, of five minutes each, in which the probe reports 45 °C and 20 °C.
const [UNPLUGGED, MISREAD] = [25, 28];
const DEGREES = { [UNPLUGGED]: 45, [MISREAD]: 20 };

const read = (path) => JSON.parse(readFileSync(new URL(path, library)));
const row = (page, number) => page.locator('.corrections > li', { hasText: `Correction ${number}` });
const says = (scope, pattern) => until(String(pattern), async () => pattern.test((await scope.allInnerTexts()).join().replaceAll('\u00a0', ' ')));

/// Makes an agreement on a trip that is over. The logger has lost 11 of its 36 readings, in which the load could have frozen.
async function ship(site) {
  const { world } = site;
  const start = minutesAgo(180);
  const { mappingId } = await world.define('models/cold-chain/model.json', 'models/cold-chain/json-tracker.mapping.json');
  const truck = await world.device('reefer', { state: { 'pervade:mapping': mappingId } });
  const readings = trip(start, (step) => DEGREES[step]).filter((_, index) => index <= 8 || index >= 20);
  const messages = await Promise.all(readings.map((reading) => world.message(truck, reading, { mappingId })));
  await mined(world.things.publishBatch(messages, { gasLimit: 15_000_000 }));

  const deal = new Deal(site);
  const { referee, arbiter, ...example } = read('terms/offers/cold-chain.json');
  const parties = { supplier: deal.supplier.signer.address, customer: deal.customer.signer.address };
  const sources = ['geo', 'Temperature'].map((property) => ({ device: truck.id, property }));
  const times = { start: new Date(start * 1_000).toISOString(), period: '160m', waitingTime: '1s', responseTime: '5m', timeZone: 'UTC' };
  await deal.sign(deal.supplier, 'draftAgreement', { offer: { ...example, ...parties, ...times, sources } });
  deal.id = 1;
  await deal.accept();

  /// Returns the range of Unix milliseconds that has only the readings of one step.
  const around = (step) => [-60, 60].map((seconds) => (start + step * 300 + seconds) * 1_000);
  return { deal, truck, around };
}

async function invalidate(site, { deal, truck, around }) {
  const { things } = site.world;
  const page = await site.view(`thing/${truck.thing}`, SIZES.phone);
  await shows(page, `25 readings, ${site.number(3.5)} °C to 45 °C.`);
  assert.doesNotMatch(await text(page), /Correction/);

  const { hash } = await mined(things.invalidateReadings(truck.thing, ZeroHash, id(TEMPERATURE), ...around(UNPLUGGED), REASON));
  await shows(page, `24 readings, ${site.number(3.5)} °C to 20 °C.`);
  await shows(page, 'as invalid. The chart leaves them out.');
  await says(row(page, 1), /applied[\s\S]*marked the temperature readings from/);
  assert.equal(await row(page, 1).locator('q').innerText(), REASON);
  await click(row(page, 1), 'Show the original readings');
  const original = row(page, 1).locator('.observation');
  await says(original, /^temperature 45 °C$/);
  await audit(page, 'corrections');
  assert.ok((await original.boundingBox()).width > 120, 'the mark squeezes the value');

  await visit(page, `history/${truck.thing}`);
  await says(row(page, 1), /applied/);
  await visit(page, `transaction/${hash}`);
  for (const expected of ['Marks readings of reefer as invalid', 'made correction 1 of the readings of reefer']) await shows(page, expected);
  await done(page);

  // The agreement's page has the times of its own zone, whatever the browser's.
  const bill = await deal.visit(deal.supplier, `agreement/${deal.id}`, { timezoneId: 'Asia/Kolkata' });
  const end = new Date(around(UNPLUGGED)[1]).toLocaleTimeString(site.browserOptions.locale, { timeZone: 'UTC' });
  await shows(bill, `${end} as invalid. The bill uses the originals`);
  assert.equal(await bill.getByText('The bill uses the originals').count(), 1, 'the positions are valid');
  await done(bill);
}

async function accept(site, { deal: { customer }, truck }) {
  const page = await site.view(`thing/${truck.thing}`, { url: customer.url });
  await says(row(page, 1), /not accepted yet[\s\S]*pervade readings accept 1/);
  await shows(page, '°C to 45 °C.');
  await shows(page, 'The chart shows the originals');
  await mined(site.world.things.connect(customer.signer).acceptCorrection(1));
  await says(row(page, 1), /applied/);
  await shows(page, '°C to 20 °C.');
  await done(page);
}

async function decodeAndWithdraw(site, { truck, around }) {
  const { world } = site;
  const mapping = read('models/cold-chain/json-tracker.mapping.json');
  mapping.observations.find(({ property }) => property === TEMPERATURE).scale = 0.5;
  const { mappingId } = await world.defineDocuments(read('models/cold-chain/model.json'), mapping);
  const page = await site.view(`thing/${truck.thing}`);
  await mined(world.things.decodeAgain(truck.thing, ZeroHash, mappingId, ...around(MISREAD), 'The scale was wrong'));
  await says(row(page, 2), /had all readings from .* decoded again/);
  await shows(page, `24 readings, ${site.number(3.5)} °C to 10 °C.`);
  await shows(page, 'The chart shows the new values.');
  await click(row(page, 2), 'Show the original readings');
  await says(row(page, 2), /temperature 20 °C/);

  await mined(world.things.withdrawCorrection(1));
  await says(row(page, 1), /withdrawn/);
  await shows(page, `25 readings, ${site.number(3.5)} °C to 45 °C.`);
  await page.getByText('The chart leaves them out.').waitFor({ state: 'detached' });
  await done(page);
}

async function divide(site, { deal }) {
  const supplier = await deal.visit(deal.supplier, `agreement/${deal.id}`);
  await shows(supplier, `Divide ${deal.euros('2,000.00')}`);
  const share = supplier.getByLabel(/^Share for/);
  // With the other language's mark, this could be read as 65%.
  await share.fill(site.number('6,5'));
  await supplier.locator('[aria-invalid=true]').waitFor();
  assert.doesNotMatch(await text(supplier), /Propose 6/);
  await share.fill(site.number('6.5'));
  await shows(supplier, `, which is ${deal.euros('130.00')}`);
  await click(supplier, /^Propose 6/);
  await shows(supplier, 'Signed.');

  const customer = await deal.visit(deal.customer, `agreement/${deal.id}`, SIZES.phone);
  await shows(customer, `, which is ${deal.euros('130.00')}`);
  await audit(customer, 'share');
  await click(customer, 'Agree and settle');
  await shows(supplier, `Final amount\n${deal.euros('130.00')}`);
  assert.doesNotMatch(await text(supplier), /waits for|Divide|to divide/);
  await Promise.all([supplier, customer].map(done));
}

export async function testShipment(site) {
  const shipment = await ship(site);
  await site.step('a chart, a history and a bill say which readings are invalid, and the originals stay', () => invalidate(site, shipment));
  if (site.isFounded) await site.step("the other party's node shows the originals until it accepts the correction", () => accept(site, shipment));
  await site.step('a correction decodes readings again, and a withdrawn one has no effect', () => decodeAndWithdraw(site, shipment));
  await site.step("a share is read in the browser's notation, and nothing waits after the settlement", () => divide(site, shipment));
}
