// Waits until the contract has settled, and withdraws the shares of the parties whose keystores are in terms.json.
import { setTimeout } from 'node:timers/promises';
import { formatEther } from 'ethers';
import { accountOf, escrow, main, measurements, print, send } from './shipment.js';

const SETTLED = 3n;
/// The stage of a measurement that has an outcome. One that the parties have canceled has none.
const FINAL = 6n;
/// The time for which the truck's last messages may be on their way to the chain.
const ARRIVAL_MS_MAX = 60_000;

await main(async () => {
  const [contract, startedMs] = [escrow(), Date.now()];
  const measurement = await contract.measurement();
  while ((await contract.phase()) !== SETTLED) {
    if (Date.now() - startedMs > ARRIVAL_MS_MAX && (await measurements.outcomeOf(measurement)).arrivalTime === 0n) {
      throw new Error('the truck has not reported a position at the destination; compare trip.json with terms.json, '
        + 'and run `pervade thing watch TRUCK_ID` to see rejected messages');
    }
    await setTimeout(500);
  }
  if ((await measurements.progressOf(measurement)).stage === FINAL) {
    const outcome = await measurements.outcomeOf(measurement);
    print('measured', `${Number(outcome.exposedSeconds) / 60} minutes too warm, ${Number(outcome.gapSeconds) / 60} minutes without readings`);
  }
  for (const party of ['carrier', 'shipper']) {
    const account = await accountOf(party);
    if (!account) continue;
    const share = await contract.credit(account.address);
    await send(contract.connect(account).withdraw, [account.address]);
    print(party, `receives ${formatEther(share)} ether`);
  }
});
