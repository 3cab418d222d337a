// As the customer, credits households with what they have paid: `npm run prepay AMOUNT [METER...]`. The default is all meters.
import { agreements, allow, money, ownParties, units } from './billing.js';
import { households } from './households.js';
import { main, print, send } from './parties.js';

await main(async () => {
  const [text, ...ids] = process.argv.slice(2);
  const latest = agreements().filter(({ start }, _, all) => start === all.at(-1).start).flatMap(({ meters }) => meters);
  const meters = latest.filter(({ id, household }) => household && (ids.length === 0 || ids.includes(id)));
  if (meters.length < Math.max(ids.length, 1)) throw new Error('each METER must have a household in the latest agreement');
  const [amount, { customer }] = [units('AMOUNT', Number(text)), await ownParties()];
  if (!customer) throw new Error('terms.json: this step needs the path of a keystore as the customer');
  const contract = await households(customer);
  await allow(customer, contract, amount * BigInt(meters.length));
  for (const { id, household } of meters) {
    await send(contract.prepay, [household, amount]);
    print('balance', `${money(await contract.balanceOf(household))} for meter ${id}`);
  }
});
