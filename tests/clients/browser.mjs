// Tests the explorer in Chromium against a network with things, requests and asset histories.
// Usage: demo tracking shipping --then node browser.mjs
// PERVADE_URL is the network, PERVADE_BIN is the binary used to start a separate development node, and PICTURES is an
// optional directory for screenshots of all views.
import { spawn } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import axe from 'axe-core';
import { JsonRpcProvider, Wallet, id } from 'ethers';
import { chromium } from 'playwright-core';
import { MNEMONIC, assert, finish, step, until } from './report.mjs';
import { World } from './world.mjs';

const { PERVADE_URL: url, PERVADE_BIN: binary, PICTURES: screenshotDirectory } = process.env;
// The time limits for rendering the first view and for displaying a new block.
const FIRST_VIEW_MS_MAX = 1_000;
const NEW_BLOCK_MS_MAX = 1_000;

const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: ['--no-sandbox'] });
const provider = new JsonRpcProvider(url);
const call = (method, ...params) => provider.send(method, params);

// Opens a page and records its errors, dialogs and external requests, which `done` asserts to be empty.
async function open(address = url, options = {}) {
  const context = await browser.newContext({ viewport: { width: 1280, height: 800 }, locale: 'en-GB', ...options });
  const page = await context.newPage();
  page.errors = [];
  page.on('pageerror', (error) => page.errors.push(error.stack));
  page.on('console', (message) => message.type() === 'error' && page.errors.push(message.text()));
  page.on('dialog', (dialog) => page.errors.push(`unexpected dialog: ${dialog.message()}`));
  page.on('request', (request) => new URL(request.url()).hostname === '127.0.0.1' || page.errors.push(`external request to ${request.url()}`));
  await page.goto(address);
  return page;
}

const done = async (page) => {
  assert.deepEqual(page.errors, []);
  await page.context().close();
};

// Saves a screenshot of the page, using the browser to encode it as WebP.
async function screenshot(page, name) {
  if (!screenshotDirectory) return;
  const png = (await page.screenshot()).toString('base64');
  const canvas = await browser.newPage();
  const webp = await canvas.evaluate(async (data) => {
    const image = await createImageBitmap(await (await fetch(`data:image/png;base64,${data}`)).blob());
    const target = new OffscreenCanvas(image.width, image.height);
    target.getContext('2d').drawImage(image, 0, 0);
    const bytes = new Uint8Array(await (await target.convertToBlob({ type: 'image/webp', quality: 0.9 })).arrayBuffer());
    return Array.from(bytes);
  }, png);
  await canvas.close();
  writeFileSync(join(screenshotDirectory, `${name}.webp`), Buffer.from(webp));
}

const text = (page) => page.locator('main').innerText();
const shows = (page, expected) => until(`"${expected}"`, async () => (await text(page)).includes(expected));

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

await step('displays new blocks within a second', async () => {
  const page = await open();
  const shown = async () => Number((await page.locator('.figures dd').first().innerText()).replace(/\D/g, ''));
  await until('a number', shown);
  const number = Number(await call('eth_blockNumber')) + 1;
  await until('a block', async () => Number(await call('eth_blockNumber')) >= number);
  const started = Date.now();
  await until('the block on the page', async () => (await shown()) >= number);
  assert.ok(Date.now() - started < NEW_BLOCK_MS_MAX, `${Date.now() - started} ms`);
  await done(page);
});

const container = await call('pervade_resolveThing', 'urn:dev:container-4711');

