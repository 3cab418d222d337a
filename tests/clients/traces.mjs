// Compares the traces of the same transactions on Pervade and anvil, field by field.
//
//     traces.mjs HTTP_URL WS_URL ANVIL [BLOCKS]    requires a fresh development node and the path to anvil
//
// Each block has one transaction. Both chains start with the same accounts, and anvil is given the base fee and fee
// recipient of Pervade's blocks, so that all balances match.
import { isDeepStrictEqual } from 'node:util';
import { HDNodeWallet, Interface, Mnemonic, getCreateAddress, toQuantity } from 'ethers';
import { Process, freePort } from '../kit/testkit.mjs';
import { MNEMONIC, assert, endpoints, finish, step, until } from './report.mjs';
import { compile } from './solidity.mjs';

const { http } = endpoints();
const [anvilProgram, blocksText = '1000'] = process.argv.slice(4);
const BLOCKS = Number(blocksText);
const RUN_MS_MAX = 20 * 60_000;

/// The trace requests that are sent to both nodes for each transaction.
const TRACE_REQUESTS = {
  steps: (hash) => ['debug_traceTransaction', [hash, { enableMemory: true, enableReturnData: true }]],
  calls: (hash) => ['debug_traceTransaction', [hash, { tracer: 'callTracer', tracerConfig: { withLog: true } }]],
  topCall: (hash) => ['debug_traceTransaction', [hash, { tracer: 'callTracer', tracerConfig: { onlyTopCall: true } }]],
  before: (hash) => ['debug_traceTransaction', [hash, { tracer: 'prestateTracer' }]],
  changes: (hash) => ['debug_traceTransaction', [hash, { tracer: 'prestateTracer', tracerConfig: { diffMode: true } }]],
  selectors: (hash) => ['debug_traceTransaction', [hash, { tracer: '4byteTracer' }]],
  parity: (hash) => ['trace_transaction', [hash]],
};

/// The reasons for known differences. Any difference that is not in `KNOWN` fails the test.
const EMPTY = 'like geth, Pervade omits empty fields';
const PRECOMPILES = "calls to Ethereum's precompiles are omitted";
const isPrecompile = (address) => BigInt(address ?? -1) > 0n && BigInt(address ?? -1) <= 0x100n;
/// Filters that are applied to anvil's responses before the comparison.
const ANVIL_FILTERS = {
  parity: (calls) => calls.filter(({ action }, index) => index === 0 || !isPrecompile(action.to)),
};
const KNOWN = {
  'steps structLogs[].returnData': EMPTY,
  'steps structLogs[].memory': EMPTY,
  'steps structLogs[].refund': EMPTY,
  'calls gas': 'like geth, Pervade reports the full gas limit; anvil subtracts the intrinsic gas',
  'topCall gas': 'see calls gas',
  'before *.balance': 'anvil reports 0 for funded accounts; checked against eth_getBalance at the parent block instead',
  'before *': 'like geth, Pervade omits accounts that did not exist; checked against the parent block instead',
  'changes pre.*.balance': 'see before *.balance',
  'changes post.*.balance': 'see before *.balance',
  'selectors *': `like geth: ${PRECOMPILES}`,
  'parity [].subtraces': `like Parity: ${PRECOMPILES}, but anvil counts them`,
  'parity [].result.output': 'a reverted creation has an output and no contract',
  'parity [].result.address': 'see result.output',
  'parity [].result.code': 'see result.output',
  'parity [].blockHash': 'the headers have different timestamps',
};

async function batch(url, calls) {
  const body = calls.map(([method, params], id) => ({ jsonrpc: '2.0', id, method, params }));
  const response = await fetch(url, { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) });
  return (await response.json()).sort((a, b) => a.id - b.id).map(({ result, error }) => (error ? { error } : result));
}

async function call(url, method, ...params) {
  const [result] = await batch(url, [[method, params]]);
  if (result?.error?.code) throw new Error(`${method}: ${result.error.message}`);
  return result;
}

/// Calls `found` with the path and both values of each field that differs.
function compare(path, ours, theirs, found) {
  if (isDeepStrictEqual(ours, theirs)) return;
  const both = [ours, theirs];
  if (both.every(Array.isArray) && ours.length === theirs.length) {
    ours.forEach((item, index) => compare(`${path}[]`, item, theirs[index], found));
  } else if (both.every((value) => value && typeof value === 'object' && !Array.isArray(value))) {
    for (const name of new Set(both.flatMap(Object.keys))) {
      // Addresses and storage slots are keys too, so group them under a wildcard.
      const field = name.startsWith('0x') ? '*' : name;
      compare(path ? `${path}.${field}` : field, ours[name], theirs[name], found);
    }
  } else {
    found(path, ours, theirs);
  }
}

const { abi, bytecode } = compile(new URL('../contracts/', import.meta.url), 'Traced.sol', { allowed: ['5159'] });
const traced = new Interface(abi);
const chainId = Number(await call(http, 'eth_chainId'));
const account = (index) => HDNodeWallet.fromMnemonic(Mnemonic.fromPhrase(MNEMONIC), `m/44'/60'/0'/0/${index}`);
const senders = [1, 2, 3, 4].map(account);
const contract = getCreateAddress({ from: senders[0].address, nonce: 0 });
const nonces = new Map(senders.map((sender) => [sender, 0]));
const hashes = [];
let url;

