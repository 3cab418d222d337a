// Tests that the review catches offers that read like honest ones, and that settled periods give valid invoices.
// Usage: offers.mjs HTTP_URL WS_URL PYTHON
import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { HDNodeWallet, Interface, JsonRpcProvider, toUtf8Bytes } from 'ethers';
import { FRESHMART, NORDFROST } from './companies.mjs';
import { MNEMONIC, assert, endpoints, finish, step, until } from './report.mjs';
import { compile } from './solidity.mjs';
import { World, library } from './world.mjs';

const STEP_MS_MAX = 120_000;
const HOUR = 3_600;
const provider = new JsonRpcProvider(endpoints().http, undefined, { cacheTimeout: -1, pollingInterval: 50 });
const [seller, buyer, referee] = [6, 7, 8].map((index) => HDNodeWallet.fromPhrase(MNEMONIC, '', `m/44'/60'/0'/0/${index}`).connect(provider));
const [world, agreements] = [new World(seller), new Interface(compile(library, 'IAgreements.sol').abi)];
const now = Math.floor(Date.now() / 1000);
const call = (method, request) => provider.send(`pervade_${method}`, [request]);
const read = (path) => JSON.parse(readFileSync(new URL(`${path}.json`, library)));
const times = (count, make) => Array.from({ length: count }, (_, index) => make(index));
const test = (name, body) => step(name, body, STEP_MS_MAX);

/// Defines a bundled mapping, after any change to it.
async function define(name, change = () => {}) {
  const mapping = read(`models/${name}.mapping`);
  change(mapping);
  return (await world.defineDocuments(read(`models/${name.split('/')[0]}/model`), mapping)).mappingId;
}

async function device(name, mappingId, readings) {
  const thing = await world.device(`offers-${name}`, { state: { 'pervade:mapping': mappingId } });
  const age = ({ at }) => (at ? Date.now() - at * 1000 - 100 : 0);
  const messages = await Promise.all(readings.map((reading) => world.message(thing, reading, { mappingId, ageMs: age(reading) })));
  await (await world.things.publishBatch(messages, { gasLimit: 15_000_000 })).wait();
  return thing;
}

/// Returns a template's example between the two parties, for one period.
const example = (template, sources, changes = {}) => (
  { ...read(`terms/offers/${template}`), supplier: seller.address, customer: buyer.address, referee: referee.address, periods: 1, sources, ...changes }
);

const FOUND = new Set();

/// Overrides every finding, and sends the transactions. Returns the last receipt.
async function insist(signer, method, request) {
  const ask = (overrides) => call(method, { ...request, account: signer.address, overrides });
  // A review takes long, so the first one overrides what earlier ones have found.
  let { findings, transactions } = await ask([...FOUND]);
  findings.forEach(({ code }) => FOUND.add(code));
  if (transactions.length === 0) ({ findings, transactions } = await ask([...FOUND]));
  assert.notEqual(transactions.length, 0, JSON.stringify(findings));
  let receipt;
  for (const { to, data, value } of transactions) receipt = await (await signer.sendTransaction({ to, data, value })).wait();
  return receipt;
}

async function propose(signer, offer) {
  const { logs } = await insist(signer, 'draftAgreement', { offer });
  return Number(logs.map((log) => agreements.parseLog(log)).find((log) => log?.name === 'Offered').args.id);
}

/// Lets one party offer, and expects the other's review to object with exactly these codes.
async function expect(author, offer, codes) {
  const [agreement, account] = [await propose(author, offer), (author === seller ? buyer : seller).address];
  // All accounts of a development node belong to one member.
  const review = await call('reviewAgreement', { agreement, account, overrides: ['related-arbiter', 'related-referee'] });
  const open = review.findings.filter(({ severity, isOverridden }) => severity !== 'note' && !isOverridden);
  assert.deepEqual([...new Set(open.map(({ code }) => code))], codes, JSON.stringify(open));
  assert.deepEqual([review.isApproved, review.transactions.length > 0], [codes.length === 0, codes.length === 0]);
  return { ...review, agreement, recent: review.rehearsals[0].amounts?.due };
}

