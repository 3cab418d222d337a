// Tests the JavaScript SDK against a development node.
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { appendFileSync, mkdtempSync, readFileSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import {
  BaseError, ContractFunctionRevertedError, createPublicClient, createWalletClient, custom, encodeAbiParameters, encodeFunctionData, encodePacked,
  hexToBytes, http as httpTransport, keccak256, parseEther, parseTransaction, stringToHex, toHex,
} from 'viem';
import { generatePrivateKey, mnemonicToAccount, privateKeyToAccount } from 'viem/accounts';
import {
  Device, PROTOCOL_VERSION, ResendBuffer, THINGS_ADDRESS, contractDatabaseAbi, ed25519Key, keyTypes, messageFromJson, messageToJson, observationsOfLog, p256Key, pervadeActions, secp256k1Key, semanticsAbi, thingsAbi,
} from 'pervade-client';
import { LightClient } from 'pervade-client/light';
import { Outbox } from 'pervade-client/outbox';
import { MNEMONIC, assert, endpoints, finish, step } from './report.mjs';
import { compile } from './solidity.mjs';

const { http } = endpoints();
const library = new URL('../../contracts/', import.meta.url);
const [account, payer] = [4, 5].map((addressIndex) => mnemonicToAccount(MNEMONIC, { addressIndex }));
const client = createWalletClient({ account, transport: httpTransport(http) }).extend(pervadeActions);
const reader = createPublicClient({ transport: httpTransport(http), pollingInterval: 50, cacheTime: 0 });
const chainId = await reader.getChainId();
const domain = await client.getSigningDomain();
const directory = mkdtempSync(join(tmpdir(), 'pervade-client-'));
const DATABASE = '0x0000000000000000000000000000000000007102';
const [TEMPERATURE, HUMIDITY] = ['Temperature', 'RelativeHumidity'].map((name) => `http://qudt.org/vocab/quantitykind/${name}`);
const description = {
  '@context': 'https://www.w3.org/2022/wot/td/v1.1', title: 'Cellar', securityDefinitions: { none: { scheme: 'nosec' } }, security: 'none',
  properties: { temperature: { type: 'number', forms: [{ href: 'https://example.com/temperature' }] } },
};
const file = (name) => readFileSync(new URL(`models/climate/${name}`, library), 'utf8');
const climate = { mapping: file('json-sensor.mapping.json'), model: file('model.json') };

/// Registers a device with an ID that is unique across runs.
async function registered(name, key = secp256k1Key()) {
  const device = new Device({ owner: account.address, id: `urn:example:javascript:${name}:${Date.now()}`, key, domain });
  await client.registerThing({ device, description });
  return device;
}

async function collect(all) {
  const found = [];
  for await (const item of all) found.push(item);
  return found;
}

const revertsWith = (name) => (error) => {
  assert.ok(error instanceof BaseError, error);
  assert.equal(error.walk((cause) => cause instanceof ContractFunctionRevertedError)?.data?.errorName, name);
  return true;
};

async function call(address, abi, functionName, args, value) {
  const hash = await client.writeContract({ address, abi, functionName, args, value, gas: 5_000_000n, chain: null });
  const receipt = await reader.waitForTransactionReceipt({ hash });
  assert.equal(receipt.status, 'success', functionName);
  return receipt;
}

await step('the SDK knows the newest protocol version, and reads it from a header', async () => {
  const { protocol } = await reader.request({ method: 'pervade_nodeStatus' });
  assert.deepEqual([PROTOCOL_VERSION, await client.getProtocolVersion()], [protocol.supported, protocol.version]);
  const upgraded = createPublicClient({ transport: custom({ request: async () => ({ nonce: '0x0003000000010005' }) }) }).extend(pervadeActions);
  assert.equal(await upgraded.getProtocolVersion(), 4);
});

await step('numbers messages consecutively and resends them', async () => {
  const options = { owner: account.address, id: 'urn:example:numbered', key: ed25519Key(), domain };
  const [device, buffer] = [new Device({ ...options, boot: 7 }), new ResendBuffer(3)];
  await assert.rejects(device.sign('1', { mapping: '0x12' }));
  const messages = await Promise.all([...'1234'].map((payload) => device.sign(payload)));
  assert.deepEqual(messages.map(({ sequence }) => sequence - 0x7_0000_0000n), [0n, 1n, 2n, 3n]);
  assert.deepEqual(messages.map((message) => buffer.push(message)), [undefined, undefined, undefined, messages[0]]);
  for (const acknowledged of [0, 2, 2]) buffer.acknowledge(messages[acknowledged]);
  assert.deepEqual(buffer.pending(), [messages[1], messages[3]]);

  const byClock = new Device(options);
  const first = (await byClock.sign('1')).sequence;
  await new Promise((resolve) => globalThis.setTimeout(resolve, 5));
  assert.equal((await byClock.sign('2')).sequence, first + 1n);
  const restarted = (await new Device(options).sign('3')).sequence;
  assert.ok(first + 1n < restarted && restarted < 2n ** 53n);
  assert.throws(() => new Device({ ...options, boot: 2 ** 32 }), RangeError);
});

await step('signs the shared test vectors', async () => {
  const lines = readFileSync(new URL('../../sdk/vectors/messages.jsonl', import.meta.url), 'utf8').trim().split('\n');
  assert.deepEqual(lines.map((line) => JSON.parse(line).keyType), keyTypes);
  for (const line of lines) {
    const { publicKey, generation, message, cose, request, response, ...file } = JSON.parse(line);
    const device = Device.fromJson(JSON.stringify(file), generation);
    assert.equal(device.key.publicKey, publicKey);
    const expected = messageFromJson(JSON.stringify(message));
    const { payload, mappingId: mapping, sequence, observedAtMs } = expected;
    const signed = await device.sign(hexToBytes(payload), { mapping, sequence, observedAtMs });
    // The vectors may end with a recovery ID, which this SDK omits.
    assert.deepEqual(signed, { ...expected, signature: expected.signature.slice(0, 130) });
    assert.deepEqual(messageFromJson(messageToJson(signed)), signed);
    const withCose = await Device.fromJson(line, generation, { cose: true }).sign(hexToBytes(payload), { mapping, sequence, observedAtMs });
    assert.deepEqual(withCose, messageFromJson(JSON.stringify(cose)));
    const answer = JSON.parse(await device.signResponse(request, response));
    assert.deepEqual(answer, { ...response, signature: response.signature.slice(0, 130) });
    const large = await device.sign('21.5', { sequence: 2n ** 64n - 1n });
    assert.deepEqual(messageFromJson(messageToJson(large)), large);
  }
});

await step('reads a file from `pervade device new`', () => {
  const text = JSON.stringify({ owner: account.address, id: 'urn:example:device:7', keyType: 'ed25519', key: `0x${'07'.repeat(32)}`, ...domain });
  const device = Device.fromJson(text);
  assert.deepEqual([device.id, device.domain, device.key.publicKey], ['urn:example:device:7', domain, ed25519Key(`0x${'07'.repeat(32)}`).publicKey]);
});

await step('an unknown or ambiguous ID is an error', async () => {
  const device = await registered('shared');
  assert.equal(await client.resolveThing(device.id), device.thing);
  await assert.rejects(client.getLatest({ thing: `${device.id}:unknown` }), /no thing with the ID/);
  const other = createWalletClient({ account: payer, transport: httpTransport(http) }).extend(pervadeActions);
  await other.registerThing({ device: new Device({ owner: payer.address, id: device.id, key: secp256k1Key(), domain }), description });
  await assert.rejects(client.getLatest({ thing: device.id }), /several things/);
  assert.equal(await other.resolveThing({ id: device.id, owner: account.address }), device.thing);
});

await step('publishes and reads values with each key type', async () => {
  const mapping = await client.defineMapping(climate);
  for (const key of [secp256k1Key(), p256Key(), ed25519Key()]) {
    const device = await registered('cellar', key);
    assert.deepEqual(await client.getLatest({ thing: device }), {});
    await client.publishMessage(await device.sign({ temperature: 21.5, humidity: 40 }, { mapping }));
    // A late observation is added to the history but does not replace the latest value.
    const yesterday = Date.now() - 86_400_000;
    const late = await client.publishMessage(await device.sign({ temperature: -3.25 }, { mapping, observedAtMs: yesterday }));
    const latest = await client.getLatest({ thing: device.id });
    assert.deepEqual(Object.entries(latest).map(([name, { value }]) => [name, value]), [[TEMPERATURE, 21.5], [HUMIDITY, 40]]);
    assert.deepEqual([latest[TEMPERATURE].exact, latest[TEMPERATURE].unit], [{ number: 2150n, exponent: -2 }, 'Cel']);
    const observations = await collect(client.getObservations({ thing: device, property: TEMPERATURE }));
    assert.deepEqual(observations.map(({ value }) => value), [21.5, -3.25]);
    assert.deepEqual([observations[1].transactionHash, observations[1].trustLevel, observations[1].time.getTime()], [late.transactionHash, 'device', yesterday]);
    const { logs } = await reader.getTransactionReceipt({ hash: late.transactionHash });
    assert.deepEqual(logs.flatMap(observationsOfLog), [{ ...observations[1], property: keccak256(stringToHex(TEMPERATURE)), possibleDuplicate: false }]);
    assert.deepEqual([latest[TEMPERATURE].timeSource, observations[1].timeSource], ['message', 'message']);
    assert.equal((await client.getObservations({ thing: device, newestFirst: true }).next()).value.value, -3.25);
  }
});

await step('finds an asset by any notation of its GS1 key', async () => {
  const mapping = await client.defineMapping({ ...climate, mapping: JSON.stringify({ ...JSON.parse(climate.mapping), subject: '$.item' }) });
  const device = await registered('reader');
  await client.publishMessage(await device.sign({ item: 'urn:epc:id:sgtin:9506000.013435.1005', temperature: 4 }, { mapping }));
  const values = async (subject) => (await collect(client.getObservations({ thing: device, subject }))).map(({ value }) => value);
  assert.deepEqual(await values('urn:epc:id:sgtin:9506000.013435.1005'), [4]);
  assert.deepEqual(await values('(01)09506000134352(21)1005'), [4]);
  assert.deepEqual(await values('urn:epc:id:sgtin:9506000.013435.1006'), []);
});

await step('explains reverts', async () => {
  const device = await registered('reverts');
  const message = await device.sign('21.5');
  await client.publishMessage(message);
  await assert.rejects(client.publishMessage(message), revertsWith('Replayed'));
  const invalid = { ...description, properties: { temperature: { forms: [] } } };
  await assert.rejects(client.registerThing({ device, description: invalid }), revertsWith('InvalidDescription'));
  await assert.rejects(client.registerThing({ device, description: invalid }), /InvalidDescription: .* Details: .*forms/);
  // Registering an owned device again updates its description.
  await client.registerThing({ device, description: { ...description, title: 'Attic' } });
  const read = { address: THINGS_ADDRESS, abi: thingsAbi, functionName: 'thingOf', args: [device.thing] };
  assert.ok((await reader.readContract(read))[5].includes(stringToHex('"Attic"').slice(2)));
});

await step('watches observations', async () => {
  const mapping = await client.defineMapping(climate);
  const device = await registered('watched');
  await client.publishMessage(await device.sign({ temperature: 1 }, { mapping }));
  const values = [];
  const fromBlock = (await reader.getBlockNumber()) + 1n;
  const received = new Promise((resolve, reject) => {
    const unwatch = client.watchObservations({
      thing: device, fromBlock, pollingInterval: 20, onError: reject,
      onObservation: ({ value }) => {
        if (values.push(value) === 3) resolve(unwatch());
      },
    });
  });
  for (const temperature of [2, 3, 4]) await client.publishMessage(await device.sign({ temperature }, { mapping }));
  await received;
  assert.deepEqual(values, [2, 3, 4]);
});

/// Returns a client whose `overrides` intercept JSON-RPC methods by name.
function intercepted(overrides) {
  const { request } = httpTransport(http)({ retryCount: 0 });
  const handle = ({ method, params }) => {
    const forward = (changed = params) => request({ method, params: changed });
    return overrides[method] ? overrides[method](forward, params) : forward();
  };
  return createPublicClient({ transport: custom({ request: handle }, { retryCount: 0 }), pollingInterval: 20, cacheTime: 0 });
}

await step('queries a time range and combines pages of aggregates', async () => {
  const mapping = await client.defineMapping(climate);
  const thing = await registered('aggregated');
  const HOUR = 3_600_000;
  const start = Math.floor(Date.now() / HOUR) * HOUR - 3 * HOUR;
  for (const [offset, temperature] of [[HOUR, 30], [2, -0.01], [0, 0.02], [1, 0.01]]) {
    await client.publishMessage(await thing.sign({ temperature }, { mapping, observedAtMs: start + offset }));
  }
  const range = { from: new Date(start + 1), to: new Date(start + HOUR) };
  assert.deepEqual((await collect(client.getObservations({ thing, ...range, orderBy: 'time' }))).map(({ value }) => value), [0.01, -0.01]);
  const hours = await client.getAggregates({ thing, intervalMs: HOUR });
  assert.deepEqual(hours.map(({ start, count, min, mean, max }) => [start.getTime(), count, min, mean, max]), [[start, 3, -0.01, 0.00666667, 0.02], [start + HOUR, 1, 30, 30, 30]]);
  const twice = async (forward, [{ cursor }]) => (cursor ? forward([{ source: thing.thing, intervalMs: toHex(HOUR) }]) : { ...(await forward()), next: '0x00' });
  const [merged] = await intercepted({ pervade_getAggregates: twice }).extend(pervadeActions).getAggregates({ thing, intervalMs: HOUR });
  assert.deepEqual(merged, { ...hours[0], count: 6, exact: { min: -1n, max: 2n, sum: 4n, exponent: -2 } });
});

await step('does not repeat observations while the index lags', async () => {
  const mapping = await client.defineMapping(climate);
  const device = await registered('behind');
  await client.publishMessage(await device.sign({ temperature: 1 }, { mapping }));
  const head = await reader.getBlockNumber();
  await client.publishMessage(await device.sign({ temperature: 2 }, { mapping }));
  let requestCount = 0;
  const behind = (forward) => ((requestCount += 1) === 1 ? { observations: [], toBlock: toHex(head - 1n), next: null } : forward());
  const value = await new Promise((resolve, reject) => {
    const unwatch = intercepted({ pervade_getObservations: behind }).extend(pervadeActions).watchObservations({
      thing: device, fromBlock: head + 1n, pollingInterval: 20, onError: reject,
      onObservation: (observation) => {
        unwatch();
        resolve(observation.value);
      },
    });
  });
  assert.equal(value, 2);
});

await step('waits for the result of a request', async () => {
  const { abi, bytecode } = compile(library, 'examples/Thermometer.sol');
  const device = await registered('asked');
  const gateway = privateKeyToAccount(generatePrivateKey());
  const { contractAddress: address } = await reader.waitForTransactionReceipt({ hash: await client.deployContract({ abi, bytecode, args: [account.address, device.id], chain: null }) });
  await client.grantThing({ thing: device, contract: address, operations: ['read'] });
  await call(THINGS_ADDRESS, thingsAbi, 'assignGateways', [device.thing, [gateway.address]]);
  const receipt = await call(address, abi, 'ask', [], parseEther('0.1'));
  const pendingResult = client.waitForResult({ receipt });
  const [[requestId]] = await reader.readContract({ address: THINGS_ADDRESS, abi: thingsAbi, functionName: 'pending', args: [device.thing, 0n, 1n] });
  const result = stringToHex('21.5');
  const [, requestHash] = await reader.readContract({ address: THINGS_ADDRESS, abi: thingsAbi, functionName: 'challengeOf', args: [requestId] });
  const fields = { requestId, requestHash, attempt: 1, code: 0, resultHash: keccak256(result), observedAtMs: BigInt(Date.now()) };
  const signature = await gateway.signTypedData({
    domain: await reader.request({ method: 'pervade_signingDomain' }), primaryType: 'ThingResponse', message: fields,
    types: {
      ThingResponse: [
        { name: 'requestId', type: 'uint256' }, { name: 'requestHash', type: 'bytes32' }, { name: 'attempt', type: 'uint32' }, { name: 'code', type: 'uint16' },
        { name: 'resultHash', type: 'bytes32' }, { name: 'observedAtMs', type: 'uint64' },
      ],
    },
  });
  const members = ['uint32 attempt', 'uint16 code', 'bytes result', 'bytes32 resultHash', 'uint64 observedAtMs', 'bytes signature'];
  const components = members.map((member) => ({ type: member.split(' ')[0], name: member.split(' ')[1] }));
  const proof = encodeAbiParameters([{ type: 'address' }, { type: 'tuple[]', components }], [account.address, [{ ...fields, result: '0x', signature }]]);
  await call(THINGS_ADDRESS, thingsAbi, 'report', [requestId, 0, result, proof]);
  assert.deepEqual(await pendingResult, { requestId, status: 'fulfilled', code: 0, result });
  assert.equal(await reader.readContract({ address, abi, functionName: 'reading' }), '21.5');
});

/// Creates a database that the account owns, with one table.
async function database(columns) {
  const [salt, table] = [generatePrivateKey(), keccak256(stringToHex('table'))];
  await call(DATABASE, contractDatabaseAbi, 'open', [salt]);
  const found = keccak256(encodeAbiParameters([{ type: 'address' }, { type: 'bytes32' }], [account.address, salt]));
  if (columns) await call(DATABASE, contractDatabaseAbi, 'declare', [found, table, columns, []]);
  return { database: found, table };
}

await step('reads rows and series', async () => {
  const target = await database('int16 degrees, bytes2 country, string town');
  const towns = ['Oslo', 'Łódź'];
  for (const town of towns) {
    const text = toHex(new TextEncoder().encode(town));
    const row = encodePacked(['int16', 'bytes2', 'uint16', 'bytes'], [-7, '0x5858', text.length / 2 - 1, text]);
    await call(DATABASE, contractDatabaseAbi, 'add', [target.database, target.table, row]);
  }
  const rows = await collect(client.getRows(target));
  assert.deepEqual(rows.map(({ fields }) => fields), towns.map((town) => ({ degrees: -7n, country: '0x5858', town })));
  const series = keccak256(stringToHex('series'));
  await call(DATABASE, contractDatabaseAbi, 'appendMany', [target.database, series, [10n, 20n, 30n], ['0x0a', '0x0b', '0x0c']]);
  const entries = await collect(client.getEntries({ database: target.database, series, fromMs: 15n }));
  assert.deepEqual(entries, [{ timeMs: 20n, value: '0x0b' }, { timeMs: 30n, value: '0x0c' }]);
});

await step('reads a table that has grown, by its plain name', async () => {
  const { database: id } = await database();
  const table = stringToHex('Parcel', { size: 32 });
  await call(DATABASE, contractDatabaseAbi, 'declare', [id, table, 'uint8 status', []]);
  await call(DATABASE, contractDatabaseAbi, 'add', [id, table, '0x07']);
  await call(DATABASE, contractDatabaseAbi, 'grow', [id, table, 'uint8 status, string note, uint16 grams']);
  const [row] = await collect(client.getRows({ database: id, table: 'Parcel' }));
  assert.deepEqual(row.fields, { status: 7n, note: '', grams: 0n });
  await assert.rejects(collect(client.getRows({ database: id, table: 'x'.repeat(33) })));
});

await step('defines a later revision of a model', async () => {
  const first = JSON.parse(climate.model);
  const model = JSON.stringify({ ...first, properties: [...first.properties, { iri: 'urn:example:noise', revision: 2 }] });
  const semantics = (functionName, args) => reader.readContract({ address: `0x${'7103'.padStart(40, '0')}`, abi: semanticsAbi, functionName, args });
  const [base] = await semantics('mappingOf', [await client.defineMapping(climate)]);
  const [grown] = await semantics('mappingOf', [await client.defineMapping({ ...climate, model })]);
  assert.deepEqual(await semantics('revisionsOf', [grown]), [{ model: base, properties: first.properties.length }]);
});

/// Returns a client whose connection fails permanently at the given request, before or after the node receives it.
function unreliable(breaksAt, hasArrived) {
  let left = breaksAt;
  const request = async ({ method, params }) => {
    left -= 1;
    if (left < 0 || (left === 0 && !hasArrived)) throw new Error('connection failed');
    const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method, params });
    const response = await (await fetch(http, { method: 'POST', headers: { 'content-type': 'application/json' }, body })).json();
    if (left === 0) throw new Error('connection failed');
    if (response.error) throw Object.assign(new Error(response.error.message), response.error);
    return response.result;
  };
  return createPublicClient({ transport: custom({ request }, { retryCount: 0 }) });
}

