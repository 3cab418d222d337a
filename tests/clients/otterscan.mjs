// Tests Otterscan in Chromium against a node with internal calls, failures and system transactions:
//
//     otterscan.mjs HTTP_URL WS_URL DIRECTORY
//
// DIRECTORY contains the files from /usr/share/nginx/html in Otterscan's container image.
import { readFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import { extname, join, normalize } from 'node:path';
import { ContractFactory, HDNodeWallet, JsonRpcProvider, Mnemonic, hexlify, id, parseEther, toUtf8Bytes } from 'ethers';
import { chromium } from 'playwright-core';
import { MNEMONIC, assert, endpoints, finish, step, until } from './report.mjs';
import { compile } from './solidity.mjs';
import { World } from './world.mjs';

const { http } = endpoints();
const directory = process.argv[4];
const READ = 1;
const CONTENT_TYPES = { '.html': 'text/html', '.js': 'text/javascript', '.css': 'text/css', '.json': 'application/json', '.svg': 'image/svg+xml' };

// Estimates run at a gas price of zero, so they omit the cost of storing a request's deposit.
class WithMargin extends JsonRpcProvider {
  async estimateGas(transaction) {
    return (await super.estimateGas(transaction)) + 300_000n;
  }
}
const provider = new WithMargin(http, undefined, { cacheTimeout: -1, pollingInterval: 50 });
const owner = HDNodeWallet.fromMnemonic(Mnemonic.fromPhrase(MNEMONIC), "m/44'/60'/0'/0/8").connect(provider);

/// Serves Otterscan's files. Other paths get index.html, except for the data directories of function, event and chain
/// names.
const server = createServer(async ({ url }, response) => {
  const path = new URL(url, 'http://localhost').pathname;
  if (path === '/config.json') {
    response.setHeader('content-type', CONTENT_TYPES['.json']);
    return response.end(JSON.stringify({ erigonURL: http, assetsURLPrefix: '', branding: { hideAnnouncements: true } }));
  }
  const file = extname(path) || /^\/(signatures|topic0|chains)\//.test(path) ? path : '/index.html';
  const body = await readFile(join(directory, normalize(file))).catch(() => undefined);
  response.writeHead(body ? 200 : 404, { 'content-type': CONTENT_TYPES[extname(file)] ?? 'application/octet-stream' });
  response.end(body);
});
await new Promise((done) => server.listen(0, '127.0.0.1', done));
const site = `http://127.0.0.1:${server.address().port}`;
const browser = await chromium.launch({ executablePath: process.env.CHROMIUM ?? '/usr/bin/chromium', args: ['--no-sandbox'] });
const page = await browser.newPage({ viewport: { width: 1600, height: 1200 } });
const pageErrors = [];
page.on('pageerror', (error) => pageErrors.push(error.stack));

async function shows(path, ...wanted) {
  await page.goto(site + path);
  let text = '';
  const all = async () => {
    text = (await page.locator('body').innerText()).toLowerCase();
    return wanted.every((fragment) => text.includes(String(fragment).toLowerCase()));
  };
  await until(`${wanted} at ${path}`, all).catch((error) => {
    throw new Error(`${error.message}; the page shows:\n${text}`);
  });
}

const selector = (signature) => id(signature).slice(0, 10);
let traced, calls, failed, request, callback;

await step('creates internal calls, a failure and a request', async () => {
  const { abi, bytecode } = compile(new URL('../contracts/', import.meta.url), 'Traced.sol', { allowed: ['5159'] });
  traced = await (await new ContractFactory(abi, bytecode, owner).deploy()).waitForDeployment();
  calls = await (await traced.calls(7, { value: 10n })).wait();
  failed = await provider.send('eth_sendTransaction', [
    { from: (await provider.listAccounts())[7].address, to: await traced.getAddress(), gas: '0x30d40', data: traced.interface.encodeFunctionData('fails', [5]) },
  ]);
  const world = new World(owner);
  const sensor = await world.device('seismometer', { temperature: { type: 'number' } });
  const [gateway] = await world.gateways(sensor, 1);
  const contract = await world.deploy('examples/Thermometer.sol', [owner.address, sensor.id]);
  await world.grant(sensor, contract, READ);
  request = await (await contract.ask({ value: parseEther('0.1') })).wait();
  const result = hexlify(toUtf8Bytes('21.5'));
  const requestId = world.requested(request);
  await world.report(requestId, 0, result, [await world.signResponse(gateway, requestId, 0, result)]);
  callback = await until('the callback', async () => {
    const block = await provider.getBlock('latest', true);
    return block.prefetchedTransactions.find((transaction) => transaction.gasPrice === 0n);
  });
});

await step('the home page shows the latest block', () => shows('/', 'latest block'));

await step('a block shows its transactions', async () => {
  await shows(`/block/${calls.blockNumber}`, calls.blockHash, '1 transaction');
  await shows(`/block/${calls.blockNumber}/txs`, calls.hash.slice(0, 10));
});

await step('a transaction shows its internal calls', async () => {
  await shows(`/tx/${calls.hash}`, 'success', calls.hash);
  await shows(`/tx/${calls.hash}/trace`, selector('calls(uint256)'), selector('keep(uint256)'), selector('value()'));
  await shows(`/tx/${calls.hash}/logs`, 'logs (2)', 'raw');
  for (const raw of await page.getByText('Raw', { exact: true }).all()) await raw.click();
  const topic = id('Kept(address,uint256,bytes)');
  await until('the topics of the logs', async () => (await page.locator('body').innerText()).includes(topic));
  await shows(`/tx/${calls.hash}/statediff`, await traced.getAddress());
});

await step('a failure shows its reason', () => shows(`/tx/${failed}`, 'fail', 'requirement not met'));

await step('a system transaction is shown like any other', async () => {
  await shows(`/tx/${request.hash}/trace`, selector('ask()'));
  await shows(`/tx/${callback.hash}`, 'success', callback.from);
  await shows(`/tx/${callback.hash}/trace`, callback.to);
});

await step('an account shows its transactions, and a contract shows its creator', async () => {
  await shows(`/address/${owner.address}`, calls.hash.slice(0, 10));
  await shows(`/address/${await traced.getAddress()}`, 'contract creator', owner.address);
});

await step('the page raised no errors', () => assert.deepEqual(pageErrors, []));

await browser.close();
server.close();
finish();