const [TRACKER, PLUG] = ['cold-chain/json-tracker', 'energy-meter/tasmota-energy'];
/// Readings every five minutes. The load is at 9 °C for an hour, and stays at its destination from the 110th minute.
const trip = (start, count = 25) => times(count, (index) => ({ ts: start + index * 300, temperature: index >= 6 && index < 18 ? 9 : 4, lat: (5_252_000 + index % 3) / 1e5, lon: (13_405 - 80 * Math.max(0, 22 - index)) / 1_000 }));
const shipment = (truck, source = {}, changes = {}) => example('cold-chain', ['geo', 'Temperature'].map((property) => ({ device: truck.id, property, ...source })), { start: '+2h', ...changes });
const charging = times(5, (index) => ({ at: now - HOUR + index * 800, ENERGY: { Total: index * 5 } }));
const supply = (meter, changes = {}) => example('metered', [{ device: meter.id }], { period: '24h', parameters: { registers: [{ counter: { maxPerHour: 43 }, prices: [{ value: 1 }] }] }, ...changes });
const truck = await device('truck', await define(TRACKER), trip(now - 2 * HOUR));
const meter = await device('meter', await define(PLUG), charging);

await test('a mapping that caps temperatures is shown in full, and needs an override', async () => {
  const honest = await expect(seller, shipment(truck), []);
  assert.deepEqual([honest.mappings[0].name, honest.recent], [TRACKER, '1950.00']);
  const capping = await define(TRACKER, ({ observations }) => { observations[0].table = [[-90, -90], [7.9, 7.9], [90, 7.9]]; });
  const capped = await expect(seller, shipment(await device('capped', capping, trip(now - 2 * HOUR))), ['unknown-mapping']);
  assert.ok(capped.mappings[0].document.includes('[90,7.9]') && capped.recent === '2000.00');
});

await test('a mapping that scales a meter is shown in full, and needs an override', async () => {
  assert.equal((await expect(seller, supply(meter), [])).recent, '20.00');
  const scaling = await define(PLUG, ({ observations }) => { observations[0].scale = 1.5; });
  const scaled = await expect(seller, supply(await device('scaled', scaling, charging)), ['unknown-mapping']);
  assert.ok(scaled.mappings[0].document.includes('"scale":1.5') && scaled.recent === '30.00');
});

await test('a copy of the mapping, or a property that the device never reports, cannot pass', async () => {
  // The customer withdraws each offer, because it would pay for the same truck.
  const offer = async (file, codes) => {
    const { agreement } = await expect(buyer, file, codes);
    const [{ to, data }] = (await call('prepareAgreementAction', { kind: 'decline', agreement, account: buyer.address })).transactions;
    await (await buyer.sendTransaction({ to, data })).wait();
  };
  await offer(shipment(truck), []);
  const reorder = (document) => Object.assign(document, { format: (delete document.format, 'Json') });
  await offer(shipment(truck, { mapping: await define(TRACKER, reorder) }), ['silent-source']);
  const positions = trip(now - HOUR, 5).map(({ temperature, ...rest }) => rest);
  await offer(shipment(await device('no-probe', await define(TRACKER), positions)), ['silent-source']);
});

await test('durations are exact, and one that turns each step into a gap needs an override', async () => {
  const slow = await device('slow', await define(TRACKER), trip(now - 2 * HOUR).filter((_, index) => index % 2 === 0));
  for (const [maxStepSeconds, shown, codes] of [[900, '15m', []], [576, '9m 36s', ['false-assumption']]]) {
    const file = shipment(slow);
    file.parameters.probe = { maxStepSeconds };
    const facts = (await expect(seller, file, codes)).sections.flatMap((section) => section.facts);
    assert.equal(facts.find(({ label }) => label.includes('between readings')).value, shown);
  }
});

await test('one signed record is not paid in two agreements, even under another name', async () => {
  await insist(buyer, 'reviewAgreement', { agreement: (await expect(seller, supply(meter, { title: 'First' }), [])).agreement });
  await expect(seller, supply(meter, { title: 'Second' }), ['already-paid']);
  await expect(seller, supply(meter, { start: '+25h' }), []);
  const twin = { id: 'urn:example:offers-twin' };
  const description = (await call('getThing', meter.thing)).description.replace(meter.id, twin.id);
  const possession = await world.sign(meter.signer, 'Register', { id: twin.id, owner: seller.address });
  await (await world.things.register(twin.id, 0, meter.signer.signingKey.compressedPublicKey, toUtf8Bytes(description), possession)).wait();
  await expect(seller, supply(twin), ['already-paid']);
});

