// Signs a meter exchange or reset in each running agreement. Both parties must sign the same.
import { FUNDED, agreements, ownParties } from './billing.js';
import { findMeter } from './devices.js';
import { main, print, send, terms } from './parties.js';
import { scaled } from './tariff.js';

const USAGE = 'use `npm run exchange METER TIME LAST FIRST [NEW_METER [NEW_KEY]]`, as in `4 2027-01-12T10:30+01:00 1234567,20 15,0`';

await main(async () => {
  const [id, when, last, first, newId = id, key = terms.meters.find((meter) => String(meter.id) === newId)?.key] = process.argv.slice(2);
  const time = Math.floor(Date.parse(when) / 1000);
  if (!first || !time || !/T.*(Z|[+-]\d\d:\d\d)$/.test(when)) throw new Error(USAGE);
  const [successor, parties] = [await findMeter({ id: newId, key }), await ownParties()];
  let isFound = false;
  for (const { contract, meters, exponents, end } of agreements()) {
    const meter = meters.findIndex((it) => it.id === id);
    if (meter < 0 || time >= end + terms.maxGapSeconds || (await contract.phase()) !== FUNDED) continue;
    const values = (text) => text.split(',').map((value, index) => scaled('each value', Number(value), exponents[index]));
    const exchange = { meter, time, successor, last: values(last), first: values(first) };
    for (const [party, account] of Object.entries(parties)) {
      const { logs: [{ eventName }] } = await send(contract.connect(account).proposeExchange, [exchange]);
      print(eventName === 'ExchangeProposed' ? 'proposed' : 'declared', `by the ${party} in ${contract.target}`);
      if (eventName !== 'ExchangeProposed') break;
    }
    isFound = true;
  }
  if (!isFound) throw new Error(`meter ${id} is in no running agreement at that time; correct its bill instead`);
});
