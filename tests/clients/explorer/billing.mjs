// Tests that the pages of agreements say exactly what is to pay. One agreement goes through all steps.
import { ZeroAddress } from 'ethers';
import { click, download, fill, localTime, shows, sign } from '../agreement.mjs';
import { SIZES, audit, done, settled, text } from '../pages.mjs';
import { assert, until } from '../report.mjs';
import { Deal, change, prices } from './deal.mjs';
import { visit } from './site.mjs';

const HOUR = 3_600;
const TITLE = 'Power for the cold store';
const ORDER = 'PO-4711';
const company = (name) => ({ 'Legal name': name, Street: 'Kai 1', 'Postal code': '20457', City: 'Hamburg' });

const lacks = async (page, pattern) => assert.doesNotMatch(await text(page), pattern);

/// Makes the wallet lose its next two offers: the first on its way to the node, and of the second the answer.
const loseOffers = (page) =>
  page.evaluate(() => {
    const { request } = globalThis.ethereum;
    let offers = 0;
    globalThis.ethereum.request = async (call) => {
      const isOffer = call.method === 'eth_sendTransaction' && call.params[0].to?.endsWith('7105') && call.params[0].data.length > 2_000;
      if (!isOffer || ++offers > 2) return request(call);
      if (offers === 2) await request(call);
      throw new Error('The wallet has lost its connection.');
    };
  });

// The later steps show that the agent works, because it states the supplier's bills.
async function nameAgent(deal, colleague) {
  const act = (request) => deal.sign(deal.supplier, 'prepareAgreementAction', request);
  const mandate = (canSign) => act({ kind: 'setMandate', mandate: { colleague, canSign, canInvoice: false } });
  const removeAgent = () => act({ kind: 'setAgent', agent: ZeroAddress });
  // The right to sign names the agent too, so only a company that has removed it since needs the notice.
  await removeAgent();
  await mandate(true);
  assert.equal((await deal.call('getMandates', { account: colleague })).needsAgent, false);
  await removeAgent();
  const page = await deal.visit(deal.supplier, 'colleagues');
  await shows(page, 'so its colleagues cannot sign');
  await click(page, 'Let this node state our bills');
  await page.getByText('so its colleagues cannot sign').waitFor({ state: 'detached' });
  await done(page);
  await mandate(false);
}

async function offer(deal) {
  const page = await deal.fillOffer({ Title: TITLE, 'Order number': ORDER }, { Seller: company('North GmbH'), Buyer: company('East AG') });
  await page.reload();
  assert.equal(await page.getByLabel('Title').inputValue(), TITLE);
  await loseOffers(page);
  await click(page, 'Review the offer');
  await page.getByRole('button', { name: 'Sign and send' }).waitFor();
  // Only a development chain lets a party publish names and addresses without a choice.
  assert.equal(await page.locator('[name=public-details]').count(), deal.site.isFounded ? 1 : 0);
  for (const risk of await page.getByRole('checkbox').all()) await risk.check();
  await click(page, 'Sign and send');
  await shows(page, 'The offer is not confirmed yet');
  await audit(page, 'unconfirmed');
  await click(page, 'Send the same offer again');
  await shows(page, 'What happens next');
  const { agreements } = await deal.call('getAgreements', { search: ORDER });
  assert.equal(agreements.length, 1);
  deal.id = agreements[0].id;
  await done(page);
  await deal.accept();
}

// Three decimal places look like a group of thousands in the other language.
async function reviewPrices(deal) {
  const { site } = deal;
  const page = await deal.visit(deal.supplier, 'offer');
  await click(page, /^Meter/);
  await page.getByLabel('Customer', { exact: true }).selectOption(deal.customer.signer.address.toLowerCase());
  await fill(page, { Device: deal.meter.id });
  await prices(page).first().fill(site.number('1.2150'));
  await prices(page).last().fill(site.number('1.3450'));
  await click(page, 'Review the offer');
  await shows(page, site.number('1.215 to 1.345'));
  await done(page);
}