const HOSTILE = '=1+1 <b>#ZZ9#</b> ]]> & \u0000';
const DOMESTIC = { vatPercent: '19', buyerReference: HOSTILE, seller: { ...NORDFROST, name: 'Müller & Söhne' }, buyer: { ...FRESHMART, name: HOSTILE } };
const BELGIAN = { name: HOSTILE, street: 'Rue 2', postalCode: '1000', city: 'Bruxelles', country: 'BE', vatId: 'BE0123456749', iban: 'BE68539007547034', peppolId: '0208:0123456749' };
const REVERSE_CHARGE = { ...DOMESTIC, vatPercent: undefined, reverseCharge: true, buyer: BELGIAN };
const OPPOSITE = { Invoice: 'CreditNote', CreditNote: 'Invoice' };
const documents = [];

await test('an offer with incomplete invoice details is refused, and one without any gets a note', async () => {
  const draft = (invoice, more) => call('draftAgreement', { offer: supply(meter, { invoice, ...more }), account: seller.address });
  for (const [invoice, refusal] of [
    [{ ...DOMESTIC, seller: { ...NORDFROST, iban: 'DE02120300000000202015' } }, /invoice\.seller\.iban: DE02120300000000202015 is no valid IBAN/],
    [{ ...DOMESTIC, buyer: undefined }, /invoice\.buyer: give the name/],
    [{ ...DOMESTIC, format: 'peppol', buyer: { ...FRESHMART, peppolId: undefined } }, /invoice\.buyer\.peppolId: give/],
    [{ ...DOMESTIC, vatPercent: '0', buyer: BELGIAN }, /invoice\.vatPercent: .* choose reverse charge/],
    [{ ...DOMESTIC, payees: { [referee.address]: NORDFROST } }, /invoice\.payees\.0x\w+: list only the payees of items/],
  ]) await assert.rejects(draft(invoice), refusal);
  const notes = async (...given) => (await draft(...given)).findings.filter(({ code }) => code === 'no-invoice').map(({ severity }) => severity);
  assert.deepEqual([await notes(DOMESTIC), await notes(), await notes(DOMESTIC, { items: [{ payee: referee.address }] })], [[], ['note'], ['note']]);
});

/// Makes an agreement for a past period, and returns its number with a function that waits for its settlement.
/// Unless `isBilledAtOnce`, the customer states nothing until that function is called.
async function agree(file, start, isBilledAtOnce = true) {
  const agreement = await propose(seller, { ...file, referee: undefined, start: new Date(start * 1000).toISOString(), title: HOSTILE, orderReference: HOSTILE });
  await assert.rejects(call('getInvoice', { agreement }), /only a settled period/);
  // A review names the node's agent for an account that has none, so the customer names another key instead.
  const setAgent = async (agent) => {
    const [{ to, data }] = (await call('prepareAgreementAction', { kind: 'setAgent', account: buyer.address, agent })).transactions;
    await (await buyer.sendTransaction({ to, data })).wait();
  };
  if (!isBilledAtOnce) await setAgent(referee.address);
  await insist(buyer, 'reviewAgreement', { agreement });
  const settled = async () => {
    if (!isBilledAtOnce) await setAgent();
    return until('the settlement', async () => (await call('getAgreement', { agreement })).periods.find(({ stage }) => stage === 'settled'), STEP_MS_MAX);
  };
  return { agreement, settled };
}

/// Fetches a document, and adds it to those that the rules are applied to.
async function record(request, format, [kind, net, gross]) {
  const files = await call('getInvoice', request);
  assert.deepEqual([files.net, files.gross], [net, gross], files.number);
  documents.push({ ubl: files.ubl, expected: { format, violated: [], net, gross, kind } });
  return files;
}

