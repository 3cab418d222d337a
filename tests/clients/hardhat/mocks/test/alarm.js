// Runs without a node, with the same Solidity mock as the Foundry tests.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { artifacts, network } from 'hardhat';

const THINGS = '0x0000000000000000000000000000000000007101';

test('a burst raises one alarm per excursion', async () => {
  const { ethers, provider } = await network.create();
  const { deployedBytecode } = await artifacts.readArtifact('MockThings');
  await provider.request({ method: 'hardhat_setCode', params: [THINGS, deployedBytecode] });
  const things = await ethers.getContractAt('MockThings', THINGS);

  const [thing, model, property] = ['cellar', 'climate', 'urn:temperature'].map(ethers.id);
  const alarm = await ethers.deployContract('Alarm');
  await alarm.arm(thing, model, 'urn:temperature', 8, { value: ethers.parseEther('1') });
  for (const degrees of [4, 12, 3, 15, 2, 20, 21, 5, 30]) await things.receiveNumber(thing, model, property, degrees, 0);
  assert.equal(await alarm.alarms(), 0n);
  // An action that runs out of gas does not fail `endBlock`, so an estimate could be too low.
  await things.endBlock({ gasLimit: 16_000_000 });
  assert.deepEqual([await alarm.alarms(), await alarm.number()], [4n, 30n]);
});
