import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { parseEther } from 'ethers';
import { start } from '../chain.js';
import { deploy } from '../solidity.js';
import { Thing } from '../thing.js';

const SENSOR = 'urn:example:thermometer';
let chain, services, sensor, service, contract;

const deployVersion = () => deploy('src/NAME.sol', [sensor.owner.address, SENSOR], chain.account(1));

before(async () => {
  chain = await start();
  services = await deploy('src/pervade/Services.sol', [], chain.account(0));
  sensor = await Thing.register(SENSOR, ['temperature'], chain.account(0));
  const first = await deployVersion();
  service = await deploy('src/pervade/Service.sol', [services.target, 'NAME', first.target], chain.account(1));
  contract = first.attach(await services.find('NAME'));
  await sensor.allow(contract);
});
after(() => chain.stop());

const ask = async () => (await contract.ask({ value: parseEther('0.1') })).wait();

test('stores the reading of the sensor', async () => {
  await ask();
  await sensor.respond('21.5');
  assert.equal((await contract.latest()).value, '21.5');
});

test('stores the failure code of a failed request', async () => {
  await ask();
  await sensor.respond('', 2);
  assert.equal(await contract.failure(), 2n);
});

test('withdraws unused funds', async () => {
  const [free] = await sensor.things.balanceOf(contract);
  await (await contract.withdraw(chain.account(1), free)).wait();
  assert.deepEqual([...(await sensor.things.balanceOf(contract))], [0n, 0n]);
});

test('the next version inherits the data and an open request', async () => {
  await ask();
  await (await service.upgradeTo(await deployVersion())).wait();
  assert.equal((await contract.latest()).value, '21.5');
  await sensor.respond('22');
  assert.equal((await contract.latest()).value, '22');
});
