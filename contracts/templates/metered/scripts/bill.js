// Bills the periods that have ended, withdraws the parties' shares and charges the households. It is safe to repeat.
import { setTimeout } from 'node:timers/promises';
import { SETTLED, agreements, describe, money, now, ownParties, save, state } from './billing.js';
import { charge } from './households.js';
import { main, print, send } from './parties.js';

const QUALITIES = ['measured', 'estimated', 'doubtful'];
/// The time for which the script waits for totals that are not final yet.
const WAIT_SECONDS = 90;
/// The gas of one transaction, well below the chain's limit.
const GAS_MAX = 12_000_000n;

/// Bills all meters. Returns false if the agreement was never funded or was canceled, so that it has no bills.
async function billAll(contract, count) {
  // Only a revert has data.
  if (!(await contract.bill.staticCall(0).then(() => true, (error) => (error.data?.length > 2 ? false : Promise.reject(error))))) return false;
  while (!(await contract.isBilled())) {
    if (count > 1 && (await contract.bill.estimateGas(count).catch(() => GAS_MAX)) >= GAS_MAX) count = Math.ceil(count / 2);
    else await send(contract.bill, [count]);
  }
  return true;
}

/// Does what is possible for one agreement, and returns whether nothing is left.
async function settle(agreement, parties) {
  const { contract, meters } = agreement;
  const hasBills = await billAll(contract.connect(parties.supplier ?? parties.customer), meters.length);
  const [isFinal, bills] = [await contract.areBillsFinal(), await contract.bills()];
  bills.forEach(({ amount, quality, isCorrected }, index) => print(`meter ${meters[index].id} `, `${isCorrected ? 'corrected' : QUALITIES[quality]} ${money(amount)}`));
  if (!hasBills) print('no bills', 'the agreement was not funded, or the parties have canceled it');
  const [sum, { price }] = [await contract.sum(), await contract.payment()];
  if (sum > price || -sum > (await contract.collateral())) print('warning', `the deposit covers only a part of the sum of ${money(sum)}`);
  for (const [party, account] of Object.entries(parties)) {
    const share = await contract.credit(account.address);
    if (share === 0n) continue;
    await send(contract.connect(account).withdraw, [account.address]);
    print(party, `receives ${money(share)}`);
  }
  if (hasBills && !isFinal) print('open', `doubtful bills can be corrected until ${new Date(Number(await contract.correctionDeadline()) * 1000).toISOString()}`);
  if (isFinal && parties.customer && meters.some(({ household }) => household)) await charge(parties.customer, agreement, bills);
  return isFinal || !hasBills;
}

await main(async () => {
  const [parties, deadline] = [await ownParties(), now() + WAIT_SECONDS];
  for (const [index, agreement] of agreements().entries()) {
    const { contract, end, doneFor = [] } = agreement;
    if (Object.keys(parties).every((party) => doneFor.includes(party))) continue;
    print('agreement', describe(agreement));
    while ((await contract.phase()) !== SETTLED && Math.max(now(), end) < deadline) await setTimeout(500);
    if ((await contract.phase()) !== SETTLED) print('waiting', 'the totals are not final; `pervade agreement show` has the next deadline');
    else if (await settle(agreement, parties)) state.agreements[index].doneFor = [...doneFor, ...Object.keys(parties)];
    save();
  }
  if (!state.agreements.some(({ start }) => start > now())) print('next', 'no further period is agreed; run `npm run agree` before the next one starts');
});
