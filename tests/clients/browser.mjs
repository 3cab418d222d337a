// Tests the explorer in Chromium against a network with things, requests and asset histories.
// Usage: demo tracking shipping --then node browser.mjs
// PERVADE_URL is the network, and PERVADE_BIN is the binary used to start further nodes. See pages.mjs for screenshots.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { JsonRpcProvider, Wallet, id } from 'ethers';
import { Process, freePort } from '../kit/testkit.mjs';
import { testAgreements } from './agreement.mjs';
import { testOperations } from './operations.mjs';
import { SIZES, audit, browser, done, open, shows, step } from './pages.mjs';
import { MNEMONIC, assert, finish, until } from './report.mjs';
import { testTemplates } from './templates.mjs';
import { World } from './world.mjs';

const { PERVADE_URL: url, PERVADE_BIN: binary } = process.env;
// Calls have a low priority, so an unoptimized node on a busy machine can exceed the default limit.
process.env.PERVADE_RPC_EVMTIMEOUT = '60s';
// The most CPU time for rendering the first view.
const FIRST_VIEW_MS_MAX = 1_000;
// The page must notice a new block with timers that are shorter than this.
const NEW_BLOCK_MS_MAX = 1_000;
// The timeout of a step that checks both color schemes.
const AUDIT_MS_MAX = 120_000;

const provider = new JsonRpcProvider(url);
const call = (method, ...params) => provider.send(method, params);

await step('renders the first view in less than a second', async () => {
  const page = await open('about:blank');
  const debug = await page.context().newCDPSession(page);
  // Measure CPU time, which is mostly independent of other load on the machine.
  await debug.send('Performance.enable', { timeDomain: 'threadTicks' });
  await page.goto(url);
  await page.getByText('Latest block').waitFor();
  await page.locator('.pulse .bar').first().waitFor();
  const { metrics } = await debug.send('Performance.getMetrics');
  const cpuMs = metrics.find(({ name }) => name === 'TaskDuration').value * 1000;
  const clock = await page.evaluate(() => performance.now());
  console.log(`     ${cpuMs.toFixed()} ms CPU time, ${clock.toFixed()} ms wall time`);
  assert.ok(cpuMs < FIRST_VIEW_MS_MAX, `${cpuMs} ms`);
  await page.context().close();
});

await step('displays new blocks without waiting for a second', async () => {
  const page = await open('about:blank');
  // Longer timers never fire, so the result does not depend on the machine's speed.
  await page.addInitScript((msMax) => {
    for (const name of ['setTimeout', 'setInterval']) {
      const start = globalThis[name];
      globalThis[name] = (callback, ms, ...rest) => (ms >= msMax ? 0 : start(callback, ms, ...rest));
    }
  }, NEW_BLOCK_MS_MAX);
  await page.goto(url);
  const shown = async () => Number((await page.locator('.figures dd').first().innerText()).replace(/\D/g, ''));
  await until('a number', shown);
  const number = Number(await call('eth_blockNumber')) + 1;
  await until('a block', async () => Number(await call('eth_blockNumber')) >= number);
  await until('the block on the page', async () => (await shown()) >= number);
  await done(page);
});

const container = await call('pervade_resolveThing', 'urn:dev:container-4711');

await step('displays the values, readings, positions, grants and triggers of a thing', async () => {
  const page = await open(`${url}/#/thing/${container}`);
  await page.getByRole('heading', { name: 'Container 4711', level: 1 }).waitFor();
  const { observations } = await call('pervade_getObservations', { source: container, order: 'newestFirst', limit: '0x2' });
  // The last position to arrive is from a backlog, so the page must show the one before it.
  const [stored, live] = observations.map((entry) => entry.observation);
  assert.ok(BigInt(stored.timeMs) < BigInt(live.timeMs));
  await shows(page, `${live.value.latitude.toFixed(5)}°`);
  await page.locator('.chart canvas').waitFor();
  await page.locator('.map .marker.last').waitFor();
  await shows(page, 'may read, write, invoke, watch');
  await shows(page, 'publishes a message');
  await shows(page, 'readings, the newest in block');
  await page.getByText('Show as table').click();
  await page.getByRole('columnheader', { name: 'temperature' }).waitFor();
  await done(page);
});

await step('verifies every step of an asset history in the browser', async () => {
  const page = await open(`${url}/#/history/${container}`);
  const steps = page.locator('.timeline > li');
  await steps.first().waitFor();
  const verified = page.locator('.timeline .state.good', { hasText: 'of 4 validators' });
  await until('proofs', async () => (await verified.count()) === (await steps.count()));
  await done(page);
});