/// Settles an offer, and expects its trial, its settlement and its invoice to have the same amount.
async function settle(file, start, due, totals) {
  const offer = { invoice: DOMESTIC, ...file };
  assert.equal((await call('tryTerms', { offer: { ...offer, start: new Date(start * 1000).toISOString() } }))[0].amounts.due, due);
  const { agreement, settled } = await agree(offer, start);
  assert.equal((await settled()).due, due);
  return { agreement, ...(await record({ agreement }, offer.invoice.format ?? 'en16931', totals)) };
}

async function amend(agreement, amendment) {
  await insist(seller, 'draftAmendment', { agreement, amendment });
  await insist(buyer, 'reviewAgreement', { agreement });
}

/// Corrects a settled period by a euro, which gives a document of the opposite type. `euro` is a euro with VAT.
async function correct(agreement, format, kind, euro) {
  await amend(agreement, { corrects: 0, amount: kind === 'Invoice' ? '-1.00' : '1.00', reason: HOSTILE.replace('\u0000', '') });
  await record({ agreement, version: 1 }, format, [OPPOSITE[kind], '1.00', euro]);
}

/// Corrects the order number of a corrected period. That cancels and replaces both an invoice and a credit note.
async function reissue(agreement, format, [kind, net, gross], euro) {
  await amend(agreement, { corrects: 0, orderReference: 'PO-4711' });
  const { bills } = await call('getBills', { agreement, sort: 'start' });
  for (const [index, [type, ...totals]] of [[kind, net, gross], [OPPOSITE[kind], '1.00', euro]].entries()) {
    await record({ agreement, number: bills[index].earlierNumbers[1] }, format, [OPPOSITE[type], ...totals]);
    await record({ agreement, number: bills[index].invoiceNumber }, format, [type, ...totals]);
  }
}

/// Settles and corrects an offer as XRechnung and for Peppol, each at home with 19% and abroad with reverse charge.
async function settleInEachFormat(file, start, due, [kind, net, gross]) {
  for (const format of ['xrechnung', 'peppol']) {
    for (const [invoice, total, euro] of [[DOMESTIC, gross, '1.19'], [REVERSE_CHARGE, net, '1.00']]) {
      const { agreement } = await settle({ ...file, invoice: { ...invoice, format } }, start, due, [kind, net, total]);
      await correct(agreement, format, kind, euro);
      if (file.terms === 'availability') await reissue(agreement, format, [kind, net, total], euro);
    }
  }
}

await test('a shipment and a service have invoices for their settled amounts', async () => {
  const start = now - 3 * HOUR;
  const done = await device('done', await define(TRACKER), trip(start, 30));
  await settleInEachFormat(shipment(done, {}, { period: '2h' }), start, '1950.00', ['Invoice', '1950.00', '2320.50']);
  const [model, time] = [read('models/machine-state/model'), { path: '$.ts', format: 'unix-s' }];
  const { mappingId } = await world.defineDocuments(model, { model: model.iri, format: 'Json', time, observations: [{ property: model.properties[0].iri, value: '$.state' }] });
  const press = await device('press', mappingId, times(35, (index) => ({ ts: start + index * 60, state: index === 9 ? 'fault' : 'on' })));
  const service = example('availability', [{ device: press.id }], { period: '30m' });
  await settleInEachFormat(service, start, '4500.00', ['Invoice', '4500.00', '5355.00']);
  const { agreement } = await settle({ ...service, invoice: { ...DOMESTIC, includesVat: true } }, start, '4500.00', ['Invoice', '3781.51', '4500.00']);
  await assert.rejects(call('getInvoice', { agreement, vatPercent: '7' }), /unknown field `vatPercent`/);
});