const add = (target, text) => ({
  to: DATABASE, data: encodeFunctionData({ abi: contractDatabaseAbi, functionName: 'add', args: [target.database, target.table, stringToHex(text)] }),
});

await step('the outbox delivers once and in order despite connection failures', async () => {
  const [device, target] = [await registered('outbox'), await database()];
  await call(DATABASE, contractDatabaseAbi, 'setWriter', [target.database, target.table, payer.address, true]);
  const path = join(directory, 'outbox');
  let outbox = await Outbox.open(path);
  const sequences = [];
  for (const number of [0, 1, 2]) {
    await outbox.putCall(add(target, `row ${number}`));
    const messages = await Promise.all(['a', 'b'].map((part) => device.sign(`${number} ${part}`)));
    await Promise.all(messages.map((message) => outbox.put(message)));
    sequences.push(...messages.map(({ sequence }) => sequence));
  }
  await outbox.close();
  // Simulate a crash with a partial record at each request in turn, and reopen the file each time.
  let breaksAt = 0;
  for (let isDone = false; !isDone; ) {
    breaksAt += 1;
    outbox = await Outbox.open(path);
    try {
      await collect(outbox.deliver({ client: unreliable(1 + (breaksAt >> 1), breaksAt % 2 === 1), account: payer, pollingInterval: 10 }));
      isDone = true;
    } catch (error) {
      assert.match(String(error), /connection failed/);
      await outbox.close();
      appendFileSync(path, '{"completed":[1,2,3');
    }
  }
  assert.ok(breaksAt > 10, breaksAt);
  assert.equal(outbox.size, 0);
  await outbox.close();
  assert.deepEqual((await collect(client.getRows(target))).map(({ value }) => value), ['row 0', 'row 1', 'row 2'].map((text) => stringToHex(text)));
  const published = await reader.getContractEvents({ address: THINGS_ADDRESS, abi: thingsAbi, eventName: 'Published', args: { thing: device.thing }, fromBlock: 0n });
  assert.deepEqual(published.map(({ args }) => args.sequence), sequences);
});