await step('verifies from a checkpoint only if it matches the chain', async () => {
  const block = await call('eth_getBlockByNumber', '0x1', false);
  const page = await open('about:blank');
  for (const [hash, text] of [[block.hash, 'of 4 validators'], [block.parentHash, 'the checkpoint belongs to a different chain']]) {
    await page.goto(`${url}/?checkpoint=1:${hash}#/history/${container}`);
    await page.locator('.timeline').getByText(text).first().waitFor();
  }
  await page.context().close();
});

// Opens a page whose responses from the node are modified by `change`.
async function openForged(change) {
  const page = await open('about:blank');
  await page.route('**/*', async (route) => {
    if (route.request().method() !== 'POST') return route.fallback();
    const response = await route.fetch();
    await route.fulfill({ response, body: change(await response.text()) });
  });
  return page;
}

await step('detects a forged log', async () => {
  // Change the first digit of every log's data.
  const page = await openForged((body) => body.replace(/"data":"0x([0-9a-f])/g, (_, digit) => `"data":"0x${digit === 'f' ? '0' : 'f'}`));
  await page.goto(`${url}/#/history/${container}`);
  await page.getByText('Proof verification failed').first().waitFor();
  assert.equal(await page.locator('.timeline .state.good').count(), 0);
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  await page.context().close();
});

await step('detects a position that does not match its log', async () => {
  const page = await openForged((body) => body.replace(/"latitude":[0-9]/g, '"latitude":1'));
  await page.goto(`${url}/#/history/${container}`);
  await page.getByText('Proof verification failed: the value does not match the log').first().waitFor();
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  await page.context().close();
});

await step('labels an out-of-range timestamp as invalid', async () => {
  const page = await openForged((body) => body.replace(/"(timeMs|lastTimeMs)":"0x[0-9a-f]+"/g, '"$1":"0xffffffffffffffff"'));
  for (const view of ['', 'things', `thing/${container}`]) {
    await page.goto(`${url}/#/${view}`);
    await page.getByText('invalid date').first().waitFor();
  }
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  await done(page);
});

await step('displays the lifecycle of a request and the gateways that agreed', async () => {
  const { logs } = await call('pervade_getLogs', { topics: [id('Requested(uint256,bytes32,address,uint8,string)')] });
  const first = BigInt(logs.at(-1).topics[1]);
  const page = await open(`${url}/#/request/${first}`);
  await shows(page, 'of 4 agreed');
  await shows(page, 'Delivered to the contract');
  await done(page);
});

await step('counts the outcomes of a fleet command', async () => {
  const devices = JSON.stringify([{ device: container, status: 'handedOver' }]);
  const page = await openForged((body) => body.replace(/"maxAttempts":/g, `"devices":${devices},$&`));
  await page.goto(`${url}/#/request/1`);
  await shows(page, '1 handed over');
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  await page.context().close();
});

await step('search finds things, blocks and transactions', async () => {
  const page = await open(url);
  await page.getByText('Latest block').waitFor();
  const { transactions } = await call('eth_getBlockByNumber', '0x1', false);
  const names = { 'urn:dev:container-4711': 'Container 4711', 4711: 'Container 4711', 1: 'Block 1', [transactions[0] ?? '0']: transactions[0] ? 'Transaction' : 'Block 0' };
  for (const [name, title] of Object.entries(names)) {
    await page.keyboard.press('/');
    await page.keyboard.type(name === '4711' ? 'container-47' : name);
    await page.keyboard.press('Enter');
    // Wait for the search to finish, because the previous view may have had the same heading.
    await until('an empty field', async () => (await page.getByRole('searchbox').inputValue()) === '');
    await page.getByRole('heading', { name: title, exact: true, level: 1 }).waitFor();
  }
  await page.keyboard.press('/');
  await page.keyboard.type('no such name');
  await page.keyboard.press('Enter');
  await page.getByText('No results').waitFor();
  await done(page);
});

const VIEWS = { requests: 'requests', request: 'request/1', history: `history/${container}`, chain: 'chain', block: 'block/1', container: `thing/${container}` };

for (const [size, screen] of Object.entries(SIZES)) {
  for (const [name, address] of Object.entries(VIEWS)) {
    await step(`${name} is accessible and fits the screen, ${size}`, async () => {
      const page = await open(`${url}/#/${address}`, screen);
      await audit(page, name);
      await done(page);
    }, AUDIT_MS_MAX);
  }
}

// A separate development node that the test can kill and restart.
class DevNode {
  directory = mkdtempSync(join(tmpdir(), 'pervade-explorer-'));

  async start(...options) {
    this.port ??= await freePort();
    const ports = ['--http.port', String(this.port), '--ws.port', String(this.port)];
    this.process = new Process(binary, ['node', '--dev', '--datadir', join(this.directory, 'data'), ...ports, ...options]);
    this.url = `http://127.0.0.1:${this.port}`;
    await this.process.serves(`${this.url}/ready`);
  }

  async kill() {
    await this.process.kill();
  }
}

const node = new DevNode();
await node.start();

await step('escapes markup in descriptions, readings and names', async () => {
  const markup = '<img src=x onerror="alert(1)"><script>alert(2)</script>';
  const devProvider = new JsonRpcProvider(node.url, undefined, { cacheTimeout: -1 });
  const world = new World(Wallet.fromPhrase(MNEMONIC, devProvider));
  const device = await world.device('hostile', { note: { description: markup } }, markup);
  const model = { iri: 'urn:example:hostile', properties: [{ iri: 'urn:example:note', kind: 'Text' }] };
  const mapping = { observations: [{ property: model.properties[0].iri, value: '$.note' }] };
  const { mappingId } = await world.defineDocuments(model, mapping);
  const { hash, blockNumber } = await world.publish(await world.message(device, { note: markup }, { mappingId }));
  for (const view of ['', 'things', `thing/${device.thing}`, `history/${device.thing}`, `transaction/${hash}`, `block/${blockNumber}`, `account/${world.owner.address}`]) {
    const page = await open(`${node.url}/#/${view}`);
    await shows(page, '<img src=x onerror=');
    assert.equal(await page.locator('main img, main script').count(), 0, view);
    await done(page);
  }
  devProvider.destroy();
});

await step('reconnects after the node restarts', async () => {
  const page = await open(node.url);
  await page.getByText('Latest block').waitFor();
  await node.kill();
  await page.getByText('The node stopped responding').waitFor();
  await node.start();
  await page.getByText('The node stopped responding').waitFor({ state: 'detached' });
  await page.context().close();
});

await step('displays consumption, and only that of their own meter to a customer', async () => {
  const devProvider = new JsonRpcProvider(node.url, undefined, { cacheTimeout: -1, pollingInterval: 100 });
  const world = new World(Wallet.fromPhrase(MNEMONIC, devProvider));
  const [device, property] = [await world.device('meter'), 'urn:example:energy'];
  const model = { iri: 'urn:example:meter', properties: [{ iri: property, kind: 'Counter', unit: 'W.h' }] };
  const { mappingId } = await world.defineDocuments(model, { observations: [{ property, each: '$', value: '@[1]', time: { path: '@[0]', format: 'unix-ms' } }] });
  const yesterday = new Date().setUTCHours(-24, 0, 0, 0);
  const readings = [12_340_000, 12_341_000, 0, 12_343_000, 12_343_500].map((value, hour) => [yesterday + hour * 3_600_000, value]);
  await world.publish(await world.message(device, readings, { mappingId }));
  devProvider.destroy();
  const [keys, key] = [join(node.directory, 'keys'), 'key-of-a-customer'];
  writeFileSync(keys, `${key} device:${device.thing}`, { mode: 0o600 });
  await node.kill();
  await node.start('--rpc.keys', keys);

  const page = await open(`${node.url}/#/thing/${device.thing}`, { timezoneId: 'UTC' });
  await shows(page, '3.5 kWh. This leaves out 1 implausible or late reading');
  await shows(page, 'No agreement that states limits was found for this meter');
  await page.getByRole('button', { name: 'All', exact: true }).click();
  const axisWidth = () => page.locator('.chart .u-axis').last().evaluate((axis) => axis.offsetWidth);
  await until('an axis that fits "12,000,000 Wh"', async () => (await axisWidth()) > 80);
  await page.evaluate((secret) => sessionStorage.setItem('pervade.key', secret), key);
  await page.reload();
  await page.getByRole('button', { name: 'Hours' }).click();
  await until('the two hours around the zero', async () => (await page.getByTitle(/1\skWh estimated/).count()) === 2);
  assert.ok((await page.getByTitle(/ 0\skWh incomplete/).first().locator('i').boundingBox()).height > 0, 'an unknown hour looks unused');
  assert.equal(await page.getByRole('navigation').count(), 0);
  await done(page);
}, AUDIT_MS_MAX);

await node.kill();
rmSync(node.directory, { recursive: true });
await testOperations(binary);
await testAgreements(binary);
await testTemplates(binary);
await browser.close();
provider.destroy();
finish();
