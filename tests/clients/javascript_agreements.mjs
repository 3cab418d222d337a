// Tests the life cycle of an agreement with the JavaScript SDK, against a development node.
import { readFileSync } from 'node:fs';
import { createWalletClient, http } from 'viem';
import { mnemonicToAccount } from 'viem/accounts';
import { Device, ReviewError, pervadeActions, secp256k1Key } from 'pervade-client';
import { FRESHMART, NORDFROST } from './companies.mjs';
import { MNEMONIC, assert, endpoints, finish, step, until } from './report.mjs';

const MS_MAX = 120_000;
const [supplier, customer] = [4, 5].map((addressIndex) => (
  createWalletClient({ account: mnemonicToAccount(MNEMONIC, { addressIndex }), transport: http(endpoints().http), pollingInterval: 50 }).extend(pervadeActions)
));
const read = (path) => readFileSync(new URL(path, import.meta.url), 'utf8');

await step('takes an agreement from the offer to a recorded payment and a correction', async () => {
  const [model, program] = ['model', 'owntracks.mapping'].map((name) => read(`../../contracts/models/position/${name}.json`));
  const [mapping, domain] = [await supplier.defineMapping({ model, mapping: program }), await supplier.getSigningDomain()];
  const devices = ['container', 'ramp'].map((name) => new Device({ owner: supplier.account.address, id: `urn:example:${name}:${Date.now()}`, key: secp256k1Key(), domain }));
  const description = { '@context': 'https://www.w3.org/2022/wot/td/v1.1', title: 'Tracker', securityDefinitions: { none: { scheme: 'nosec' } }, security: 'none' };
  for (const device of devices) await supplier.registerThing({ device, description });
  const offer = {
    terms: { ...JSON.parse(read('../contracts/HandoverTerms.json')), units: { price: 'money' } },
    supplier: supplier.account.address, customer: customer.account.address, currency: 'EUR', highest: '300', start: '-10m', period: '24h',
    sources: devices.map(({ id }) => ({ device: id, property: 'geo', mapping })),
    parameters: { price: '300.00', radiusMeters: '50', apartSeconds: '1m', maxStepSeconds: '30m' },
    invoice: { vatPercent: '19', seller: NORDFROST, buyer: FRESHMART },
  };

  const refusal = await supplier.offerAgreement(await supplier.draftAgreement({ offer })).catch((error) => error);
  assert.ok(refusal instanceof ReviewError);
  assert.match(refusal.message, /add 'unknown-terms' to overrides/);
  const overrides = refusal.findings.map(({ code }) => code);
  const agreement = await supplier.offerAgreement(await supplier.draftAgreement({ offer, overrides }));
  const { agreements: [waiting] } = await customer.getAgreements({ account: customer.account.address, waiting: true });
  assert.deepEqual([waiting.id, waiting.waitsFor], [agreement, ['accept']]);
  const review = await customer.reviewAgreement({ agreement });
  await assert.rejects(customer.acceptAgreement(review), ReviewError);
  await customer.acceptAgreement(await customer.reviewAgreement({ agreement, overrides: review.findings.map(({ code }) => code) }));

  const here = { _type: 'location', lat: 52.52, lon: 13.405, tst: Math.floor(Date.now() / 1000) - 60 };
  for (const device of devices) await supplier.publishMessage(await device.sign(here, { mapping }));
  const period = async () => (await customer.getAgreement({ agreement })).periods[0];
  await until('the settlement', async () => (await period()).stage === 'settled', MS_MAX / 2);
  assert.equal((await customer.getAgreementBill({ agreement })).amounts.due, '300.00');
  assert.equal((await supplier.getInvoice({ agreement })).gross, '357.00');
  assert.equal((await period()).isPaid, false);
  await supplier.actOnAgreement({ kind: 'recordPayment', agreement, period: 0, reference: 'SEPA 42' });
  assert.equal((await period()).isPaid, true);

  const amendment = { corrects: 0, amount: '-100.00', reason: 'A dent' };
  const [awaited] = await supplier.proposeAmendment(await supplier.draftAmendment({ agreement, amendment, overrides }));
  assert.equal(awaited.address.toLowerCase(), customer.account.address.toLowerCase());
  assert.deepEqual(await customer.acceptAgreement(await customer.reviewAgreement({ agreement, overrides })), []);
  const credit = await customer.getInvoice({ agreement, version: 1 });
  assert.deepEqual([credit.isCreditNote, credit.gross], [true, '119.00']);
}, MS_MAX);

finish();
