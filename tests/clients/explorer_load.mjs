// Benchmarks the explorer on a large data set. It measures how long views take to load, and how concurrent users affect
// the block interval.
// Usage: bench explorer -- node explorer_load.mjs
// PERVADE_URL is the network, THINGS its number of things, FLEET its largest fleet and THING a thing with many readings.
// READERS is the number of concurrent users, or 0 to measure only the views.
import { JsonRpcProvider, Wallet } from 'ethers';
import { browser, newContext } from './pages.mjs';
import { MNEMONIC, until } from './report.mjs';

const { PERVADE_URL: url, THINGS: things, FLEET: fleet, THING: thing, READERS: readers = '50' } = process.env;
const REPETITIONS = 5;
// The time in which each list must appear.
const LIST_MS_MAX = 1_000;
const LOADING_MS_MAX = 600_000;
const MEASURED_MS = 20_000;
const ROUNDS = 3;
// The duration for which the requests of each view are recorded.
const RECORDED_MS = 10_000;

const provider = new JsonRpcProvider(url, undefined, { cacheTimeout: -1 });
const context = await newContext();
const median = (times) => times.toSorted((left, right) => left - right)[Math.floor(times.length / 2)];

// Prints the median and maximum time in milliseconds that `step` takes, after `prepare` has set up the page.
async function timed(label, prepare, step) {
  const times = [];
  for (let time = 0; time < REPETITIONS; time++) {
    const page = await context.newPage();
    await prepare(page);
    const started = performance.now();
    await step(page);
    times.push(performance.now() - started);
    await page.close();
  }
  console.log(`${label.padEnd(46)} ${median(times).toFixed().padStart(6)} ms, max ${Math.max(...times).toFixed()} ms`);
  return median(times);
}

async function timedList(label, prepare, step) {
  if ((await timed(label, prepare, step)) <= LIST_MS_MAX) return;
  console.log(`FAIL ${label} takes more than ${LIST_MS_MAX} ms`);
  process.exitCode = 1;
}

const noSetup = () => {};
const heading = (page, name) => page.getByRole('heading', { name }).waitFor();
const row = (page, table, hasText) => page.locator(`table.${table} tbody tr`, { hasText }).first().waitFor();
const list = async (page) => {
  await page.goto(`${url}/#/things`);
  await heading(page, `${Number(things).toLocaleString('en-GB')} things`);
};
const map = async (page) => {
  await list(page);
  await page.locator('.cluster').first().waitFor();
  await page.locator('.land[d]').waitFor({ state: 'attached' });
};
const chart = async (page) => {
  await page.goto(`${url}/#/thing/${thing}`);
  await page.locator('.chart canvas').waitFor();
};
const history = async (page) => {
  await page.getByRole('button', { name: 'All', exact: true }).click();
  // The last day has about 1,440 readings.
  await page.locator('.summary', { hasNotText: /\b1,4\d\d readings/ }).waitFor();
};

await until('the catalog', async () => {
  const { counts } = await provider.send('pervade_getCatalog', [{ limit: '0x0' }]);
  return counts.located === Number(things);
}, LOADING_MS_MAX);

