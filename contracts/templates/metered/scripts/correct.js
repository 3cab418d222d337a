// Signs the amount of a meter's oldest doubtful bill: `npm run correct -- METER AMOUNT`. Both parties must sign the same.
import { agreements, money, ownParties, units } from './billing.js';
import { main, print, send } from './parties.js';

const DOUBTFUL = 2n;

await main(async () => {
  const [id, text] = process.argv.slice(2);
  for (const { contract, meters } of agreements()) {
    const [index, amount] = [meters.findIndex((meter) => meter.id === id), units('AMOUNT', Number(text))];
    const read = async () => [...(await contract.bills())][index];
    const bill = index < 0 || (await contract.areBillsFinal()) ? undefined : await read();
    if (bill?.quality !== DOUBTFUL || bill.isCorrected) continue;
    const limit = await contract.correctionLimit();
    if (amount < bill.amount - limit || amount > bill.amount + limit) throw new Error(`AMOUNT must be within ${money(limit)} of ${money(bill.amount)}`);
    for (const account of Object.values(await ownParties())) {
      await send(contract.connect(account).proposeCorrection, [index, amount]);
      if ((await read()).isCorrected) return print('corrected', `${money(amount)} instead of ${money(bill.amount)}`);
    }
    return print('proposed', `${money(amount)} in ${contract.target}; the other party must run the same command`);
  }
  throw new Error(`meter ${id} has no doubtful bill that can be corrected; see \`npm run bill\``);
});
