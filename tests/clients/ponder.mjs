// Tests Ponder with default settings. The indexer in contracts/examples rebuilds a table from past events, then follows
// new ones.
import { rmSync } from 'node:fs';
import { isDeepStrictEqual } from 'node:util';
import { Contract, ContractFactory, HDNodeWallet, JsonRpcProvider, Mnemonic, id as hash, toUtf8Bytes } from 'ethers';
import { Process, freePort } from '../kit/testkit.mjs';
import { MNEMONIC, assert, endpoints, finish, step, until } from './report.mjs';
import { compile } from './solidity.mjs';
import { library } from './world.mjs';

const { http } = endpoints();
const BLOCKS = 2_000;
/// The node returns up to 20,000 logs per query, and Ponder starts with ranges of 500 blocks.
const BUSY_BLOCKS = 85;
const CHANGES = 250;
const SLOW_MS_MAX = 240_000;
const DATABASE = '0x0000000000000000000000000000000000007102';

const provider = new JsonRpcProvider(http, undefined, { cacheTimeout: -1, pollingInterval: 50 });
const { chainId } = await provider.getNetwork();
const owner = HDNodeWallet.fromMnemonic(Mnemonic.fromPhrase(MNEMONIC), "m/44'/60'/0'/0/4").connect(provider);
const indexer = new URL('examples/indexer/', library);
let freight, database, url;

const shipment = (status) => ({
  status, changed: 1_700_000_000_000n, grams: 4_000_000_000n, carrier: owner.address, customer: owner.address, created: 2n ** 60n, price: 10n ** 30n,
  origin: hash('Oslo'), destination: hash('Bergen'), documents: hash('papers'),
});

/// Returns the node's rows by ID, with fields as strings.
async function rows() {
  const table = '0x' + Buffer.from('Shipment').toString('hex').padEnd(64, '0');
  const found = await provider.send('pervade_getDatabase', [database, table]);
  return Object.fromEntries(found.rows.map(({ key, fields }) => [BigInt(key), lowerCase(fields)]));
}

/// Returns Ponder's rows in the same form.
async function indexed() {
  const columns = 'id status changed grams carrier customer created price origin destination documents';
  const query = `{ shipments(limit: 100) { items { ${columns} } } }`;
  const response = await fetch(`${url}/graphql`, {
    method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ query }),
  });
  const { items } = (await response.json()).data.shipments;
  return Object.fromEntries(items.map(({ id, ...fields }) => [id, lowerCase(fields)]));
}

const lowerCase = (fields) =>
  Object.fromEntries(Object.entries(fields).map(([name, value]) => [name, String(value).toLowerCase()]));

/// Changes the status of shipment 1 `count` times in a new block.
async function change(nonce, count) {
  const data = freight.interface.encodeFunctionData('setStatuses', [1, nonce % 256, count]);
  const fees = { maxFeePerGas: 10n ** 11n, maxPriorityFeePerGas: 0n };
  const gasLimit = 60_000 + 10_000 * count;
  const transaction = { type: 2, chainId, to: await freight.getAddress(), nonce, data, gasLimit, ...fees };
  const receipt = await provider.send('eth_sendRawTransactionSync', [await owner.signTransaction(transaction)]);
  assert.equal(receipt.status, '0x1');
}

await step(`changes shipments in ${BLOCKS} blocks`, async () => {
  const { abi, bytecode } = compile(new URL('../contracts/', import.meta.url), 'ReportedFreight.sol');
  freight = await (await new ContractFactory(abi, bytecode, owner).deploy()).waitForDeployment();
  database = await freight.database();
  for (const status of [1, 2, 3]) await (await freight.create(shipment(status))).wait();
  const first = await owner.getNonce();
  for (let index = 0; index < BLOCKS; index++) await change(first + index, index < BUSY_BLOCKS ? CHANGES : 1);
  await assert.rejects(provider.getLogs({ address: DATABASE, fromBlock: 0 }), /query returned more than/);
}, SLOW_MS_MAX);

await step('Ponder splits the range and indexes the same rows', async () => {
  const port = await freePort();
  rmSync(new URL('.ponder', indexer), { recursive: true, force: true });
  const options = ['start', '--schema', 'shipments', '--port', port, '--hostname', '127.0.0.1'];
  const ponder = new Process(process.execPath, ['node_modules/ponder/dist/esm/bin/ponder.js', ...options], {
    cwd: indexer,
    env: { ...process.env, RPC_URL: http, CHAIN_ID: chainId, DATABASE: database, PONDER_TELEMETRY_DISABLED: 'true' },
  });
  url = `http://127.0.0.1:${port}`;
  await ponder.serves(`${url}/ready`, SLOW_MS_MAX);
  // Ponder's backfill ends 30 blocks before the head, so wait for the rest.
  const wanted = await rows();
  assert.equal(Object.keys(wanted).length, 3);
  await until('the rows', async () => isDeepStrictEqual(await indexed(), wanted), SLOW_MS_MAX);
}, SLOW_MS_MAX);

await step('Ponder follows new changes', async () => {
  await (await freight.create(shipment(9))).wait();
  await (await freight.remove(2)).wait();
  await (await freight.setStatus(4, 10)).wait();
  const wanted = await rows();
  assert.deepEqual([Object.keys(wanted), wanted[4].status], [['1', '3', '4'], '10']);
  await until('the changes', async () => isDeepStrictEqual(await indexed(), wanted), SLOW_MS_MAX);
}, SLOW_MS_MAX);

await step('Ponder reads the values in Observed logs', async () => {
  const semantics = new Contract('0x0000000000000000000000000000000000007103', [
    'function defineModel(string, (bytes32, string, uint8, string, int8, int256, int256)[]) returns (bytes32)',
    'function defineMapping(bytes32, uint8, bytes) returns (bytes32)',
    'function record(bytes32, bytes32, bytes)',
  ], owner);
  const send = async (method, ...args) => {
    const result = await method.staticCall(...args);
    await (await method(...args)).wait();
    return result;
  };
  const property = (iri, unit, exponent) => [hash(iri), iri, 0, unit, exponent, -100_000, 100_000];
  const model = await send(semantics.defineModel, 'urn:example:indexed', [property('urn:t', 'Cel', -2), property('urn:h', '%', 0)]);
  const program = { observations: [{ property: 'urn:t', value: '$.t' }, { property: 'urn:h', value: '$.h' }] };
  const mapping = await send(semantics.defineMapping, model, 0, toUtf8Bytes(JSON.stringify(program)));
  await send(semantics.record, mapping, hash('indexed'), toUtf8Bytes('{"t":-3.25,"h":40}'));
  const query = `{ readings(where: { subject: "${hash('indexed')}" }) { items { property value unit } } }`;
  const wanted = [{ property: hash('urn:t'), value: -3.25, unit: 'Cel' }, { property: hash('urn:h'), value: 40, unit: '%' }];
  await until('the readings', async () => {
    const response = await fetch(`${url}/graphql`, {
      method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify({ query }),
    });
    return isDeepStrictEqual((await response.json()).data.readings.items, wanted);
  }, SLOW_MS_MAX);
}, SLOW_MS_MAX);

finish();