// Each of the two periods costs 1,300.00, or 1,547.00 with VAT.
async function setOff(deal) {
  const page = await deal.visit(deal.supplier, `agreement/${deal.id}`);
  await shows(page, `Decided so far\n${deal.euros('2,600.00')}\nWithout VAT`);
  await shows(page, `To pay\n${deal.euros('3,094.00')}\nWith VAT`);

  // A credit of ten times the bill is a risk. A negative difference is a credit too.
  await change(page, 'Correct a bill');
  await fill(page, { 'Difference (EUR)': '13000' });
  await shows(page, 'Without VAT, like the prices.');
  await click(page, 'Review the change');
  await page.locator('[name=large-correction]').waitFor();
  await click(page, 'Back to the form');
  await fill(page, { 'Difference (EUR)': deal.site.number('-12.50') });
  await click(page, 'Review the change');
  await shows(page, `${deal.euros('1,287.50')} instead of ${deal.euros('1,300.00')}`);
  await sign(page, 'Sign and propose');
  await deal.accept();
  await deal.amend({ corrects: 0, amount: '-1300' });

  // The first invoice is fully credited. The second has a credit of 14.88 with VAT.
  await shows(page, `To pay\n${deal.euros('1,532.12')}`);
  // Both periods can lie in one day.
  const subjects = await page.locator('.ledger tbody th').allInnerTexts();
  assert.deepEqual(subjects.map((subject) => subject.match(/period (\d)/)?.[1]).sort(), ['1', '1', '2', '2']);
  await page.locator('summary', { hasText: /^Record the payment of invoice .*-2-1$/ }).click();
  await shows(page, `That leaves ${deal.euros('1,532.12')} to pay.`);
  await audit(page, `set-off-${deal.site.browserOptions.locale}`);

  const bills = await deal.visit(deal.supplier, 'bills', SIZES.phone);
  await bills.getByLabel('Search bills').fill(ORDER);
  await bills.getByLabel('Payment', { exact: true }).selectOption('Unpaid');
  await shows(bills, '2 bills');
  await bills.reload();
  await shows(bills, '2 bills');
  await shows(bills, `${deal.euros('1,532.12')} to pay with VAT`);
  await audit(bills, `set-off-bills-${deal.site.browserOptions.locale}`);
  const csv = (await download(bills, 'Download CSV')).contents;
  assert.match(csv, /gross.set_off.payable[\s\S]*1547.00"?."?14.88"?."?1532.12/);

  await click(page, 'The rest has arrived');
  await shows(bills, 'No matching bills');
  await done(bills);
  await page.getByText('To pay', { exact: true }).waitFor({ state: 'detached' });
  await page.getByText('Record the').filter({ visible: true }).first().waitFor({ state: 'detached' });
  await done(page);
}

