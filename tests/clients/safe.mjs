// Tests the Safe Protocol Kit and Safe's contracts with a 2-of-3 account.
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import Safe from '@safe-global/protocol-kit';
import { ContractFactory, HDNodeWallet, Interface, JsonRpcProvider, Mnemonic, parseEther } from 'ethers';
import { MNEMONIC, assert, endpoints, finish, step, until } from './report.mjs';
import { compile } from './solidity.mjs';
import { World, library } from './world.mjs';

const { http } = endpoints();
const require = createRequire(import.meta.url);
const provider = new JsonRpcProvider(http, undefined, { cacheTimeout: -1, pollingInterval: 50 });
const { chainId } = await provider.getNetwork();
const owners = [0, 1, 2].map((index) => HDNodeWallet.fromMnemonic(Mnemonic.fromPhrase(MNEMONIC), `m/44'/60'/0'/0/${index}`));
const [first, second, third] = owners;
const friend = '0x000000000000000000000000000000000005afe0';
const contracts = {};
let address;

/// Polls for a receipt. `waitForTransaction` can miss its block, and an idle development node makes no further one.
const receiptOf = (hash) => until('the receipt', () => provider.getTransactionReceipt(hash));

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
  assert.equal((await receiptOf(hash)).status, 1);
  assert.equal(await provider.getBalance(friend), 12345n);
});

await step('signs an agreement as a colleague, but not beyond its limit or after its rights are taken back', async () => {
  // The company has deployed the Safe's factory, so the Safe belongs to its member.
  const company = first.connect(provider);
  const supplier = third.connect(provider);
  const call = (method, request) => provider.send(`pervade_${method}`, [request]);
  const send = async (signer, { transactions }) => {
    for (const { to, data, value } of transactions) await (await signer.sendTransaction({ to, data, value })).wait();
  };
  const grant = async (rights) => send(company, await call('prepareAgreementAction', { kind: 'setMandate', account: company.address, mandate: { colleague: address, ...rights } }));
  const upTo = (limit) => grant({ canSign: true, limit, currency: 'EUR' });
  const approved = async (method, request) => {
    const overrides = (await call(method, request)).findings.map(({ code }) => code);
    return call(method, { ...request, overrides });
  };
  const agreements = new Interface(compile(library, 'IAgreements.sol').abi);
  const fails = ({ to, data, value }, name) => assert.rejects(provider.call({ from: address, to, data, value }), (error) => agreements.parseError(error.data).name === name);

  const world = new World(supplier);
  const { mappingId } = await world.define('models/climate/model.json', 'models/climate/json-sensor.mapping.json');
  const room = await world.device('safe-room', { state: { 'pervade:mapping': mappingId } });
  const offer = {
    terms: { ...JSON.parse(readFileSync(new URL('../contracts/RentTerms.json', import.meta.url))), units: { perDay: 'money', maxStepSeconds: 'duration' } },
    title: 'A room for the Safe', supplier: supplier.address, customer: company.address, currency: 'EUR', highest: '100', start: '+1d', period: '24h', periods: 2,
    sources: [{ device: room.id, property: 'Temperature' }], parameters: { perDay: '100', quirk: '0', maxStepSeconds: '24h' },
  };
  await send(supplier, await approved('draftAgreement', { account: supplier.address, offer }));
  const { agreements: [{ id: agreement }] } = await call('getAgreements', { search: offer.title });

  await upTo('200');
  const { transactions } = await approved('reviewAgreement', { account: address, agreement });
  await upTo('199.99');
  await fails(transactions[0], 'BeyondMandate');
  await upTo('200');
  const safe = await kit(first, { safeAddress: address });
  const batch = await safe.createTransaction({ transactions: transactions.map(({ to, data, value }) => ({ to, data, value: BigInt(value).toString() })) });
  const { hash } = await safe.executeTransaction(await (await kit(second, { safeAddress: address })).signTransaction(batch));
  assert.equal((await receiptOf(hash)).status, 1);
  const { summary, history, actions } = await call('getAgreement', { account: address, agreement });
  assert.equal(summary.status, 'active');
  assert.equal(history.find(({ text }) => text.includes('accepted')).by.toLowerCase(), address.toLowerCase());

  const [notice] = actions.find(({ kind }) => kind === 'giveNotice').transactions;
  await grant({});
  await fails(notice, 'WrongRole');
});

finish();
