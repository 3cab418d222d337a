// Tests the explorer's fleets, alarms, charts, downloads and wallet actions on a founded network with a login. browser.mjs runs these steps.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { ContractFactory, concat, id, keccak256, toUtf8Bytes, zeroPadValue } from 'ethers';
import { Carriers, DEAD, LOGINS, ROOM_MESSAGES, STALE, TEMPERATURE, TRUCKS, TRUCK_MESSAGES, WARM } from './carriers.mjs';
import { testCompanies } from './company.mjs';
import { addDevice, connectWallet, fillGrant, sign } from './explorer/owner-steps.mjs';
import { SIZES, audit, done, open, shows, step, text } from './pages.mjs';
import { assert, until } from './report.mjs';
import { World, encode } from './world.mjs';

/// The timeout of steps that send several transactions or restart a node.
const LONG_STEP_MS_MAX = 120_000;

const button = (page, name) => page.getByRole('button', { name, exact: true });
const names = (page, table = 'things') => page.locator(`table.${table} tbody th`).allInnerTexts();
const lists = (page, expected, table) => until(`the rows ${expected}`, async () => (await names(page, table)).join() === expected.join());
const loginOf = (password) => ({ httpCredentials: { username: 'anyone', password } });
const truck = (number) => `Truck ${number}`;

async function download(page, name) {
  const [file] = await Promise.all([page.waitForEvent('download'), button(page, name).click()]);
  return readFileSync(await file.path(), 'utf8');
}