await step('displays the values, readings, positions, grants and triggers of a thing', async () => {
  const page = await open(`${url}/#/thing/${container}`);
  await page.getByRole('heading', { name: 'Container 4711', level: 1 }).waitFor();
  const { observations } = await call('pervade_getObservations', { source: container, order: 'newestFirst', limit: '0x1' });
  assert.equal(observations[0].observation.kind, 'position');
  await shows(page, `${observations[0].observation.value.latitude.toFixed(5)}°`);
  await page.locator('.chart canvas').waitFor();
  await page.locator('.map .marker.last').waitFor();
  await shows(page, 'may read, write, invoke, watch');
  await shows(page, 'are within 50 m');
  await page.getByText('Show as table').click();
  await shows(page, 'temperature (Cel)');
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

// Opens a page whose responses from the node are modified by `change`.
async function openForged(change) {
  const page = await open('about:blank');
  await page.route('**/*', async (route) => {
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
  const page = await openForged((body) => body.replace(/"timeMs":"0x[0-9a-f]+"/g, '"timeMs":"0xffffffffffffffff"'));
  for (const view of ['', 'things', `thing/${container}`]) {
    await page.goto(`${url}/#/${view}`);
    await page.getByText('invalid date').first().waitFor();
  }
  await page.unrouteAll({ behavior: 'ignoreErrors' });
  await done(page);
});

await step('displays the lifecycle of a request and the gateways that agreed', async () => {
  const { logs } = await call('pervade_getLogs', { topics: [id('Requested(uint256,bytes32,address)')] });
  const first = BigInt(logs.at(-1).topics[1]);
  const page = await open(`${url}/#/request/${first}`);
  await shows(page, 'of 4 agreed');
  await shows(page, 'Delivered to the contract');
  await done(page);
});

await step('search finds things, blocks and transactions', async () => {
  const page = await open();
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

const VIEWS = { overview: '', things: 'things', thing: `thing/${container}`, requests: 'requests', history: `history/${container}`, chain: 'chain', governance: 'governance' };

// Waits until a view has loaded and verified all of its data.
async function settled(page) {
  await page.locator('.panel').first().waitFor();
  await until('all queries', async () => (await page.locator('.loading').count()) === 0 && !(await text(page)).includes('verifying'));
}

for (const [name, address] of Object.entries(VIEWS)) {
  for (const colorScheme of ['light', 'dark']) {
    await step(`${name} meets WCAG 2 AA, ${colorScheme}`, async () => {
      const page = await open(`${url}/#/${address}`, { colorScheme });
      await settled(page);
      await screenshot(page, `${name}-${colorScheme}`);
      // Playwright evaluates scripts through the debugger, which bypasses the content security policy.
      await page.evaluate(axe.source);
      const { violations } = await page.evaluate(() => globalThis.axe.run({ runOnly: ['wcag2a', 'wcag2aa'] }));
      assert.deepEqual(violations.map((found) => `${found.help}: ${found.nodes[0].html}`), []);
      await done(page);
    });
  }
  await step(`${name} fits a phone screen`, async () => {
    const page = await open(`${url}/#/${address}`, { viewport: { width: 360, height: 740 }, deviceScaleFactor: 2, isMobile: true, hasTouch: true });
    await settled(page);
    await screenshot(page, `${name}-phone`);
    const width = await page.evaluate(() => document.documentElement.scrollWidth);
    assert.ok(width <= 360, `${width} pixels wide`);
    await done(page);
  });
}

// A separate development node that the test can kill and restart.
class DevNode {
  directory = mkdtempSync(join(tmpdir(), 'pervade-explorer-'));

  async start() {
    this.port ??= await new Promise((resolve) => {
      const server = createServer().listen(0, '127.0.0.1', () => {
        const { port } = server.address();
        server.close(() => resolve(port));
      });
    });
    const ports = ['--http.port', String(this.port), '--ws.port', String(this.port)];
    this.process = spawn(binary, ['node', '--dev', '--datadir', join(this.directory, 'data'), ...ports], { stdio: 'ignore' });
    this.url = `http://127.0.0.1:${this.port}`;
    await until('the node', () => fetch(`${this.url}/ready`).then((response) => response.ok, () => false));
  }

  async kill() {
    const exited = new Promise((resolve) => this.process.once('exit', resolve));
    this.process.kill('SIGKILL');
    await exited;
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

await node.kill();
rmSync(node.directory, { recursive: true });
await browser.close();
provider.destroy();
finish();
