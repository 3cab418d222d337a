// Tests web3.js 4, which is still widely used, against a development node.
import { readFileSync } from 'node:fs';
import { HDNodeWallet, Mnemonic } from 'ethers';
import { Web3 } from 'web3';
import { MNEMONIC, assert, endpoints, finish, step, until } from './report.mjs';

const { http, ws } = endpoints();
const token = JSON.parse(readFileSync(new URL('../contracts/Token.json', import.meta.url)));
const { privateKey } = HDNodeWallet.fromMnemonic(Mnemonic.fromPhrase(MNEMONIC), "m/44'/60'/0'/0/2");
const friend = '0x000000000000000000000000000000000003eb34';
const web3 = new Web3(http);
const [{ address: owner }] = web3.eth.accounts.wallet.add(privateKey);
let contract;

await step('sends ether', async () => {
  const before = await web3.eth.getBalance(friend);
  const receipt = await web3.eth.sendTransaction({ from: owner, to: friend, value: 12345n });
  assert.equal(receipt.status, 1n);
  assert.equal((await web3.eth.getBalance(friend)) - before, 12345n);
});

await step('deploys an ERC-20, transfers, finds the event', async () => {
  const deployment = new web3.eth.Contract(token.abi).deploy({ data: token.bytecode, arguments: [1000n] });
  contract = await deployment.send({ from: owner });
  const { events } = await contract.methods.transfer(friend, 7n).send({ from: owner });
  assert.equal(events.Transfer.returnValues.value, 7n);
  assert.equal(await contract.methods.balanceOf(friend).call(), 7n);
  const past = await contract.getPastEvents('Transfer', { filter: { to: friend }, fromBlock: 0 });
  assert.deepEqual(past.map(({ returnValues }) => returnValues.value), [7n]);
});

await step('decodes a custom error', async () => {
  const spend = contract.methods.transferFrom(owner, friend, 1n);
  await assert.rejects(spend.call({ from: friend }), (error) => {
    assert.equal(error.cause?.errorName, 'InsufficientAllowance');
    return true;
  });
});

await step('follows heads and logs by WebSocket', async () => {
  const live = new Web3(ws);
  const heads = [];
  const values = [];
  (await live.eth.subscribe('newHeads')).on('data', (head) => heads.push(head.number));
  const watched = new live.eth.Contract(token.abi, contract.options.address);
  const transfers = watched.events.Transfer();
  await new Promise((subscribed) => transfers.on('connected', subscribed));
  transfers.on('data', ({ returnValues }) => values.push(returnValues.value));
  const { blockNumber } = await contract.methods.transfer(friend, 8n).send({ from: owner });
  await until('the head', () => heads.includes(blockNumber));
  await until('the log', () => values.includes(8n));
  live.provider.disconnect();
});

finish();