await timed('first view', noSetup, async (page) => {
  await page.goto(url);
  await page.getByText('Latest block').waitFor();
});
await timedList('list of all things', noSetup, list);
await timedList('list of a fleet', noSetup, async (page) => {
  await page.goto(`${url}/#/thing/${fleet}`);
  await row(page, 'things');
});
await timedList('list of alarms', noSetup, async (page) => {
  await page.goto(`${url}/#/alarms`);
  await row(page, 'alarms', '°C');
});
await timedList('next page of things', map, async (page) => {
  await page.getByLabel('Pages of things').getByRole('button', { name: 'Next' }).click();
  await page.locator('[aria-busy="false"] table.things').waitFor();
  await page.getByText('51–100 of').waitFor();
});
await timedList('sort things by temperature', map, async (page) => {
  await page.getByRole('button', { name: 'temperature' }).click();
  await page.locator('[aria-busy="false"] [aria-sort]', { hasText: 'temperature' }).waitFor();
});
await timedList('filter things by name', map, async (page) => {
  await page.getByLabel('Filter things').fill(`truck ${things - 1}`);
  await heading(page, /^1 thing$/);
});
await timed('map of all things', noSetup, map);
await timed('chart of the last day', noSetup, chart);
await timed('chart of a long history', chart, history);
await timed('zoom into the chart', chart, async (page) => {
  const { x, y, width, height } = await page.locator('.chart canvas').boundingBox();
  await page.mouse.move(x + width * 0.5, y + height / 2);
  await page.mouse.down();
  await page.mouse.move(x + width * 0.7, y + height / 2, { steps: 4 });
  await page.mouse.up();
  await page.getByRole('button', { name: 'Reset zoom' }).waitFor();
  await page.locator('.chart canvas').waitFor();
});

if (readers === '0') {
  await browser.close();
  process.exit();
}

// Records the requests of a view with their timing. Real users run their browsers on other machines, so the benchmark
// replays the requests without a browser.
async function recordRequests(view) {
  const page = await context.newPage();
  const requests = [];
  await page.goto(`${url}/${view}`);
  const started = performance.now();
  page.on('request', (request) => request.method() === 'POST' && requests.push({ atMs: performance.now() - started, body: request.postData() }));
  await new Promise((done) => setTimeout(done, RECORDED_MS));
  await page.close();
  return requests;
}

const recorded = [];
for (const view of ['', '#/things', `#/thing/${thing}`, '#/alarms', '#/chain']) recorded.push(await recordRequests(view));
await browser.close();

// Replays the requests of one view in a loop until `control.on` is cleared.
async function replay(number, control) {
  const requests = recorded[number % recorded.length];
  // Stagger the users' start times.
  const started = performance.now() + (RECORDED_MS * number) / Number(readers);
  for (let round = 0; control.on; round++) {
    for (const { atMs, body } of requests) {
      const wait = started + round * RECORDED_MS + atMs - performance.now();
      if (wait > 0) await new Promise((done) => setTimeout(done, wait));
      if (!control.on) return;
      const response = await fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body });
      await response.arrayBuffer();
      control.responses += 1;
    }
  }
}

// Returns the mean block interval in milliseconds under a steady stream of transactions.
async function interval() {
  const wallet = Wallet.fromPhrase(MNEMONIC, provider);
  let nonce = await wallet.getNonce('pending');
  const [first, started] = [await provider.getBlockNumber(), performance.now()];
  while (performance.now() - started < MEASURED_MS) {
    const transaction = { to: wallet.address, nonce: nonce++, gasLimit: 21_000, maxFeePerGas: 10n ** 11n, maxPriorityFeePerGas: 0n, type: 2, chainId: 1337 };
    await provider.send('eth_sendRawTransaction', [await wallet.signTransaction(transaction)]);
    await new Promise((done) => setTimeout(done, 50));
  }
  return (performance.now() - started) / ((await provider.getBlockNumber()) - first);
}

const idle = [];
const loaded = [];
let responses = 0;
for (let round = 0; round < ROUNDS; round++) {
  idle.push(await interval());
  const control = { on: true, responses: 0 };
  const all = Array.from({ length: Number(readers) }, (_, number) => replay(number, control));
  loaded.push(await interval());
  control.on = false;
  await Promise.all(all);
  responses += control.responses;
}
const change = (median(loaded) / median(idle) - 1) * 100;
const rate = (responses / ROUNDS / MEASURED_MS) * 1000;
console.log(`block interval: ${median(idle).toFixed(1)} ms idle; with ${readers} users (${rate.toFixed()} requests/s): ${median(loaded).toFixed(1)} ms, a change of ${change.toFixed(1)} %`);
provider.destroy();