await step('the outbox reports permanent rejections', async () => {
  const [device, target] = [await registered('never'), await database()];
  const forger = new Device({ owner: account.address, id: device.id, key: secp256k1Key(), domain });
  const outbox = await Outbox.open(join(directory, 'never'));
  const repeated = await device.sign('2');
  for (const message of [await forger.sign('1'), repeated, repeated]) await outbox.put(message);
  for (const database of [keccak256(stringToHex("another's")), target.database]) await outbox.putCall(add({ ...target, database }, 'a row'));
  const outcomes = (await collect(outbox.deliver({ client: reader, account, pollingInterval: 10 }))).map(({ id, outcome, code }) => [id, outcome, code]);
  assert.deepEqual(outcomes, [[1, 'rejected', 4], [2, 'succeeded', 0], [3, 'succeeded', 0], [4, 'reverted', 0], [5, 'succeeded', 0]]);
  await outbox.put(await device.sign(new Uint8Array(24 << 10)));
  assert.deepEqual((await collect(outbox.deliver({ client: reader, account }))).map(({ outcome }) => outcome), ['succeeded']);
  const longer = await device.sign(new Uint8Array((24 << 10) + 1));
  assert.throws(() => outbox.put(longer), /24576 bytes/);
  await outbox.close();
});

await step('the outbox reports the outcome of a message with an uppercase thing name', async () => {
  const { id } = await registered('upper');
  const message = await new Device({ owner: account.address, id, key: secp256k1Key(), domain }).sign('1');
  const outbox = await Outbox.open(join(directory, 'upper'));
  await outbox.put({ ...message, thing: `0x${message.thing.slice(2).toUpperCase()}` });
  assert.deepEqual((await collect(outbox.deliver({ client: reader, account }))).map(({ outcome }) => outcome), ['rejected']);
  await outbox.close();
});

