import assert from 'node:assert/strict';
import { after, before, test } from 'node:test';
import { ZeroAddress, parseEther } from 'ethers';
import { start } from '../chain.js';
import { deploy } from '../solidity.js';
import { Thing } from '../thing.js';

const SENSOR = 'urn:example:thermometer';
let chain, services, sensor, contract;

before(async () => {
  chain = await start();
  services = await deploy('src/pervade/Services.sol', [], chain.account(0));
  sensor = await Thing.register(SENSOR, ['temperature'], chain.account(0));
  contract = await deploy('src/NAME.sol', [await services.getAddress(), 'NAME', ZeroAddress, sensor.owner.address, SENSOR], chain.account(1));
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

test('the next version inherits the data and the name', async () => {
  const first = await contract.getAddress();
  const next = await deploy('src/NAME.sol', [await services.getAddress(), '', first, sensor.owner.address, SENSOR], chain.account(1));
  await (await contract.handOver(await next.getAddress())).wait();
  assert.equal((await next.latest()).value, '21.5');
  assert.equal(await services.find('NAME'), await next.getAddress());
});
