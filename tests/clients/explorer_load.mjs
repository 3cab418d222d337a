// Benchmarks the explorer on a large data set. It measures how long views take to load, and how concurrent users affect
// the block interval.
// Usage: bench explorer -- node explorer_load.mjs
// PERVADE_URL is the network, THING is a thing with many readings, and READERS is the number of concurrent users.
import { JsonRpcProvider, Wallet } from 'ethers';
import { chromium } from 'playwright-core';
import { MNEMONIC, until } from './report.mjs';

const { PERVADE_URL: url, THING: thing, READERS: readers = '50' } = process.env;
const REPETITIONS = 5;
const MEASURED_MS = 20_000;
const ROUNDS = 3;
// The duration for which the requests of each view are recorded.
const RECORDED_MS = 10_000;

const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: ['--no-sandbox'] });
const provider = new JsonRpcProvider(url, undefined, { cacheTimeout: -1 });
const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, locale: 'en-GB' });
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
}

const noSetup = () => {};
const rows = (page) => page.locator('table.things tbody tr');
const waitForRows = (page, count) => until(`${count} rows`, async () => (await rows(page).count()) === count);
const list = async (page) => {
  await page.goto(`${url}/#/things`);
  await waitForRows(page, 50);
};
const chart = async (page) => {
  await page.goto(`${url}/#/thing/${thing}`);
  await page.locator('.chart canvas').waitFor();
};

await timed('first view', noSetup, async (page) => {
  await page.goto(url);
  await page.getByText('Latest block').waitFor();
});
await timed('list of things', noSetup, list);
await timed('next 50 things', list, async (page) => {
  await page.getByRole('button', { name: 'Show more' }).click();
  await waitForRows(page, 100);
});
await timed('filter things by ID', list, async (page) => {
  await page.getByPlaceholder('Filter by ID').fill('truck-9876');
  await waitForRows(page, 1);
});
await timed('chart of a thing with a long history', noSetup, chart);
await timed('zoom into the chart', chart, async (page) => {
  const { x, y, width, height } = await page.locator('.chart canvas').boundingBox();
  await page.mouse.move(x + width * 0.5, y + height / 2);
  await page.mouse.down();
  await page.mouse.move(x + width * 0.7, y + height / 2, { steps: 4 });
  await page.mouse.up();
  await page.getByRole('button', { name: 'Reset zoom' }).waitFor();
  await page.locator('.chart canvas').waitFor();
});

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
for (const view of ['', '#/things', `#/thing/${thing}`, '#/requests', '#/chain']) recorded.push(await recordRequests(view));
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