const outcomesOf = async (outbox, client = reader, by = account) =>
  (await collect(outbox.deliver({ client, account: by, pollingInterval: 10 }))).map(({ id, outcome }) => [id, outcome]);

await step('the outbox retries temporarily rejected messages', async () => {
  const device = await registered('temporary');
  const late = new Device({ owner: account.address, id: `urn:example:javascript:late:${Date.now()}`, key: ed25519Key(), domain });
  const path = join(directory, 'temporary');
  let outbox = await Outbox.open(path);
  await outbox.put(await late.sign('1'));
  await outbox.put(await device.sign('2', { observedAtMs: Date.now() + 34_000 }));
  await outbox.put(await device.sign('3'));
  assert.deepEqual(await outcomesOf(outbox), [[3, 'succeeded']]);
  await client.registerThing({ device: late, description });
  await outbox.close();
  outbox = await Outbox.open(path);
  assert.deepEqual([await outcomesOf(outbox), outbox.size], [[], 2]);
  await new Promise((resolve) => setTimeout(resolve, 5_000));
  const now = Date.now;
  try {
    Date.now = () => now() + 61_000;
    assert.deepEqual(await outcomesOf(outbox), [[1, 'succeeded'], [2, 'succeeded']]);
  } finally {
    Date.now = now;
  }
  await outbox.close();
});

