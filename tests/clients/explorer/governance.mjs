// Tests proposals, votes, logins and stalls in the explorer.
import { join } from 'node:path';
import { encodeBytes32String } from 'ethers';
import { Process, freePorts } from '../../kit/testkit.mjs';
import { SIZES, audit, done, open, settled, shows, text } from '../pages.mjs';
import { assert, until } from '../report.mjs';
import { LOGINS, login } from './founded.mjs';
import { STRANGER, STRANGE_KEY, card, draft, openVote, propose, proposeRisks } from './governance-steps.mjs';
import { button } from './owner-steps.mjs';
import { STEP_MS_MAX, mined, visit } from './site.mjs';

/// More proposals than the explorer once listed.
const NEWER_PROPOSALS = 55;

const click = (scope, name) => button(scope, name).click();
const logins = (wallet, roles = 'read,private') => [`${LOGINS.dispatcher} ${roles},wallet:${wallet}-key-of-the-wallet`];

export async function testGovernance(site) {
  if (site.isFounded) return onFoundedNetwork(site);
  await onDevelopmentNode(site);
  await onDevnet(site);
}

async function onDevelopmentNode(site) {
  const [validator] = site.voters;

  await site.step('proposes without a wallet, and shows values with their units', async () => {
    const page = await site.view('');
    await draft(page, 'Change a parameter', { Parameter: 'Request fee', 'New value (wei)': '1500000000000000' });
    await shows(page, '“Request fee” becomes 0.0015 ether');
    await shows(page, 'Your vote decides');
    await click(page, 'Sign the proposal');
    await shows(page, 'Takes effect in block 3');

    await mined(propose(validator, 'setParameter', [encodeBytes32String('quotaGas'), 60_000_000]));
    await site.call('evm_mine');
    await visit(page, 'governance');
    await shows(page, 'Request fee becomes 0.0015 ether');
    await shows(page, 'becomes 60,000,000 gas');
    await until('the block of the change', async () => /In effect since block 3.*For \(power 1\)/s.test(await card(page, 1).innerText()));
    await done(page);
  });

  await site.step('lists an open proposal behind many newer ones, and every closed one', async () => {
    // A new consensus key keeps its proposal open until the key confirms it.
    await mined(propose(validator, 'setValidator', [validator.address, STRANGE_KEY, 1]));
    const nonce = await validator.getNonce();
    let last;
    for (let index = 0; index < NEWER_PROPOSALS; index++) {
      last = await propose(validator, 'admitMember', ['acme', STRANGER.address, index % 2 ? 1 : 15, []], { nonce: nonce + index, gasLimit: 2_000_000 });
    }
    assert.equal((await last.wait()).status, 1);

    const page = await site.view('governance');
    await shows(page, `and key ${STRANGE_KEY}, which replaces its consensus key`);
    await shows(page, 'gets a new consensus key');
    const more = page.getByRole('button', { name: 'Show older closed proposals' });
    // The list doubles from 10.
    for (const shown of [10, 20, 40]) {
      await until(`${shown} closed proposals`, async () => (await page.getByRole('article').count()) === 1 + shown);
      await more.click();
    }
    await until('all proposals', async () => (await page.getByRole('article').count()) === 3 + NEWER_PROPOSALS);
    assert.equal(await more.count(), 0);
    assert.match(await card(page, 4).innerText(), /Admit member acme/);
    await done(page);

    assert.match(await site.command('status'), /3 {2}set validator .* replaces its consensus key/);
  });
}

async function onDevnet(site) {
  const port = await freePorts(4);
  const settings = ['--dir', join(site.directory, 'devnet'), '--http.port', port, '--port', port + 2];
  const devnet = new Process(site.binary, ['devnet', '--validators', 2, ...settings], { env: { ...process.env, PERVADE_METRICS: '127.0.0.1:0' } });

  await site.step('the members of a devnet propose and vote without a wallet', async () => {
    const urls = [port, port + 1].map((own) => `http://127.0.0.1:${own}`);
    for (const url of urls) await devnet.serves(`${url}/ready`);
    const proposer = await open(urls[0]);
    await draft(proposer, 'Add a default gateway', { Account: STRANGER.address });
    await click(proposer, 'Sign the proposal');
    await shows(proposer, 'Power 1 of 2 in favor, 1 more needed');

    const voter = await open(urls[1]);
    await openVote(voter, 1);
    await click(voter, 'Sign the vote');
    await shows(proposer, 'For (power 2)');

    // A rejected proposal must not read as if its author had rejected it, or as if it applied.
    await draft(proposer, 'Remove a default gateway', { Account: STRANGER.address });
    await click(proposer, 'Sign the proposal');
    await proposer.getByRole('heading', { name: 'Proposal 2', level: 1 }).waitFor();
    await openVote(voter, 2, 'against');
    await click(voter, 'Sign the vote');
    await shows(proposer, 'rejected proposed by member0');
    await shows(proposer, 'This change was not made.');
    await Promise.all([proposer, voter].map(done));
  });

  await devnet.kill('SIGTERM');
}