await test('the day with 25 hours has an invoice, and a credit note at negative prices', async () => {
  const october = new Date(Date.UTC(new Date().getUTCFullYear() - (new Date().getUTCMonth() < 11 ? 1 : 0), 9, 31));
  const sunday = new Date(october - october.getUTCDay() * 86_400_000);
  const [start, date] = [sunday / 1000 - 2 * HOUR, sunday.toISOString().slice(0, 10)];
  const dated = await define(PLUG, (mapping) => { mapping.time = { path: '$.ts', format: 'unix-s' }; });
  const house = await device('house', dated, times(30, (index) => ({ ts: start + index * HOUR, ENERGY: { Total: index * 2 } })));
  const market = await device('market', await define('energy-price/json-price'), times(30, (index) => ({ ts: start + index * HOUR, price: index < 20 ? -80 : 40 })));
  const day = (register, more = {}) => supply(house, { period: '1 day', parameters: { standingCharge: '0.30', registers: [{ counter: { maxPerHour: 43, maxStepSeconds: '90m' }, ...register }], ...more } });

  // 4 kWh cost 1.00 each in the repeated hour, and 46 kWh cost 0.10.
  const night = day({ prices: [{ from: '02:00', value: '1' }, { from: '03:00', value: '0.10' }] });
  const { ubl } = await settle(night, start, '8.90', ['Invoice', '8.90', '10.59']);
  assert.match(ubl, new RegExp(`StartDate>${date}<[^]*EndDate>${date}<[^]*unitCode="KWH">50<`));
  await settle({ ...night, currency: 'ether', invoice: { ...DOMESTIC, format: 'xrechnung', currency: 'CHF', vatPercent: '0' } }, start, '8.90', ['Invoice', '8.90', '8.90']);
  // The price doubles after the first 10 of the 25 hours, so 20 kWh cost 0.10 and 30 kWh cost 0.20. The amendment also has a fee.
  for (const format of ['xrechnung', 'peppol']) {
    const flat = day({ prices: [{ value: '0.10' }] }, { standingCharge: '0' });
    const cut = await agree({ ...flat, invoice: { ...DOMESTIC, format } }, start, false);
    await amend(cut.agreement, { from: new Date((start + 10 * HOUR) * 1000).toISOString(), parameters: { registers: [{ prices: [{ value: '0.20' }] }] }, amount: '5.00' });
    await cut.settled();
    assert.match((await record({ agreement: cut.agreement }, format, ['Invoice', '8.00', '9.52'])).ubl, /KWH">20<[^]*InvoicePeriod[^]*KWH">30<[^]*InvoicePeriod/);
    await record({ agreement: cut.agreement, version: 1 }, format, ['Invoice', '5.00', '5.95']);
  }
  // 40 kWh cost -0.07 each, and 10 kWh cost 0.05.
  const spot = day({ prices: [{ value: '0.01' }], spotFactor: 1 }, { spotSeconds: '1h' });
  await settleInEachFormat({ ...spot, sources: [{ device: house.id }, { device: market.id }] }, start, '-2.00', ['CreditNote', '2.00', '2.38']);

  // The offer has the details of the first of two other payees.
  const items = [referee.address, `0x${'11'.repeat(20)}`].map((payee) => ({ device: house.id, payee }));
  const payees = { [referee.address.toLowerCase()]: { ...NORDFROST, name: 'Solar Roof' } };
  const { agreement, settled } = await agree({ ...night, items, invoice: { ...DOMESTIC, payees } }, start);
  await settled();
  assert.deepEqual((await call('getAgreement', { agreement })).invoicingPayees, [0]);
  assert.match((await call('getInvoice', { agreement })).html, /Seller<.*Solar Roof/);
  await assert.rejects(call('getInvoice', { agreement, payee: 1 }), /invoice\.payees\.0x1{40}: give the name/);
});

await test("the invoices pass the rules of CEN, XRechnung and Peppol, another library reads their totals, and invalid ones fail", async () => {
  const damaged = (format, pattern, replacement) => documents.find(({ expected }) => expected.format === format).ubl.replace(pattern, replacement);
  const invalid = [
    damaged('en16931', /(PriceAmount[^>]*>)/, '$1-'),
    damaged('xrechnung', /<cbc:BuyerReference>.*/, ''),
    damaged('peppol', '7300010000001', '7300010000002'),
  ];
  const input = JSON.stringify([...invalid, ...documents.map(({ ubl }) => ubl)]);
  const results = JSON.parse(execFileSync(process.argv[4], [new URL('invoices.py', import.meta.url).pathname], { input, stdio: 'pipe' }));
  assert.deepEqual(results.splice(0, invalid.length).map(({ violated }) => violated), [['BR-27', 'quantity times price'], ['BR-DE-15'], ['PEPPOL-COMMON-R040']]);
  assert.deepEqual(results, documents.map(({ expected }) => expected));
});

finish();