await step('the outbox continues after a call that halts', async () => {
  const target = await database();
  // The contract's code is a single INVALID opcode.
  const hash = await client.sendTransaction({ data: '0x60fe60005360016000f3', chain: null });
  const { contractAddress: to } = await reader.waitForTransactionReceipt({ hash });
  const outbox = await Outbox.open(join(directory, 'halts'));
  await outbox.putCall({ to, data: '0x' });
  await outbox.putCall(add(target, 'a row'));
  assert.deepEqual(await outcomesOf(outbox), [[1, 'reverted'], [2, 'succeeded']]);
  await outbox.close();
});

await step('the outbox resends a message that ran out of gas', async () => {
  const outbox = await Outbox.open(join(directory, 'gas'));
  await outbox.put(await (await registered('gas')).sign('1'));
  const underestimating = { ...account, signTransaction: (transaction) => account.signTransaction({ ...transaction, gas: transaction.gas < 1n << 24n ? 50_000n : transaction.gas }) };
  assert.deepEqual(await outcomesOf(outbox, reader, underestimating), [[1, 'succeeded']]);
  await outbox.close();
});

const broken = () => {
  throw new Error('connection failed');
};
const lost = () => `0x${'00'.repeat(32)}`;

/// Returns an outbox whose connection failed while its first transaction was in flight.
async function withInFlight(name, entry, overrides) {
  const outbox = await Outbox.open(join(directory, name));
  await (entry.to ? outbox.putCall(entry) : outbox.put(entry));
  await assert.rejects(outcomesOf(outbox, intercepted({ eth_getTransactionReceipt: broken, ...overrides })), /connection failed/);
  return outbox;
}

