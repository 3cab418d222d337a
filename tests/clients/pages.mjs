// Opens and checks pages of the explorer in Chromium.
// PICTURES is an optional directory for screenshots. BUNDLE is an optional directory with a build of the explorer, which
// then replaces the one in the node.
import { existsSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import axe from 'axe-core';
import { JsonRpcProvider, TypedDataEncoder } from 'ethers';
import { chromium } from 'playwright-core';
import { UNTIL_MS_MAX, assert, step as runStep, until } from './report.mjs';

const { PICTURES: screenshotDirectory, BUNDLE: bundle } = process.env;
const PAGE_TEXT_LENGTH_MAX = 4_000;

// The headless shell opens no window for each context, which saves CPU time. Not every distribution has it.
const executablePath = process.env.CHROMIUM ?? ['/usr/bin/chromium-headless-shell', '/usr/bin/chromium'].find(existsSync);

export const browser = await chromium.launch({ executablePath, args: ['--no-sandbox'] });

export const SIZES = {
  desktop: { viewport: { width: 1280, height: 900 } },
  phone: { viewport: { width: 360, height: 740 }, deviceScaleFactor: 2, isMobile: true, hasTouch: true },
};

/// Runs `body`. If it fails, the error also has the text and the errors of each open page.
export async function withPageTexts(body) {
  try {
    await body();
  } catch (error) {
    for (const page of browser.contexts().flatMap((context) => context.pages())) {
      const shown = await page.evaluate(() => document.querySelector('main').innerText).catch(String);
      error.stack += `\n--- ${page.url()}\n${[shown.slice(0, PAGE_TEXT_LENGTH_MAX), ...(page.errors ?? [])].join('\n')}`;
    }
    throw error;
  }
}

/// Runs a step, and closes the pages that a failure has left open.
export async function step(name, body, msMax) {
  await runStep(name, () => withPageTexts(body), msMax);
  await Promise.all(browser.contexts().map((context) => context.close()));
}

export async function newContext(options = {}) {
  const context = await browser.newContext({ ...SIZES.desktop, locale: 'en-GB', ...options });
  context.setDefaultTimeout(UNTIL_MS_MAX);
  if (bundle) await context.route('**/{page.js,page.css,world.json}', (route) => route.fulfill({ path: join(bundle, new URL(route.request().url()).pathname) }));
  return context;
}

/// Handles a page's request as a wallet does: it knows no chain at first, checks the URL that it is given, and reaches the
/// node only through the last of `urls`.
async function walletRequest(account, urls, { method, params }) {
  if (method === 'eth_requestAccounts') return { result: [account.address] };
  if (method === 'wallet_switchEthereumChain') return urls.length > 0 ? { result: null } : { error: { code: 4902 } };
  if (method === 'eth_signTypedData_v4') {
    const { domain, types: { EIP712Domain, ...types }, message } = JSON.parse(params[1]);
    assert.deepEqual(EIP712Domain, TypedDataEncoder.getPayload(domain, types, message).types.EIP712Domain);
    return { result: await account.signTypedData(domain, types, message) };
  }
  const url = method === 'wallet_addEthereumChain' ? params[0].rpcUrls[0] : urls.at(-1);
  const provider = new JsonRpcProvider(url, Number(params[0].chainId), { staticNetwork: true, batchStallTime: 0 });
  try {
    if (method === 'eth_sendTransaction') return { result: (await account.connect(provider).sendTransaction({ ...params[0], gasLimit: params[0].gas })).hash };
    assert.equal(method, 'wallet_addEthereumChain');
    assert.equal(await provider.send('eth_chainId', []), params[0].chainId);
    urls.push(url);
    return { result: null };
  } finally {
    provider.destroy();
  }
}

/// Opens a page and records its errors, dialogs and external requests, which `done` asserts to be empty. `account` is an
/// ethers signer that acts as the browser's wallet. With a name in `wallet`, it announces itself by EIP-6963. The page's
/// `walletUrls` are the URLs that the wallet has been given.
export async function open(address, { account, wallet, ...options } = {}) {
  const context = await newContext(options);
  const walletUrls = [];
  if (account) {
    await context.exposeFunction('walletRequest', (call) => walletRequest(account, walletUrls, call));
    await context.addInitScript((name) => {
      const provider = { request: (call) => globalThis.walletRequest(call).then(({ result, error }) => (error ? Promise.reject(error) : result)) };
      if (!name) globalThis.ethereum = provider;
      else addEventListener('eip6963:requestProvider', () => dispatchEvent(new CustomEvent('eip6963:announceProvider', { detail: { info: { name }, provider } })));
    }, wallet);
  }
  const page = await context.newPage();
  page.errors = [];
  page.walletUrls = walletUrls;
  page.on('pageerror', (error) => page.errors.push(error.stack));
  page.on('console', (message) => message.type() === 'error' && page.errors.push(message.text()));
  page.on('dialog', (dialog) => page.errors.push(`unexpected dialog: ${dialog.message()}`));
  page.on('request', (request) => new URL(request.url().replace(/^blob:/, '')).hostname === '127.0.0.1' || page.errors.push(`external request to ${request.url()}`));
  await page.goto(address);
  return page;
}

export async function done(page) {
  assert.deepEqual(page.errors, []);
  await page.context().close();
}

export const text = async (page) => (await page.locator('main').innerText()).replaceAll('\u00a0', ' ');

export const shows = (page, expected, msMax) => until(`"${expected}"`, async () => (await text(page)).includes(expected), msMax);

/// Waits until a view has loaded and verified all of its data, and no longer changes its structure.
export async function settled(page) {
  await page.locator('.panel').first().waitFor();
  let before;
  await until('all queries', async () => {
    // Two round trips to the node and two frames let any dependent query finish and render.
    const elements = await page.evaluate(async () => {
      for (const _ of [0, 1]) await fetch('ready').then(() => new Promise(requestAnimationFrame));
      const isBusy = document.querySelector('.loading, [aria-busy="true"], .map:not(:has(.marker, .cluster)), .map svg:not(.inland) .land:not([d])');
      return !isBusy && !document.body.innerText.includes('verifying') && document.querySelectorAll('main *').length;
    });
    const isStable = elements && elements === before;
    before = elements;
    return isStable;
  });
}

/// Saves a screenshot of the page, using the browser to encode it as WebP.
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

/// Asserts that the page meets WCAG 2.1 AA and fits its screen. On a desktop, it checks both color schemes.
export async function audit(page, name) {
  await settled(page);
  const { width } = page.viewportSize();
  const isPhone = width === SIZES.phone.viewport.width;
  // Playwright evaluates scripts through the debugger, which bypasses the content security policy.
  await page.evaluate(axe.source);
  for (const colorScheme of isPhone ? ['light'] : ['dark', 'light']) {
    await page.emulateMedia({ colorScheme });
    const { violations } = await page.evaluate(() => globalThis.axe.run({ runOnly: ['wcag2a', 'wcag2aa', 'wcag21a', 'wcag21aa'], resultTypes: ['violations'] }));
    await screenshot(page, `${name}-${isPhone ? 'phone' : colorScheme}`);
    assert.deepEqual(violations.map((found) => `${colorScheme}: ${found.help}: ${found.nodes[0].html}`), []);
  }
  const used = await page.evaluate(() => document.documentElement.scrollWidth);
  assert.ok(used <= width, `${used} pixels wide`);
}
