// Waits until the contract has settled, and withdraws the shares of the parties whose keystores are in terms.json.
import { setTimeout } from 'node:timers/promises';
import { formatEther } from 'ethers';
import { SHIPMENT_FILE, accountOf, escrow, main, print, readJson, send } from './shipment.js';

const CLOSED = 3n;
/// The time for which the truck's last messages may be on their way to the chain.
const ARRIVAL_MS_MAX = 60_000;

await main(async () => {
  const [contract, startedMs] = [escrow(), Date.now()];
  while ((await contract.phase()) !== CLOSED) {
    if (Date.now() - startedMs > ARRIVAL_MS_MAX && (await contract.arrivalTime()) === 0n) {
      throw new Error('the truck has not reported a position at the destination; compare trip.json with terms.json, '
        + 'and run `pervade thing watch TRUCK_ID` to see rejected messages');
    }
    await setTimeout(500);
  }
  for (const { args } of await contract.queryFilter('Assessed', readJson(SHIPMENT_FILE).block)) {
    print('measured', `${Number(args.exposedSeconds) / 60} minutes too warm, ${Number(args.gapSeconds) / 60} minutes without readings`);
  }
  for (const party of ['carrier', 'shipper']) {
    const account = await accountOf(party);
    if (!account) continue;
    const share = await contract.credit(account.address);
    await send(contract.connect(account).withdraw, [account.address]);
    print(party, `receives ${formatEther(share)} ether`);
  }
});