await step('the outbox does not repeat a call whose receipt was pruned', async () => {
  const [device, target] = [await registered('gone'), await database()];
  let outbox = await withInFlight('gone', add(target, 'a row'));
  await registered('newer-block');
  const head = await reader.getBlockNumber();
  const gone = intercepted({ eth_getTransactionReceipt: () => null, eth_capabilities: () => ({ receipts: { oldestBlock: toHex(head) } }) });
  assert.deepEqual(await outcomesOf(outbox, gone), [[1, 'unknown']]);
  assert.equal((await collect(client.getRows(target))).length, 1);
  await outbox.close();
  // Messages are safe to resend.
  outbox = await withInFlight('gone message', await device.sign('1'));
  let first;
  const goneOnce = intercepted({ eth_getTransactionReceipt: (forward, [hash]) => ((first ??= hash) === hash ? null : forward()) });
  assert.deepEqual(await outcomesOf(outbox, goneOnce), [[1, 'succeeded']]);
  await outbox.close();
});

await step('the outbox continues with another account or a restarted chain', async () => {
  const [device, target] = [await registered('restarted'), await database()];
  const ahead = { eth_getTransactionCount: async (forward) => toHex(BigInt(await forward()) + 1_000n) };
  for (const [name, by, overrides] of [['another', payer, {}], ['restarted', account, ahead]]) {
    for (const [entry, outcome] of [[add(target, 'a row'), 'unknown'], [await device.sign('1'), 'succeeded']]) {
      const outbox = await withInFlight(`${name} ${outcome}`, entry, { eth_sendRawTransaction: lost, ...overrides });
      if (by === account) {
        await new Promise((resolve) => setTimeout(resolve, 1_000));
        await registered('newer-block');
      }
      assert.deepEqual(await outcomesOf(outbox, reader, by), [[1, outcome]]);
      await outbox.close();
    }
  }
  assert.deepEqual(await collect(client.getRows(target)), []);
});

await step('the outbox refuses an older file, untouched', async () => {
  const [target, path] = [await database(), join(directory, 'before')];
  await (await withInFlight('before', add(target, 'a row'), { eth_sendRawTransaction: lost })).close();
  const old = readFileSync(path, 'utf8').replace(/,"sender":"\w+","block":"\w+","timestamp":"\w+"/, '');
  assert.ok(!old.includes('sender'));
  writeFileSync(path, old);
  await assert.rejects(Outbox.open(path), /not an outbox in a supported format/);
  assert.equal(readFileSync(path, 'utf8'), old);
});