async function changeTerms(deal) {
  const rise = deal.start + 4 * HOUR;
  await deal.amend({ from: new Date(rise * 1_000).toISOString(), parameters: { registers: [{ prices: [{ from: '06:00', value: '150' }] }] } });
  const page = await deal.visit(deal.supplier, `agreement/${deal.id}`);
  const changes = () => page.locator('table.changes tbody').innerText();

  // The form shows the price of its time, and leaves a price alone that the user has not touched.
  await change(page, 'Change the price');
  assert.equal(await prices(page).inputValue(), '100');
  await fill(page, { 'Applies from': localTime(rise + HOUR), 'Standing charge per period (EUR)': '120' });
  assert.equal(await prices(page).inputValue(), '150');
  await audit(page, `later-price-${deal.site.browserOptions.locale}`);
  await click(page, 'Review the change');
  assert.match(await changes(), /Standing charge/);
  assert.doesNotMatch(await changes(), /Price per unit/);
  await sign(page, 'Sign and propose');

  // A proposal on something else would discard that one.
  await change(page, 'Correct a bill');
  await shows(page, 'a new one replaces your earlier one');
  await fill(page, { 'Difference (EUR)': '1' });
  await click(page, 'Review the change');
  await page.locator('.summary-list').getByText('replaces your pending amendment').waitFor();
  await page.locator('[name=undone-change]').waitFor();
  await click(page, 'Back to the form');
  await click(page, 'Start over');

  await click(page, 'Withdraw a change that is signed for later');
  await click(page, 'Review the change');
  assert.match(await changes(), /Price per unit[\s\S]*150[\s\S]*100/);
  await sign(page, 'Sign and propose');
  await deal.accept();

  await deal.amend({ amount: '500' });
  await shows(page, `To pay\n${deal.euros('595.00')}`);
  await change(page, 'Correct a fee');
  await fill(page, { 'Difference (EUR)': '450' });
  await click(page, 'Review the change');
  await sign(page, 'Sign and propose');
  await deal.accept();
  await shows(page, `To pay\n${deal.euros('59.50')}`);

  // A meter's value in kWh for one in Wh is a risk, and an error names the field as the form does.
  await change(page, 'Replace a device');
  await fill(page, { Device: deal.meter.id, 'First value of the new meter (Wh)': '131000' });
  await click(page, 'Review the change');
  await page.getByRole('alert').filter({ hasText: 'Last value of the old meter' }).waitFor();
  await lacks(page, /replace\[|lastValue/);
  await click(page, 'Back to the form');
  await fill(page, { 'Last value of the old meter (Wh)': '131' });
  await click(page, 'Review the change');
  await page.locator('[name=false-assumption]').waitFor();
  await done(page);
}

async function object(deal) {
  await deal.amend({ referee: deal.referee.signer.address });
  await deal.sign(deal.referee, 'reviewAgreement', {});
  await deal.sign(deal.supplier, 'draftAmendment', { amendment: { corrects: 1, amount: '20' } });
  const page = await deal.visit(deal.customer, 'agreements', SIZES.phone);
  await shows(page, 'Review the proposed change');
  await page.getByRole('link', { name: TITLE }).first().click();
  await settled(page);
  await page.getByRole('link', { name: 'Review the change' }).click();
  await settled(page);
  await page.locator('summary', { hasText: /Decline|Object/ }).click();
  await click(page, 'Confirm');
  await page.getByRole('link', { name: TITLE }).click();
  await shows(page, 'The other party has declined it.');
  await lacks(page, /waits for|Review the change/);
  await done(page);

  const referee = await deal.visit(deal.referee, `agreement/${deal.id}`);
  await referee.getByRole('link', { name: /the change$/ }).click();
  await referee.locator('.summary-list').getByText('you sign in place of the customer').waitFor();
  await done(referee);
}

// Only a development node can skip the 30 days until the rest of the fee is overdue.
async function fallDue(deal) {
  await deal.site.call('evm_increaseTime', 32 * 24 * HOUR);
  await deal.site.call('evm_mine');
  // The agents now bill the remaining periods, except the last, which waits for the silent meter. None of those is due yet.
  const isBilled = async () => (await deal.call('getAgreement', { agreement: deal.id })).periods.slice(0, -1).every(({ stage }) => stage === 'settled');
  await until('the remaining bills', isBilled);
  await deal.amend({ corrects: 0, amount: '100' });
  const page = await deal.visit(deal.supplier, `agreement/${deal.id}`, SIZES.phone);
  await shows(page, `Of that overdue\n${deal.euros('59.50')}`);
  await audit(page, 'overdue');
  await visit(page, 'agreements');
  await shows(page, `of which ${deal.euros('59.50')} is overdue`);
  await shows(page, 'Partly overdue');
  await done(page);
}

export async function testBilling(site) {
  const deal = new Deal(site);
  if (site.isFounded) await site.step('an admin learns that colleagues can sign only once a node states the bills', () => nameAgent(deal, site.owner.address));
  await site.step('an offer survives a reload, and is made once although its answer is lost', () => offer(deal));
  await site.step("both ends of a range of prices have the browser's notation", () => reviewPrices(deal));
  await site.step('credit notes are set off, and every page and file has the totals with VAT', () => setOff(deal));
  await site.step('a change knows the prices that are signed for later, and discards no proposal unasked', () => changeTerms(deal));
  await site.step('a correction stops waiting after an objection, and its referee knows in whose place it signs', () => object(deal));
  if (!site.isFounded) await site.step('only the bills whose date has passed are overdue', () => fallDue(deal));
}