async function onFoundedNetwork(site) {
  const view = (path, options) => site.view(path, { ...login(LOGINS.dispatcher), ...options });
  await site.replaceKeys(logins('first'));
  await proposeRisks(site);

  await site.step('says what a proposal replaces, and shows values with their units', async () => {
    await mined(propose(site.voters[2], 'setGateway', [STRANGER.address, true]));
    await mined(propose(site.voters[2], 'setParameter', [encodeBytes32String('quotaGas'), 60_000_000]));
    await mined(propose(site.voters[2], 'setValidator', [site.voters[2].address, STRANGE_KEY, 1]));
    const page = await view('', { account: site.owner });
    await draft(page, 'Change a parameter', { Parameter: 'Request fee', 'New value (wei)': '1500000000000000' });
    await shows(page, '“Request fee” becomes 0,0015 ether');
    await click(page, 'Sign the proposal');
    await shows(page, 'Power 1 of 4 in favor, 2 more needed');

    await visit(page, 'governance');
    for (const expected of ['becomes 60.000.000 gas', 'which replaces its consensus key', 'Hand member south over from admin', 'south already exists']) await shows(page, expected);
    assert.match(await card(page, 1).innerText(), /For \(power 2\):\s+(east|south).*Not voted \(power 2\):\s+(north|west)/s);
    await audit(page, 'proposals');
    await done(page);
  });

  await site.step('offers a wallet a new URL again after the user has declined it', async () => {
    const page = await view('governance', { account: site.voters[1] });
    await openVote(page, 3, 'against');
    await page.getByRole('button', { name: 'Sign the vote' }).waitFor();
    await site.replaceKeys(logins('second'));
    await page.evaluate(() => {
      const { request } = globalThis.ethereum;
      globalThis.ethereum.request = (call) => {
        if (call.method !== 'wallet_addEthereumChain') return request(call);
        globalThis.ethereum.request = request;
        return Promise.reject({ code: 4001 });
      };
    });
    await click(page, 'Sign the vote');
    await shows(page, 'The wallet may have an outdated address');
    await click(page, 'Sign the vote');
    await shows(page, 'Against (power 1)');
    assert.deepEqual(page.walletUrls, ['first', 'second'].map((name) => `${site.url}/${name}-key-of-the-wallet`));
    await done(page);
  });

  await site.step('drops private data with its role, reports a revoked login, and logs out', async () => {
    const vault = await site.add('thing', 'urn:vault', 'vault', '--private');
    const page = await view(`thing/${vault}`);
    const reading = site.quantity(41.5, '°C');
    await until('a private reading', async () => site.publish('vault', '{"temperature": 41.5}') ?? (await text(page)).includes(reading), STEP_MS_MAX);
    await page.evaluate(() => Object.assign(globalThis, { isOfFormerRoles: true }));
    await site.replaceKeys(logins('second', 'read'));
    await page.getByLabel('API key or token').first().waitFor({ state: 'attached' });
    await until('a page without the former data', () => page.evaluate(() => !globalThis.isOfFormerRoles).catch(() => false));
    await settled(page);
    assert.ok(!(await text(page)).includes(reading));

    await site.replaceKeys([]);
    await page.getByRole('heading', { name: 'Your login has ended' }).waitFor();
    assert.doesNotMatch(await text(page), /responding/);
    await page.context().close();

    // With the password in the URL, the browser has no other source for it than its own store.
    await site.replaceKeys(logins('second'));
    const leaving = await open(site.url.replace('//', `//anyone:${LOGINS.dispatcher}@`), { locale: 'de-DE', ...SIZES.phone });
    await leaving.goto(`${site.url}/#/governance`);
    await leaving.reload();
    await audit(leaving, 'logged-in');
    await click(leaving, 'Log out');
    await leaving.getByRole('heading', { name: 'You have logged out' }).waitFor();
    assert.equal(await leaving.getByRole('alert').count(), 0);
    assert.equal(await leaving.evaluate(async () => (await fetch('login', { headers: { 'x-requested-with': 'test' } })).status), 401);
  });

  await site.step('a vote that the user insists on stalls the chain, and the overview says who is missing', async () => {
    await site.stopValidator(3);
    const page = await view('', { account: site.owner, ...SIZES.phone });
    await openVote(page, 1);
    await shows(page, 'The chain would halt after this change', STEP_MS_MAX);
    await audit(page, 'vote');
    await page.getByLabel('The chain would halt').check();
    await click(page, 'Sign the vote');
    await shows(page, 'For (power 3)');
    await page.getByRole('link', { name: 'Overview' }).click();
    await shows(page, 'Consensus is stalled', STEP_MS_MAX);
    const missing = page.getByRole('row').filter({ hasText: 'missing' });
    await missing.waitFor();
    assert.match(await missing.innerText(), /west/);

    await site.voters[0].sendTransaction({ to: STRANGER.address, value: 1 });
    await shows(page, 'Pending transactions\n1');
    await done(page);
  });
}