await step('the outbox refuses a newer format, untouched', async () => {
  const path = join(directory, 'newer');
  const newer = '{"format":2}\nrecords that look torn';
  writeFileSync(path, newer);
  await assert.rejects(Outbox.open(path), /has format 2/);
  assert.equal(readFileSync(path, 'utf8'), newer);
});

await step('the outbox raises the tip when it raises the fee', async () => {
  const tips = [];
  const keep = (forward, [raw]) => {
    tips.push(parseTransaction(raw).maxPriorityFeePerGas ?? 0n);
    return lost();
  };
  const free = { eth_maxPriorityFeePerGas: () => '0x0', eth_sendRawTransaction: keep };
  const outbox = await withInFlight('tip', await (await registered('tip')).sign('1'), free);
  const higherBaseFee = async (forward) => {
    const block = await forward();
    return { ...block, baseFeePerGas: toHex(4n * BigInt(block.baseFeePerGas)) };
  };
  const once = (...args) => broken(keep(...args));
  await assert.rejects(outcomesOf(outbox, intercepted({ ...free, eth_getBlockByNumber: higherBaseFee, eth_sendRawTransaction: once })), /connection failed/);
  assert.deepEqual(tips, [0n, 1n]);
  assert.deepEqual(await outcomesOf(outbox), [[1, 'succeeded']]);
  await outbox.close();
});

await step('the outbox compacts its file and keeps increasing IDs', async () => {
  const path = join(directory, 'long');
  const device = await registered('long');
  const message = await device.sign('the same');
  let outbox = await Outbox.open(path);
  const ids = await Promise.all(Array.from({ length: 1_050 }, () => outbox.put(message)));
  assert.equal(ids.at(-1), 1_050);
  const before = readFileSync(path).length;
  const left = await collect(outbox.deliver({ client: reader, account, pollingInterval: 10 }));
  assert.deepEqual(left.map(({ id }) => id), ids);
  assert.ok(readFileSync(path).length < before / 3);
  await assert.rejects(Outbox.open(path), /in use/);
  await outbox.close();
  outbox = await Outbox.open(path);
  assert.equal(await outbox.put(message), 1_051);
  await outbox.close();
  writeFileSync(path, `{"put":1,"entry":{"mess\n${readFileSync(path, 'utf8')}`);
  // The failed first attempt must release the lock.
  for (const _ of [1, 2]) await assert.rejects(Outbox.open(path), /corrupt at byte 0/);
});

const FRIEND = '0x32953f69bd9bfF63b4B3798265fB0721290E1695';
const DATA_BYTES_MAX = (128 << 10) - 256;
const plain = { to: FRIEND, data: '0x' };
const outcomeNames = async (...all) => (await outcomesOf(...all)).map(([, outcome]) => outcome);
const friendsBalance = () => reader.getBalance({ address: FRIEND });
const rpcError = (message, code = -32000) => Object.assign(new Error(message), { code });

await step('the outbox rejects invalid entries', async () => {
  const [outbox, message] = [await Outbox.open(join(directory, 'faulty')), await (await registered('faulty')).sign('1')];
  for (const [pattern, invalid] of [
    [/to must/, { to: '0x1234' }], [/checksum/, { to: FRIEND.replace('E', 'e') }], [/data/, { data: '0x123' }], [/data/, { data: '0xzz' }],
    [/at most/, { data: `0x${'00'.repeat(DATA_BYTES_MAX + 1)}` }], [/value/, { value: -1n }], [/value/, { value: 1n << 256n }],
    [/value/, { value: 0.5 }], [/from 21050/, { data: '0x0012', gas: 21_049n }], [/gas/, { gas: 10n ** 9n + 1n }],
  ]) assert.throws(() => outbox.putCall({ ...plain, ...invalid }), pattern);
  for (const [name, invalid] of Object.entries({ thing: '0x12', mappingId: undefined, payload: 'text', sequence: 1n << 64n, observedAtMs: -1n })) {
    assert.throws(() => outbox.put({ ...message, [name]: invalid }), new RegExp(name));
  }
  assert.equal(outbox.size, 0);
  for (const valid of [{ to: FRIEND.toLowerCase() }, { data: '0x0012', gas: 21_050n }, { data: `0x${'00'.repeat(DATA_BYTES_MAX)}` }]) {
    await outbox.putCall({ ...plain, ...valid });
  }
  assert.deepEqual(await outcomeNames(outbox), ['succeeded', 'succeeded', 'succeeded']);
  await outbox.close();
});

await step('the outbox continues after a permanently rejected call', async () => {
  const [path, balance] = [join(directory, 'permanent'), await friendsBalance()];
  let outbox = await Outbox.open(path);
  for (const gas of [(await reader.getBlock()).gasLimit + 1n, 10n ** 9n]) await outbox.putCall({ ...plain, value: 1n, gas });
  await outbox.put(await (await registered('permanent')).sign('1'));
  const loseCancellation = (forward, [raw]) => (parseTransaction(raw).gas === 21_000n ? broken() : forward());
  await assert.rejects(outcomesOf(outbox, intercepted({ eth_sendRawTransaction: loseCancellation })), /connection failed/);
  await outbox.close();
  outbox = await Outbox.open(path);
  const [first, second, third] = await collect(outbox.deliver({ client: reader, account, pollingInterval: 10 }));
  assert.deepEqual([first.outcome, second.outcome, third.outcome, await friendsBalance()], ['rejected', 'rejected', 'succeeded', balance]);
  assert.match(first.reason, /gas limit/);
  assert.equal((await reader.getTransaction({ hash: first.transactionHash })).to, account.address.toLowerCase());
  await outbox.close();
});