/// Returns the transaction for a block, cycling through the scenarios.
function transaction(block) {
  if (block === 0) return { data: bytecode, gasLimit: 3_000_000 };
  const invoke = (name, ...inputs) => ({ to: contract, data: traced.encodeFunctionData(name, inputs) });
  const kinds = [
    () => ({ to: account(9).address, value: block }),
    () => ({ ...invoke('calls', block), value: 2 * block }),
    () => invoke('caught', block),
    () => invoke('fails', block),
    () => ({ ...invoke('creates', block), value: block }),
    () => invoke('deep', block % 12),
    () => invoke('hashes', block),
    () => ({ ...invoke('calls', block), gasLimit: 40_000 }),
    () => ({ data: '0x60016000fd' }),
    () => ({ data: '0x' + '5b'.repeat(block % 50) + 'fe' }),
    () => ({ to: '0x' + '0'.repeat(39) + '4', data: '0x' + '01'.repeat(block % 70) }),
  ];
  return kinds[block % kinds.length]();
}

function sign(block) {
  const sender = senders[block === 0 ? 0 : block % senders.length];
  const nonce = nonces.get(sender);
  nonces.set(sender, nonce + 1);
  const price = 20_000_000_000n + BigInt(block);
  const fees = [
    { type: 0, gasPrice: price },
    { type: 1, gasPrice: price, accessList: [{ address: contract, storageKeys: ['0x' + '0'.repeat(64)] }] },
    { type: 2, maxFeePerGas: price, maxPriorityFeePerGas: price },
  ][block % 3];
  return sender.signTransaction({ chainId, nonce, gasLimit: 1_000_000, ...fees, ...transaction(block) });
}

await step('anvil starts', async () => {
  const port = await freePort();
  const anvil = new Process(anvilProgram, ['--silent', '--port', port, '--chain-id', chainId, '--steps-tracing']);
  url = `http://127.0.0.1:${port}`;
  await anvil.ready(() => call(url, 'eth_chainId'));
});

await step(`${BLOCKS} transactions have the same receipts on both nodes`, async () => {
  for (let block = 0; block < BLOCKS; block++) {
    const raw = await sign(block);
    const { transactionHash, blockNumber, gasUsed, status } = await call(http, 'eth_sendRawTransactionSync', raw);
    const { baseFeePerGas, miner } = await call(http, 'eth_getBlockByNumber', blockNumber, false);
    await call(url, 'anvil_setCoinbase', miner);
    await call(url, 'anvil_setNextBlockBaseFeePerGas', baseFeePerGas);
    await call(url, 'eth_sendRawTransaction', raw);
    const theirs = await until('its receipt', () => call(url, 'eth_getTransactionReceipt', transactionHash));
    assert.deepEqual([theirs.blockNumber, theirs.gasUsed, theirs.status], [blockNumber, gasUsed, status], `block ${block}`);
    hashes.push(transactionHash);
  }
  assert.equal(await call(http, 'eth_blockNumber'), toQuantity(BLOCKS));
}, RUN_MS_MAX);

const differences = new Map();
await step('compares the traces', async () => {
  for (const [index, hash] of hashes.entries()) {
    const requests = Object.values(TRACE_REQUESTS).map((build) => build(hash));
    const [ours, theirs] = await Promise.all([batch(http, requests), batch(url, requests)]);
    Object.keys(TRACE_REQUESTS).forEach((tracer, at) => {
      const seen = new Set();
      const other = ANVIL_FILTERS[tracer]?.(theirs[at]) ?? theirs[at];
      compare('', ours[at], other, (field, own, other) => {
        const key = `${tracer} ${field}`;
        const known = differences.get(key) ?? { tracer, field, traces: 0, example: { block: index + 1, own, other } };
        if (!seen.has(key)) known.traces += 1;
        seen.add(key);
        differences.set(key, known);
      });
    });
  }
}, RUN_MS_MAX);

await step('the prestate matches the state of the parent block', async () => {
  for (const [index, hash] of hashes.entries()) {
    const [ours, theirs] = await Promise.all([http, url].map((node) => batch(node, [TRACE_REQUESTS.before(hash)]).then(([accounts]) => accounts)));
    const accounts = [...new Set([...Object.keys(ours), ...Object.keys(theirs)])];
    const before = toQuantity(index);
    const methods = ['eth_getBalance', 'eth_getTransactionCount', 'eth_getCode'];
    const found = await batch(http, accounts.flatMap((address) => methods.map((method) => [method, [address, before]])));
    accounts.forEach((address, at) => {
      const [balance, nonce, code] = found.slice(3 * at, 3 * at + 3);
      const { balance: known = '0x0', nonce: count = 0, code: text = '0x' } = ours[address] ?? {};
      assert.deepEqual([known, count, text], [balance, Number(nonce), code], `block ${index + 1}, ${address}`);
    });
  }
}, RUN_MS_MAX);

const short = (value) => (JSON.stringify(value) ?? 'nothing').slice(0, 120);
for (const { tracer, field, traces, example } of differences.values()) {
  const reason = KNOWN[`${tracer} ${field}`] ?? 'UNKNOWN';
  console.log(`     ${tracer} ${field}: ${traces} traces, in block ${example.block} ${short(example.own)}, anvil ${short(example.other)}: ${reason}`);
}
for (const tracer of Object.keys(TRACE_REQUESTS)) {
  await step(`${tracer}: ${hashes.length} traces match except for known differences`, () => {
    const fields = [...differences.values()].filter((item) => item.tracer === tracer).map((item) => item.field);
    assert.deepEqual(fields.filter((field) => !(`${tracer} ${field}` in KNOWN)), []);
  });
}

finish();
