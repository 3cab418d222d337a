// Tests the Safe Protocol Kit and Safe's contracts with a 2-of-3 account.
import { createRequire } from 'node:module';
import Safe from '@safe-global/protocol-kit';
import { ContractFactory, HDNodeWallet, JsonRpcProvider, Mnemonic, parseEther } from 'ethers';
import { MNEMONIC, assert, endpoints, finish, step } from './report.mjs';

const { http } = endpoints();
const require = createRequire(import.meta.url);
const provider = new JsonRpcProvider(http, undefined, { cacheTimeout: -1, pollingInterval: 50 });
const { chainId } = await provider.getNetwork();
const owners = [0, 1, 2].map((index) => HDNodeWallet.fromMnemonic(Mnemonic.fromPhrase(MNEMONIC), `m/44'/60'/0'/0/${index}`));
const [first, second] = owners;
const friend = '0x000000000000000000000000000000000005afe0';
const contracts = {};
let address;

/// Returns the Protocol Kit with `owner` as its signer.
const kit = (owner, options) =>
  Safe.init({ provider: http, signer: owner.privateKey, contractNetworks: { [chainId]: contracts }, ...options });

await step("deploys Safe's contracts", async () => {
  const deployer = first.connect(provider);
  const files = {
    safeSingletonAddress: 'SafeL2',
    safeProxyFactoryAddress: 'proxies/SafeProxyFactory',
    multiSendAddress: 'libraries/MultiSend',
    multiSendCallOnlyAddress: 'libraries/MultiSendCallOnly',
    fallbackHandlerAddress: 'handler/CompatibilityFallbackHandler',
    signMessageLibAddress: 'libraries/SignMessageLib',
    createCallAddress: 'libraries/CreateCall',
    simulateTxAccessorAddress: 'accessors/SimulateTxAccessor',
  };
  for (const [name, file] of Object.entries(files)) {
    const { abi, bytecode } = require(`@safe-global/safe-contracts/build/artifacts/contracts/${file}.sol/${file.split('/').at(-1)}.json`);
    const contract = await new ContractFactory(abi, bytecode, deployer).deploy();
    await contract.waitForDeployment();
    contracts[name] = await contract.getAddress();
  }
});

await step('creates a 2-of-3 account', async () => {
  const safeAccountConfig = { owners: owners.map((owner) => owner.address), threshold: 2 };
  const planned = await kit(first, { predictedSafe: { safeAccountConfig } });
  address = await planned.getAddress();
  const { to, value, data } = await planned.createSafeDeploymentTransaction();
  await (await first.connect(provider).sendTransaction({ to, value, data })).wait();
  const safe = await kit(first, { safeAddress: address });
  assert.deepEqual([await safe.isSafeDeployed(), await safe.getThreshold()], [true, 2]);
  assert.deepEqual(await safe.getOwners(), safeAccountConfig.owners);
});

await step('pays with two signatures but not with one', async () => {
  await (await first.connect(provider).sendTransaction({ to: address, value: parseEther('1') })).wait();
  const safe = await kit(first, { safeAddress: address });
  const payment = { to: friend, value: '12345', data: '0x' };
  const once = await safe.signTransaction(await safe.createTransaction({ transactions: [payment] }));
  await assert.rejects(safe.executeTransaction(once), /1 signature missing/);
  const twice = await (await kit(second, { safeAddress: address })).signTransaction(once);
  const { hash } = await safe.executeTransaction(twice);
  assert.equal((await provider.waitForTransaction(hash)).status, 1);
  assert.equal(await provider.getBalance(friend), 12345n);
});

finish();