await step("the outbox confirms a reported rejection on chain", async () => {
  for (const [isEarly, outcome] of [[true, 'succeeded'], [false, 'rejected']]) {
    const [outbox, balance] = [await Outbox.open(join(directory, `lie ${outcome}`)), await friendsBalance()];
    await outbox.putCall({ ...plain, value: 1n });
    let original;
    const falseRejection = async (forward, [raw]) => {
      if (original) return forward();
      original = raw;
      if (isEarly) await forward();
      throw rpcError('intrinsic gas too low');
    };
    assert.deepEqual(await outcomeNames(outbox, intercepted({ eth_sendRawTransaction: falseRejection })), [outcome]);
    await assert.rejects(reader.sendRawTransaction({ serializedTransaction: original }), /nonce too low/);
    assert.equal(await friendsBalance(), balance + BigInt(isEarly));
    await outbox.close();
  }
});

await step('the outbox keeps an unfunded call until it is canceled', async () => {
  const outbox = await Outbox.open(join(directory, 'funds'));
  await outbox.putCall({ ...plain, value: 1n << 200n });
  await outbox.putCall(plain);
  await assert.rejects(outcomesOf(outbox), /insufficient funds/);
  assert.deepEqual([outbox.giveUp(), await outcomeNames(outbox), outbox.giveUp()], [1, ['rejected', 'succeeded'], undefined]);
  await outbox.close();
});

await step('the outbox skips invalid entries in a damaged file', async () => {
  const [path, device] = [join(directory, 'edited'), await registered('edited')];
  const messages = [await device.sign('1'), { ...(await device.sign('2')), thing: '0x12' }, await device.sign('3')];
  const entries = [{ call: { to: '0x12', data: '0x', value: '0x0' } }, ...messages.map((item) => ({ message: messageToJson(item) }))];
  writeFileSync(path, entries.map((entry, index) => `${JSON.stringify({ put: index + 1, entry })}\n`).join(''));
  const outbox = await Outbox.open(path);
  assert.deepEqual(await outcomeNames(outbox), ['rejected', 'succeeded', 'rejected', 'succeeded']);
  await outbox.close();
});

await step('the outbox keeps batches within the transaction size limit', async () => {
  // The payload and the signature each get 31 bytes of padding.
  const message = { ...(await (await registered('padded')).sign(new Uint8Array(897))), signature: toHex(new Uint8Array(65)) };
  const outbox = await Outbox.open(join(directory, 'padded'));
  for (let count = 0; count < 100; count += 1) await outbox.put(message);
  assert.deepEqual(await outcomeNames(outbox), Array(100).fill('rejected'));
  await outbox.close();
});

await step('the outbox is locked while open and released when its process is killed', async () => {
  const [path, link] = [join(directory, 'once'), join(directory, 'link')];
  const program = `import { Outbox } from 'pervade-client/outbox';
    globalThis.box = await Outbox.open(process.argv[1]);
    console.log(await box.putCall(${JSON.stringify(plain)}));
    process.stdin.resume();`;
  const other = spawn(process.execPath, ['--input-type=module', '-e', program, path], { cwd: new URL('.', import.meta.url) });
  try {
    await once(other.stdout, 'data');
    await assert.rejects(Outbox.open(path), /in use/);
  } finally {
    other.kill('SIGKILL');
    await once(other, 'exit');
  }
  const outbox = await Outbox.open(path);
  symlinkSync(path, link);
  for (const name of [path, link]) await assert.rejects(Outbox.open(name), /in use/);
  assert.equal(await outbox.putCall(plain), 2);
  await outbox.close();
  await assert.rejects(outbox.putCall(plain), /closed/);
  await (await Outbox.open(link)).close();
});

await step('the outbox delivers once under concurrent calls', async () => {
  const [outbox, balance] = [await Outbox.open(join(directory, 'at once')), await friendsBalance()];
  await outbox.putCall({ ...plain, value: 1n });
  const slow = intercepted({ eth_estimateGas: (forward) => new Promise((resolve) => setTimeout(resolve, 500)).then(forward) });
  assert.deepEqual((await Promise.all([outcomeNames(outbox), outcomeNames(outbox, slow)])).flat(), ['succeeded']);
  assert.equal(await friendsBalance(), balance + 1n);
  await outbox.close();
});

await step('the light client explains a missing trusted block', async () => {
  const pruned = () => Promise.reject(rpcError('pruned history unavailable', 4444));
  for (const node of [reader, intercepted({ pervade_getCommitCertificate: pruned })]) {
    const connecting = LightClient.connect(node, { chainId, genesisHash: `0x${'07'.repeat(32)}` });
    await assert.rejects(connecting, /a node that has the block, or start from a newer checkpoint/);
  }
});

finish();
