// Runs with `hardhat test` against a running node.
import assert from 'node:assert/strict';
import { test } from 'node:test';
import { network } from 'hardhat';

test('deploys, counts and finds the event', async () => {
  const { ethers } = await network.create('pervade');
  const counter = await ethers.deployContract('Counter', [1n]);
  await (await counter.add(2n)).wait();
  assert.equal(await counter.count(), 3n);
  const [event] = await counter.queryFilter(counter.filters.Counted());
  assert.equal(event.args.count, 3n);
});

// Hardhat's network mines each transaction before it returns the hash, so tests do not wait for receipts.
test('sees each transaction without waiting for it', async () => {
  const { ethers } = await network.create('pervade');
  const counter = await ethers.deployContract('Counter', [0n]);
  for (let count = 1n; count <= 20n; count++) {
    await counter.add(1n);
    assert.equal(await counter.count(), count);
  }
});