export async function testOperations(binary) {
  const net = new Carriers(binary);
  const view = (path, options) => open(`${net.url}/#/${path}`, { ...loginOf(LOGINS.dispatcher), ...options });
  const alarms = async (filter) => (await net.call('pervade_getAlarms', filter)).alarms;

  await step('starts two members with a fleet, a contract and readings', async () => {
    await net.start();
    await net.register();
    await net.watch();
    await net.drive();
    await until('the alarms', async () => (await alarms({})).length === 5);
  }, 2 * LONG_STEP_MS_MAX);
  const watchdog = net.watchdog.target;

  await step('uses only an ABI that the creator or its member has registered', async () => {
    // The outsider's row is ignored for the member's contract, and counts for its own only with the right nonce.
    const { database } = new World(net.outsider);
    const own = await (await new ContractFactory([], '0x60016000f3', net.outsider).deploy()).waitForDeployment();
    const { nonce } = own.deploymentTransaction();
    const table = id('pervade.abi');
    await (await database.open(table)).wait();
    const claim = async (contract, row, heading) => {
      await (await database.put(keccak256(concat([zeroPadValue(net.outsider.address, 32), table])), table, zeroPadValue(contract, 32), toUtf8Bytes(JSON.stringify({ abi: [], ...row })))).wait();
      const page = await view(`account/${contract}`);
      await shows(page, heading);
      await done(page);
    };
    await claim(watchdog, { name: 'Forged', nonce }, 'not registered');
    await claim(own.target, { name: 'Forged', nonce: nonce + 1 }, 'not registered');
    await claim(own.target, { name: 'Own', nonce }, 'Own contract');
    assert.throws(() => net.command(0, 'contract', 'register-abi', watchdog, net.artifact), /may not register the ABI/);
    assert.match(net.command(1, 'contract', 'register-abi', watchdog, net.artifact), /registered +Watchdog at/);
  }, LONG_STEP_MS_MAX);

  for (const [size, screen] of Object.entries(SIZES)) {
    await step(`lists, sorts, filters and maps a fleet, ${size}`, async () => {
      const page = await view('things', screen);
      await shows(page, `${TRUCKS + 1} things`);
      await audit(page, 'things');
      await page.getByRole('link', { name: 'Truck fleet' }).click();
      await page.getByRole('heading', { name: 'Truck fleet', level: 1 }).waitFor();
      await shows(page, 'Owned by nordfrost');
      await audit(page, 'fleet');
      assert.deepEqual((await names(page)).slice(0, 5), [7, 22, 1, 2, 3].map(truck));
      await button(page, 'Name').click();
      await lists(page, Array.from({ length: TRUCKS }, (_, index) => truck(index + 1)));
      for (const sign of [-1, 1]) {
        await page.getByRole('button', { name: 'temperature' }).click();
        await until('the order by temperature', async () => {
          const degrees = (await page.locator('table.things tbody td:nth-child(4)').allInnerTexts()).map(parseFloat);
          return degrees.every((value, index) => index === 0 || sign * (value - degrees[index - 1]) >= 0);
        });
      }
      for (const [tile, expected] of [['Offline 1', [DEAD]], ['Stale 1', [STALE]], ['In alarm 2', WARM.toReversed()]]) {
        await button(page, tile).click();
        await lists(page, expected.map(truck));
      }
      await page.getByLabel('Filter things').fill('TRUCK 7');
      await lists(page, [truck(7)]);
      const csv = (await download(page, 'Download CSV')).split('\r\n');
      assert.match(csv[0], /^id,title,status,open_alarms,last_reading,.*temperature \(Cel\)/);
      assert.match(csv[1], /^urn:example:truck-7,Truck 7,online,2,/);
      await until('one marker', async () => (await page.locator('.cluster').count()) === 1);
      await page.locator('.cluster circle').click();
      await page.getByRole('heading', { name: truck(7), level: 1 }).waitFor();
      await done(page);
    }, LONG_STEP_MS_MAX);

    await step(`charts readings with their limit, in a time range and in either units, ${size}`, async () => {
      const page = await view(`thing/${net.trucks[7]}`, { ...screen, locale: 'en-US', timezoneId: 'Europe/Berlin' });
      const chart = (limit) => page.getByRole('img', { name: new RegExp(`Limit: ${limit}$`) }).waitFor();
      await chart('8\\s°C');
      await shows(page, '2 excursions');
      await shows(page, `${TRUCK_MESSAGES} readings`);
      await shows(page, 'none, so it does not sign its messages');
      await audit(page, 'thing');
      await page.getByLabel('Units').selectOption('US units');
      await chart('46.4\\s°F');
      await page.reload();
      await shows(page, 'rises above 46.4 °F');
      await page.getByLabel('Units').selectOption('Model units');
      await button(page, '1 h').click();
      await shows(page, '1 excursion,');
      await button(page, 'Custom').click();
      await page.getByLabel('To', { exact: true }).fill('2001-01-01T00:00');
      await shows(page, 'No readings in this range');
      await button(page, 'All').click();
      const rows = (await download(page, 'Download CSV')).trim().split('\r\n');
      assert.equal(rows.length, 1 + 3 * TRUCK_MESSAGES);
      assert.match(rows[1], /,(payload|message),false$/);
      assert.ok(rows[1].includes(`Z,${TEMPERATURE},4.2,Cel,${net.trucks[7]},`), rows[1]);
      const file = join(net.directory, `${size}.proof.jsonl`);
      page.once('dialog', (dialog) => dialog.accept());
      writeFileSync(file, await download(page, 'Download proof'));
      // The page has recorded the question, because the other trucks' readings are in the same transactions.
      assert.match(page.errors.pop(), /dialog: The proof also shows the readings of other things/);
      assert.match(net.command(0, 'verify', file, '--from-genesis', join(net.directory, 'genesis.json')), new RegExp(`verified +${3 * TRUCK_MESSAGES} readings`));
      await done(page);
    }, LONG_STEP_MS_MAX);

    await step(`lists alarms, and decodes the contract behind them, ${size}`, async () => {
      const page = await view('', screen);
      await shows(page, 'Open alarms');
      await audit(page, 'overview');
      await page.getByRole('link', { name: 'Alarms 3' }).click();
      await lists(page, [22, 7, 7].map(truck), 'alarms');
      await shows(page, '9.3 °C, above 8 °C');
      await shows(page, 'above 8 °C for 20 minutes');
      await button(page, 'Closed').click();
      await lists(page, ['Cold room', truck(7)], 'alarms');
      await button(page, 'All').click();
      await until('all alarms', async () => (await names(page, 'alarms')).length === 5);
      await audit(page, 'alarms');
      await page.goto(`${net.url}/#/account/${watchdog}`);
      await shows(page, 'Watchdog contract of freshmart');
      await shows(page, `emitted PenaltyDue: thing Truck 22, carrier nordfrost …${net.nordfrost.address.slice(-4).toLowerCase()}, amount 0.25 × 10¹⁸`);
      await shows(page, 'penalties\n5');
      await audit(page, 'contract');
      await done(page);
    }, LONG_STEP_MS_MAX);
  }

  await step('keeps a single spike among many readings, and zooms in on it', async () => {
    const page = await view(`thing/${net.room}`);
    await shows(page, `1 excursion. ${ROOM_MESSAGES.toLocaleString('en-GB')} readings, 3 °C to 12.5 °C. Each point is the mean`);
    const { x, y, width, height } = await page.locator('.u-over').boundingBox();
    await page.mouse.move(x + 0.4 * width, y + height / 2);
    await page.mouse.down();
    await page.mouse.move(x + 0.6 * width, y + height / 2, { steps: 4 });
    await page.mouse.up();
    await shows(page, '1 excursion, about 1 minute beyond the limit');
    await button(page, 'Reset zoom').click();
    await shows(page, 'Each point is the mean');
    await done(page);
  });

  await step('closes an alarm when its value is back, its device reports again or its trigger ends', async () => {
    const page = await view('alarms');
    await lists(page, [22, 7, 7].map(truck), 'alarms');
    await net.publish([net.message(net.trucks[22], 0, { temp: 5 }), net.message(net.trucks[1], 0, { temp: 5 })]);
    await lists(page, [7, 7].map(truck), 'alarms');
    // An excursion in a backlog is listed, but is not open.
    await net.publish([net.message(net.trucks[1], 30, { temp: 15 })]);
    const [late] = await until('the late alarm', async () => (await alarms({ thing: net.trucks[1] })).length > 0 && alarms({ thing: net.trucks[1] }));
    assert.deepEqual([late.late, late.open, late.value], [true, false, 15]);
    await (await net.watchdog.silence(net.trucks[2], 2)).wait();
    await shows(page, 'No reading for 2 seconds');
    assert.equal((await net.call('pervade_getCatalog', { thing: net.trucks[2] })).things[0].status, 'offline');
    await net.publish([net.message(net.trucks[2], 0, { temp: 5 })]);
    await until('a closed alarm', async () => (await alarms({ thing: net.trucks[2], open: false })).length > 0);
    const [{ triggerId }] = await until('the second silence', async () => (await alarms({ thing: net.trucks[2] })).length === 2 && alarms({ thing: net.trucks[2], open: true }));
    await (await net.watchdog.stop(triggerId)).wait();
    await lists(page, [7, 7].map(truck), 'alarms');
    await page.goto(`${net.url}/#/thing/${net.trucks[2]}`);
    await shows(page, 'ended');
    await done(page);
  }, LONG_STEP_MS_MAX);
  const lastAlarmBlock = await net.provider.getBlockNumber();

  const grant = async (page) => {
    await connectWallet(page);
    await fillGrant(page, net.outsider.address, { check: ['invoke:'] });
    await sign(page, 'Sign the grant');
  };
  const revoke = async (page) => {
    await page.getByRole('listitem').filter({ hasText: 'invoke' }).getByRole('button', { name: 'Revoke' }).click();
    await sign(page, 'Revoke access');
  };

  for (const [size, screen] of Object.entries(SIZES)) {
    const owner = { ...screen, account: net.nordfrost };

    await step(`adds a fleet from a sample, and approves a waiting device, ${size}`, async () => {
      const page = await view('add', owner);
      await page.getByLabel('Messages from the device').fill('{"data": {"temp_f": 41, "humidity": 61}, "battery": 3}');
      await page.locator('main').getByLabel('Model').selectOption('urn:pervade:model:climate:1');
      await shows(page, '5 °C');
      await page.getByLabel('Unit of data.temp_f').selectOption('kg');
      await until('a preview without the temperature', async () => !(await text(page)).includes('5 °C'));
      await page.getByLabel('Unit of data.temp_f').selectOption('Cel');
      await shows(page, '41 °C');
      await audit(page, 'add');
      assert.equal(await page.locator('input[name=audience]:invalid').count(), 2, 'no audience is preselected');
      await page.getByLabel('Private: ').check();
      assert.ok(await button(page, 'Review').isDisabled());
      await addDevice(page, undefined, { name: `Freezer ${size}`, id: `urn:example:${size}:{{N}}`, topic: `${net.broker}/${size}/{{N}}` });
      await shows(page, 'Every present and future member can read');
      await sign(page, 'Register');
      await page.getByRole('heading', { name: `Freezer ${size} fleet`, level: 1 }).waitFor({ timeout: LONG_STEP_MS_MAX });
      const publish = () => net.mqtt(`${size}/1`, '{"data": {"temp_f": -18.5, "humidity": 40}}');
      await until('a waiting device', async () => publish() || (await text(page)).includes('1 device waiting for approval'));
      await audit(page, 'waiting');
      await button(page, `Approve urn:example:${size}:1`).click();
      await sign(page, 'Sign the approval');
      await lists(page, [`Freezer ${size} 1`]);
      publish();
      await shows(page, '-18.5 °C');
      await done(page);
    }, LONG_STEP_MS_MAX);

    await step(`grants and revokes access, ${size}`, async () => {
      const stranger = await view(`thing/${net.room}`, { ...screen, account: net.freshmart });
      await connectWallet(stranger);
      await stranger.getByRole('option', { name: '(browser wallet)' }).waitFor({ state: 'attached' });
      await shows(stranger, 'Only the owner');
      assert.equal(await button(stranger, 'Grant access').count(), 0);
      await done(stranger);
      const page = await view(`thing/${net.room}`, owner);
      await grant(page);
      await shows(page, 'may read, invoke, watch indefinitely');
      await audit(page, 'grant');
      await revoke(page);
      await shows(page, 'Access revoked');
      assert.equal((await net.world.things.grantOf(net.room, net.outsider.address)).operations, 0n);
      await done(page);
    }, LONG_STEP_MS_MAX);

    await step(`votes on an upgrade, and shows who is ready, ${size}`, async () => {
      const now = Math.floor(Date.now() / 1000);
      const schedules = size === 'desktop';
      const proposal = schedules ? [7, encode(['uint16', 'uint64', 'uint8'], [5, now + 60 * 86_400, 0])] : [8, '0x'];
      await (await net.governance.propose(...proposal, now + 3_600)).wait();
      const page = await view('governance', owner);
      await shows(page, schedules ? 'Activate protocol version 5' : 'Cancel the scheduled upgrade');
      await audit(page, 'governance');
      await button(page, 'Vote for').click();
      await button(page, 'Sign the vote').click();
      await shows(page, 'For (power 2)');
      await page.getByRole('link', { name: 'All proposals' }).click();
      if (schedules) {
        await shows(page, 'This node will stop then unless its operator upgrades it');
        await until('both validators', async () => (await page.locator('.readiness').getByText('not ready: version 4').count()) === 2);
      } else {
        await shows(page, 'Scheduled upgrade\nnone');
      }
      await done(page);
    }, LONG_STEP_MS_MAX);
  }

  await step('adds a single device whose readings then arrive', async () => {
    const page = await view('add', { account: net.nordfrost });
    const sample = '{"temperature": 6.5, "lat": 53.5, "lng": 10}';
    net.mqtt('van', sample);
    await page.getByLabel('Messages from the device').fill(sample);
    await shows(page, '53.50000° N 10.00000° E');
    await addDevice(page, undefined, { name: 'Van', id: 'urn:example:van', topic: `${net.broker}/van` });
    await sign(page, 'Register');
    await page.getByRole('heading', { name: 'Van', level: 1 }).waitFor({ timeout: LONG_STEP_MS_MAX });
    await shows(page, '6.5 °C');
    await done(page);
  }, LONG_STEP_MS_MAX);

  await testCompanies(net);

  await step('gives a wallet only the wallet key, and then its replacement', async () => {
    const status = async (url) => (await fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body: '{"jsonrpc":"2.0","id":1,"method":"eth_chainId"}' })).status;
    const [first, second] = ['first', 'second'].map((name) => `${net.url}/${name}-key-of-the-wallet`);
    assert.deepEqual([await status(net.url), await status(first)], [401, 200]);

    const visitor = await view('agreements', { account: net.nordfrost, ...loginOf(LOGINS.visitor) });
    await visitor.getByLabel('Acting as').selectOption({ label: 'Connect browser wallet' });
    await shows(visitor, 'Your login has no wallet key');
    assert.deepEqual(visitor.walletUrls, []);

    const page = await view(`thing/${net.room}`, { account: net.nordfrost });
    await grant(page);
    await shows(page, 'may read, invoke, watch indefinitely');
    assert.deepEqual(page.walletUrls, [first]);

    net.writeKeys('second-key-of-the-wallet');
    net.processes.node0.child.kill('SIGHUP');
    await until('the revocation', async () => (await status(first)) === 401);
    await revoke(page);
    await shows(page, 'Access revoked');
    assert.deepEqual(page.walletUrls, [first, second]);
    await done(page);
  }, LONG_STEP_MS_MAX);

  await step('rebuilds the same things and alarms after a restart', async () => {
    // A new catalog follows the last 64 blocks, and searches for the alarms before them.
    await until('more blocks', async () => (await net.provider.getBlockNumber()) > lastAlarmBlock + 64, LONG_STEP_MS_MAX);
    const catalog = () => Promise.all(['pervade_getCatalog', 'pervade_getAlarms'].map((method) => net.call(method, { fleet: net.fleet })));
    const before = await catalog();
    await net.restartNode();
    await until('the catalog', async () => !(await catalog())[0].isLoading);
    assert.deepEqual(await catalog(), before);
  }, LONG_STEP_MS_MAX);

  net.provider.destroy();
  net.stop();
}
