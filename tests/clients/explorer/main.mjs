// Tests the explorer's jobs in English on a development node, and in German on a founded network with a login.
// Usage: node main.mjs PERVADE [PART...] [development|founded]
import { browser } from '../pages.mjs';
import { assert, finish } from '../report.mjs';
import { testBilling } from './billing.mjs';
import { testPages } from './chain.mjs';
import { testDangers } from './dangers.mjs';
import { DevelopmentSite } from './development.mjs';
import { FoundedSite } from './founded.mjs';
import { testGovernance } from './governance.mjs';
import { testOwners } from './owners.mjs';
import { testShipment } from './shipment.mjs';
import { testText } from './text.mjs';

/// Each part gets new chains. A founded network needs four members to go on without one of them.
const PARTS = {
  owners: { test: testOwners, members: 2 },
  governance: { test: testGovernance, members: 4 },
  billing: { test: testBilling, members: 2 },
  shipment: { test: testShipment, members: 2 },
  pages: { test: testPages, members: 2 },
  text: { test: testText, members: 2 },
  dangers: { test: testDangers, members: 4 },
};
const SITES = { development: DevelopmentSite, founded: FoundedSite };

const [binary, ...names] = process.argv.slice(2);
for (const name of names) assert.ok(name in PARTS || name in SITES, `${name} is not one of ${Object.keys({ ...PARTS, ...SITES })}`);
// Calls have a low priority, so an unoptimized node on a busy machine can exceed the default limit.
process.env.PERVADE_RPC_EVMTIMEOUT = '60s';

/// Returns the entries that the command line names, or else all.
function chosen(table) {
  const named = names.filter((name) => name in table).map((name) => table[name]);
  return named.length > 0 ? named : Object.values(table);
}

for (const { test, members } of chosen(PARTS)) {
  for (const Site of chosen(SITES)) {
    const site = new Site(binary);
    await site.start(members);
    await test(site);
    await site.stop();
  }
}
await browser.close();
finish();
