// clients/javascript against a development node: what a device says, from its key to a contract's row.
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
  Device, THINGS_ADDRESS, contractDatabaseAbi, ed25519Key, keyTypes, messageFromJson, messageToJson, p256Key, pervadeActions, secp256k1Key, thingsAbi,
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
const folder = mkdtempSync(join(tmpdir(), 'pervade-client-'));
const DATABASE = '0x0000000000000000000000000000000000007102';
const [TEMPERATURE, HUMIDITY] = ['Temperature', 'RelativeHumidity'].map((name) => `http://qudt.org/vocab/quantitykind/${name}`);
const description = {
  '@context': 'https://www.w3.org/2022/wot/td/v1.1', title: 'Cellar', securityDefinitions: { none: { scheme: 'nosec' } }, security: 'none',
  properties: { temperature: { type: 'number', forms: [{ href: 'https://example.com/temperature' }] } },
};
const file = (name) => readFileSync(new URL(`models/climate/${name}`, library), 'utf8');
const climate = { mapping: file('json-sensor.mapping.json'), model: file('model.json') };

/// A registered device, with an id that no run before has used.
async function registered(name, key = secp256k1Key()) {
  const device = new Device({ id: `urn:example:javascript:${name}:${Date.now()}`, key, chainId });
  await client.registerThing({ device, description });
  return device;
}

async function collect(all) {
  const found = [];
  for await (const one of all) found.push(one);
  return found;
}

const refuses = (name) => (error) => {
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

await step('signs as all clients do', async () => {
  const lines = readFileSync(new URL('../../clients/messages.jsonl', import.meta.url), 'utf8').trim().split('\n');
  assert.deepEqual(lines.map((line) => JSON.parse(line).keyType), keyTypes);
  for (const line of lines) {
    const { publicKey, generation, message, cose, ...file } = JSON.parse(line);
    const device = Device.fromJson(JSON.stringify(file), generation);
    assert.equal(device.key.publicKey, publicKey);
    const expected = messageFromJson(JSON.stringify(message));
    const { payload, mappingId: mapping, sequence, observedAtMs } = expected;
    const signed = await device.sign(hexToBytes(payload), { mapping, sequence, observedAtMs });
    // Some append to r and s which of two keys it is.
    assert.deepEqual(signed, { ...expected, signature: expected.signature.slice(0, 130) });
    assert.deepEqual(messageFromJson(messageToJson(signed)), signed);
    const withCose = await Device.fromJson(line, generation, { cose: true }).sign(hexToBytes(payload), { mapping, sequence, observedAtMs });
    assert.deepEqual(withCose, messageFromJson(JSON.stringify(cose)));
    const large = await device.sign('21.5', { sequence: 2n ** 64n - 1n });
    assert.deepEqual(messageFromJson(messageToJson(large)), large);
  }
});

await step('reads the file of pervade device new', () => {
  const text = JSON.stringify({ id: 'urn:example:device:7', keyType: 'ed25519', key: `0x${'07'.repeat(32)}`, chainId: 1337 });
  const device = Device.fromJson(text);
  assert.deepEqual([device.id, device.chainId, device.key.publicKey], ['urn:example:device:7', 1337, ed25519Key(`0x${'07'.repeat(32)}`).publicKey]);
});

await step('a value comes from a device of each kind of key', async () => {
  const mapping = await client.defineMapping(climate);
  for (const key of [secp256k1Key(), p256Key(), ed25519Key()]) {
    const device = await registered('cellar', key);
    assert.deepEqual(await client.getLatest({ thing: device }), {});
    await client.publishMessage(await device.sign({ temperature: 21.5, humidity: 40 }, { mapping }));
    // An older one that comes late is history, not the latest.
    const late = await client.publishMessage(await device.sign({ temperature: -3.25 }, { mapping, observedAtMs: 1700000000000 }));
    const latest = await client.getLatest({ thing: device.id });
    assert.deepEqual(Object.entries(latest).map(([name, said]) => [name, said.value]), [[TEMPERATURE, 21.5], [HUMIDITY, 40]]);
    assert.deepEqual([latest[TEMPERATURE].exact, latest[TEMPERATURE].unit], [{ number: 2150n, exponent: -2 }, 'Cel']);
    const said = await collect(client.getObservations({ thing: device, property: TEMPERATURE }));
    assert.deepEqual(said.map(({ value }) => value), [21.5, -3.25]);
    assert.deepEqual([said[1].transactionHash, said[1].voucher, said[1].time.getUTCFullYear()], [late.transactionHash, 'thing', 2023]);
    assert.equal((await client.getObservations({ thing: device, newestFirst: true }).next()).value.value, -3.25);
  }
});

await step('says in words what the chain refuses', async () => {
  const device = await registered('refused');
  const message = await device.sign('21.5');
  await client.publishMessage(message);
  await assert.rejects(client.publishMessage(message), refuses('Replayed'));
  const wrong = { ...description, properties: { temperature: { forms: [] } } };
  await assert.rejects(client.registerThing({ device, description: wrong }), refuses('InvalidDescription'));
  // What one owns already is changed.
  await client.registerThing({ device, description: { ...description, title: 'Attic' } });
  const read = { address: THINGS_ADDRESS, abi: thingsAbi, functionName: 'thingOf', args: [device.thing] };
  assert.ok((await reader.readContract(read))[5].includes(stringToHex('"Attic"').slice(2)));
});

await step('watches what a thing says', async () => {
  const mapping = await client.defineMapping(climate);
  const device = await registered('watched');
  await client.publishMessage(await device.sign({ temperature: 1 }, { mapping }));
  const values = [];
  const fromBlock = (await reader.getBlockNumber()) + 1n;
  const heard = new Promise((resolve, reject) => {
    const unwatch = client.watchObservations({
      thing: device, fromBlock, pollingInterval: 20, onError: reject,
      onObservation: ({ value }) => {
        if (values.push(value) === 3) resolve(unwatch());
      },
    });
  });
  for (const temperature of [2, 3, 4]) await client.publishMessage(await device.sign({ temperature }, { mapping }));
  await heard;
  assert.deepEqual(values, [2, 3, 4]);
});

/// A reader some of whose questions are answered here, by the method's name, and not by the node.
function changed(answers) {
  const { request } = httpTransport(http)({ retryCount: 0 });
  const answer = ({ method, params }) => {
    const ask = () => request({ method, params });
    return answers[method] ? answers[method](ask, params) : ask();
  };
  return createPublicClient({ transport: custom({ request: answer }, { retryCount: 0 }), pollingInterval: 20, cacheTime: 0 });
}

await step('watches nothing twice while the index is behind', async () => {
  const mapping = await client.defineMapping(climate);
  const device = await registered('behind');
  await client.publishMessage(await device.sign({ temperature: 1 }, { mapping }));
  const head = await reader.getBlockNumber();
  await client.publishMessage(await device.sign({ temperature: 2 }, { mapping }));
  let asked = 0;
  const behind = (ask) => ((asked += 1) === 1 ? { observations: [], toBlock: toHex(head - 1n), next: null } : ask());
  const value = await new Promise((resolve, reject) => {
    const unwatch = changed({ pervade_getObservations: behind }).extend(pervadeActions).watchObservations({
      thing: device, fromBlock: head + 1n, pollingInterval: 20, onError: reject,
      onObservation: (observation) => {
        unwatch();
        resolve(observation.value);
      },
    });
  });
  assert.equal(value, 2);
});

await step('a contract asks a thing', async () => {
  const { abi, bytecode } = compile(library, 'examples/Thermometer.sol');
  const device = await registered('asked');
  const gateway = privateKeyToAccount(generatePrivateKey());
  const { contractAddress: address } = await reader.waitForTransactionReceipt({ hash: await client.deployContract({ abi, bytecode, args: [device.id], chain: null }) });
  await client.grantThing({ thing: device, contract: address, may: ['read'] });
  await call(THINGS_ADDRESS, thingsAbi, 'assignGateways', [device.thing, [gateway.address]]);
  const receipt = await call(address, abi, 'ask', [], parseEther('0.1'));
  const answered = client.waitForAnswer({ receipt });
  const [[requestId]] = await reader.readContract({ address: THINGS_ADDRESS, abi: thingsAbi, functionName: 'pending', args: [device.thing, 0n, 1n] });
  const result = stringToHex('21.5');
  const said = { requestId, attempt: 1, code: 0, resultHash: keccak256(result), observedAtMs: BigInt(Date.now()) };
  const signature = await gateway.signTypedData({
    domain: { name: 'Pervade', version: '1', chainId, verifyingContract: THINGS_ADDRESS }, primaryType: 'Answer', message: said,
    types: {
      Answer: [
        { name: 'requestId', type: 'uint256' }, { name: 'attempt', type: 'uint32' }, { name: 'code', type: 'uint16' },
        { name: 'resultHash', type: 'bytes32' }, { name: 'observedAtMs', type: 'uint64' },
      ],
    },
  });
  const answer = ['uint32 attempt', 'uint16 code', 'bytes result', 'bytes32 resultHash', 'uint64 observedAtMs', 'bytes signature'];
  const components = answer.map((member) => ({ type: member.split(' ')[0], name: member.split(' ')[1] }));
  const proof = encodeAbiParameters([{ type: 'address' }, { type: 'tuple[]', components }], [account.address, [{ ...said, result: '0x', signature }]]);
  await call(THINGS_ADDRESS, thingsAbi, 'report', [requestId, 0, result, proof]);
  assert.deepEqual(await answered, { requestId, status: 'fulfilled', code: 0, result });
  assert.equal(await reader.readContract({ address, abi, functionName: 'reading' }), '21.5');
});

/// A new database of the account, with a table.
async function database(columns) {
  const [salt, table] = [generatePrivateKey(), keccak256(stringToHex('table'))];
  await call(DATABASE, contractDatabaseAbi, 'open', [salt]);
  const found = keccak256(encodeAbiParameters([{ type: 'address' }, { type: 'bytes32' }], [account.address, salt]));
  if (columns) await call(DATABASE, contractDatabaseAbi, 'declare', [found, table, columns, []]);
  return { database: found, table };
}

await step('reads rows and series', async () => {
  const place = await database('int16 degrees, bytes2 country, string town');
  const towns = ['Oslo', 'Łódź'];
  for (const town of towns) {
    const text = toHex(new TextEncoder().encode(town));
    const row = encodePacked(['int16', 'bytes2', 'uint16', 'bytes'], [-7, '0x5858', text.length / 2 - 1, text]);
    await call(DATABASE, contractDatabaseAbi, 'add', [place.database, place.table, row]);
  }
  const rows = await collect(client.getRows(place));
  assert.deepEqual(rows.map(({ fields }) => fields), towns.map((town) => ({ degrees: -7n, country: '0x5858', town })));
  const series = keccak256(stringToHex('series'));
  await call(DATABASE, contractDatabaseAbi, 'appendMany', [place.database, series, [10n, 20n, 30n], ['0x0a', '0x0b', '0x0c']]);
  const entries = await collect(client.getEntries({ database: place.database, series, fromMs: 15n }));
  assert.deepEqual(entries, [{ timeMs: 20n, value: '0x0b' }, { timeMs: 30n, value: '0x0c' }]);
});

/// A link that breaks at a question, before the node has it or when the answer should come, and does not come back.
function unreliable(breaksAt, hasArrived) {
  let left = breaksAt;
  const request = async ({ method, params }) => {
    left -= 1;
    if (left < 0 || (left === 0 && !hasArrived)) throw new Error('no link');
    const body = JSON.stringify({ jsonrpc: '2.0', id: 1, method, params });
    const answer = await (await fetch(http, { method: 'POST', headers: { 'content-type': 'application/json' }, body })).json();
    if (left === 0) throw new Error('no link');
    if (answer.error) throw Object.assign(new Error(answer.error.message), answer.error);
    return answer.result;
  };
  return createPublicClient({ transport: custom({ request }, { retryCount: 0 }) });
}

const add = (place, text) => ({
  to: DATABASE, data: encodeFunctionData({ abi: contractDatabaseAbi, functionName: 'add', args: [place.database, place.table, stringToHex(text)] }),
});

await step('an outbox brings each once and in order, whatever breaks', async () => {
  const [device, place] = [await registered('outbox'), await database()];
  await call(DATABASE, contractDatabaseAbi, 'setWriter', [place.database, place.table, payer.address, true]);
  const path = join(folder, 'outbox');
  let box = await Outbox.open(path);
  const sequences = [];
  for (const number of [0, 1, 2]) {
    await box.putCall(add(place, `row ${number}`));
    const messages = await Promise.all(['a', 'b'].map((part) => device.sign(`${number} ${part}`)));
    await Promise.all(messages.map((message) => box.put(message)));
    sequences.push(...messages.map(({ sequence }) => sequence));
  }
  await box.close();
  // A process that ends at any question, with half a record of what it was writing; and another one that goes on with the file.
  let breaksAt = 0;
  for (let isDone = false; !isDone; ) {
    breaksAt += 1;
    box = await Outbox.open(path);
    try {
      await collect(box.deliver({ client: unreliable(1 + (breaksAt >> 1), breaksAt % 2 === 1), account: payer, pollingInterval: 10 }));
      isDone = true;
    } catch (error) {
      assert.match(String(error), /no link/);
      await box.close();
      appendFileSync(path, '{"landed":[1,2,3');
    }
  }
  assert.ok(breaksAt > 10, breaksAt);
  assert.equal(box.size, 0);
  await box.close();
  assert.deepEqual((await collect(client.getRows(place))).map(({ value }) => value), ['row 0', 'row 1', 'row 2'].map((text) => stringToHex(text)));
  const published = await reader.getContractEvents({ address: THINGS_ADDRESS, abi: thingsAbi, eventName: 'Published', args: { thing: device.thing }, fromBlock: 0n });
  assert.deepEqual(published.map(({ args }) => args.sequence), sequences);
});

await step('an outbox tells what the chain will never take', async () => {
  const [device, place] = [await registered('never'), await database()];
  const forger = new Device({ id: device.id, key: secp256k1Key(), chainId });
  const box = await Outbox.open(join(folder, 'never'));
  const repeated = await device.sign('2');
  for (const message of [await forger.sign('1'), repeated, repeated]) await box.put(message);
  for (const database of [keccak256(stringToHex("another's")), place.database]) await box.putCall(add({ ...place, database }, 'a row'));
  const outcomes = (await collect(box.deliver({ client: reader, account, pollingInterval: 10 }))).map(({ id, outcome, code }) => [id, outcome, code]);
  assert.deepEqual(outcomes, [[1, 'refused', 4], [2, 'done', 0], [3, 'done', 0], [4, 'reverted', 0], [5, 'done', 0]]);
  await box.put(await device.sign(new Uint8Array(24 << 10)));
  assert.deepEqual((await collect(box.deliver({ client: reader, account }))).map(({ outcome }) => outcome), ['done']);
  const longer = await device.sign(new Uint8Array((24 << 10) + 1));
  assert.throws(() => box.put(longer), /24576 bytes/);
  await box.close();
});

await step('an outbox says what became of a message whose thing is in upper case', async () => {
  const { id } = await registered('upper');
  const message = await new Device({ id, key: secp256k1Key(), chainId }).sign('1');
  const box = await Outbox.open(join(folder, 'upper'));
  await box.put({ ...message, thing: `0x${message.thing.slice(2).toUpperCase()}` });
  assert.deepEqual((await collect(box.deliver({ client: reader, account }))).map(({ outcome }) => outcome), ['refused']);
  await box.close();
});

const outcomesOf = async (box, client = reader, by = account) =>
  (await collect(box.deliver({ client, account: by, pollingInterval: 10 }))).map(({ id, outcome }) => [id, outcome]);

await step('an outbox keeps what the chain refuses for now', async () => {
  const device = await registered('for-now');
  const late = new Device({ id: `urn:example:javascript:late:${Date.now()}`, key: ed25519Key(), chainId });
  const path = join(folder, 'for now');
  let box = await Outbox.open(path);
  await box.put(await late.sign('1'));
  await box.put(await device.sign('2', { observedAtMs: Date.now() + 34_000 }));
  await box.put(await device.sign('3'));
  assert.deepEqual(await outcomesOf(box), [[3, 'done']]);
  await client.registerThing({ device: late, description });
  await box.close();
  box = await Outbox.open(path);
  assert.deepEqual([await outcomesOf(box), box.size], [[], 2]);
  await new Promise((resolve) => setTimeout(resolve, 5_000));
  const now = Date.now;
  try {
    Date.now = () => now() + 61_000;
    assert.deepEqual(await outcomesOf(box), [[1, 'done'], [2, 'done']]);
  } finally {
    Date.now = now;
  }
  await box.close();
});

await step('an outbox goes on after a call that halts', async () => {
  const place = await database();
  // Its code is one INVALID.
  const hash = await client.sendTransaction({ data: '0x60fe60005360016000f3', chain: null });
  const { contractAddress: to } = await reader.waitForTransactionReceipt({ hash });
  const box = await Outbox.open(join(folder, 'halts'));
  await box.putCall({ to, data: '0x' });
  await box.putCall(add(place, 'a row'));
  assert.deepEqual(await outcomesOf(box), [[1, 'reverted'], [2, 'done']]);
  await box.close();
});

await step('an outbox sends a message again that ran out of gas', async () => {
  const box = await Outbox.open(join(folder, 'gas'));
  await box.put(await (await registered('gas')).sign('1'));
  const least = { ...account, signTransaction: (one) => account.signTransaction({ ...one, gas: one.gas < 1n << 24n ? 50_000n : one.gas }) };
  assert.deepEqual(await outcomesOf(box, reader, least), [[1, 'done']]);
  await box.close();
});

const broken = () => {
  throw new Error('no link');
};
const lost = () => `0x${'00'.repeat(32)}`;

/// An outbox whose link breaks when its first transaction is on its way.
async function sent(name, entry, answers) {
  const box = await Outbox.open(join(folder, name));
  await (entry.to ? box.putCall(entry) : box.put(entry));
  await assert.rejects(outcomesOf(box, changed({ eth_getTransactionReceipt: broken, ...answers })), /no link/);
  return box;
}

await step('an outbox runs no call twice whose receipt is gone', async () => {
  const [device, place] = [await registered('gone'), await database()];
  let box = await sent('gone', add(place, 'a row'));
  await registered('newer-block');
  const head = await reader.getBlockNumber();
  const gone = changed({ eth_getTransactionReceipt: () => null, eth_capabilities: () => ({ receipts: { oldestBlock: toHex(head) } }) });
  assert.deepEqual(await outcomesOf(box, gone), [[1, 'unknown']]);
  assert.equal((await collect(client.getRows(place))).length, 1);
  await box.close();
  // Messages count once.
  box = await sent('gone message', await device.sign('1'));
  let first;
  const goneOnce = changed({ eth_getTransactionReceipt: (ask, [hash]) => ((first ??= hash) === hash ? null : ask()) });
  assert.deepEqual(await outcomesOf(box, goneOnce), [[1, 'done']]);
  await box.close();
});

await step('an outbox goes on with another account, or a chain that was begun anew', async () => {
  const [device, place] = [await registered('anew'), await database()];
  const ahead = { eth_getTransactionCount: async (ask) => toHex(BigInt(await ask()) + 1_000n) };
  for (const [name, by, answers] of [['another', payer, {}], ['anew', account, ahead]]) {
    for (const [entry, outcome] of [[add(place, 'a row'), 'unknown'], [await device.sign('1'), 'done']]) {
      const box = await sent(`${name} ${outcome}`, entry, { eth_sendRawTransaction: lost, ...answers });
      if (by === account) {
        await new Promise((resolve) => setTimeout(resolve, 1_000));
        await registered('newer-block');
      }
      assert.deepEqual(await outcomesOf(box, reader, by), [[1, outcome]]);
      await box.close();
    }
  }
  assert.deepEqual(await collect(client.getRows(place)), []);
});

await step('an outbox goes on with a file of before', async () => {
  const [place, path] = [await database(), join(folder, 'before')];
  await (await sent('before', add(place, 'a row'))).close();
  const old = readFileSync(path, 'utf8').replace(/,"sender":"\w+","block":"\w+","timestamp":"\w+"/, '');
  assert.ok(!old.includes('sender'));
  writeFileSync(path, old);
  const box = await Outbox.open(path);
  assert.deepEqual(await outcomesOf(box), [[1, 'done']]);
  assert.equal((await collect(client.getRows(place))).length, 1);
  await box.close();
});

await step('an outbox raises the tip with the price', async () => {
  const tips = [];
  const keep = (ask, [raw]) => {
    tips.push(parseTransaction(raw).maxPriorityFeePerGas ?? 0n);
    return lost();
  };
  const free = { eth_maxPriorityFeePerGas: () => '0x0', eth_sendRawTransaction: keep };
  const box = await sent('tip', await (await registered('tip')).sign('1'), free);
  const dearer = async (ask) => {
    const block = await ask();
    return { ...block, baseFeePerGas: toHex(4n * BigInt(block.baseFeePerGas)) };
  };
  const once = (...sent) => broken(keep(...sent));
  await assert.rejects(outcomesOf(box, changed({ ...free, eth_getBlockByNumber: dearer, eth_sendRawTransaction: once })), /no link/);
  assert.deepEqual(tips, [0n, 1n]);
  assert.deepEqual(await outcomesOf(box), [[1, 'done']]);
  await box.close();
});

await step('an outbox writes its file anew, and numbers go on', async () => {
  const path = join(folder, 'long');
  const device = await registered('long');
  const message = await device.sign('the same');
  let box = await Outbox.open(path);
  const ids = await Promise.all(Array.from({ length: 1_050 }, () => box.put(message)));
  assert.equal(ids.at(-1), 1_050);
  const before = readFileSync(path).length;
  const left = await collect(box.deliver({ client: reader, account, pollingInterval: 10 }));
  assert.deepEqual(left.map(({ id }) => id), ids);
  assert.ok(readFileSync(path).length < before / 3);
  await assert.rejects(Outbox.open(path), /in use/);
  await box.close();
  box = await Outbox.open(path);
  assert.equal(await box.put(message), 1_051);
  await box.close();
  writeFileSync(path, `{"put":1,"entry":{"mess\n${readFileSync(path, 'utf8')}`);
  // The first try leaves no lock behind.
  for (const _ of [1, 2]) await assert.rejects(Outbox.open(path), /damaged at byte 0/);
});

const FRIEND = '0x32953f69bd9bfF63b4B3798265fB0721290E1695';
const DATA_BYTES_MAX = (128 << 10) - 256;
const plain = { to: FRIEND, data: '0x' };
const wordsOf = async (...all) => (await outcomesOf(...all)).map(([, outcome]) => outcome);
const friendsBalance = () => reader.getBalance({ address: FRIEND });
const refusal = (words, code = -32000) => Object.assign(new Error(words), { code });

await step('an outbox keeps nothing that no chain takes', async () => {
  const [box, message] = [await Outbox.open(join(folder, 'faulty')), await (await registered('faulty')).sign('1')];
  for (const [words, wrong] of [
    [/to must/, { to: '0x1234' }], [/checksum/, { to: FRIEND.replace('E', 'e') }], [/data/, { data: '0x123' }], [/data/, { data: '0xzz' }],
    [/at most/, { data: `0x${'00'.repeat(DATA_BYTES_MAX + 1)}` }], [/value/, { value: -1n }], [/value/, { value: 1n << 256n }],
    [/value/, { value: 0.5 }], [/from 21050/, { data: '0x0012', gas: 21_049n }], [/gas/, { gas: 10n ** 9n + 1n }],
  ]) assert.throws(() => box.putCall({ ...plain, ...wrong }), words);
  for (const [name, wrong] of Object.entries({ thing: '0x12', mappingId: undefined, payload: 'text', sequence: 1n << 64n, observedAtMs: -1n })) {
    assert.throws(() => box.put({ ...message, [name]: wrong }), new RegExp(name));
  }
  assert.equal(box.size, 0);
  for (const right of [{ to: FRIEND.toLowerCase() }, { data: '0x0012', gas: 21_050n }, { data: `0x${'00'.repeat(DATA_BYTES_MAX)}` }]) {
    await box.putCall({ ...plain, ...right });
  }
  assert.deepEqual(await wordsOf(box), ['done', 'done', 'done']);
  await box.close();
});

await step('an outbox goes on after a call that the node refuses for good', async () => {
  const [path, balance] = [join(folder, 'for good'), await friendsBalance()];
  let box = await Outbox.open(path);
  for (const gas of [(await reader.getBlock()).gasLimit + 1n, 10n ** 9n]) await box.putCall({ ...plain, value: 1n, gas });
  await box.put(await (await registered('for-good')).sign('1'));
  const emptyOneIsLost = (ask, [raw]) => (parseTransaction(raw).gas === 21_000n ? broken() : ask());
  await assert.rejects(outcomesOf(box, changed({ eth_sendRawTransaction: emptyOneIsLost })), /no link/);
  await box.close();
  box = await Outbox.open(path);
  const [first, second, third] = await collect(box.deliver({ client: reader, account, pollingInterval: 10 }));
  assert.deepEqual([first.outcome, second.outcome, third.outcome, await friendsBalance()], ['refused', 'refused', 'done', balance]);
  assert.match(first.reason, /gas limit/);
  assert.equal((await reader.getTransaction({ hash: first.transactionHash })).to, account.address.toLowerCase());
  await box.close();
});

await step("an outbox does not take a node's word that a call is refused", async () => {
  for (const [isEarly, outcome] of [[true, 'done'], [false, 'refused']]) {
    const [box, balance] = [await Outbox.open(join(folder, `lie ${outcome}`)), await friendsBalance()];
    await box.putCall({ ...plain, value: 1n });
    let kept;
    const lie = async (ask, [raw]) => {
      if (kept) return ask();
      kept = raw;
      if (isEarly) await ask();
      throw refusal('intrinsic gas too low');
    };
    assert.deepEqual(await wordsOf(box, changed({ eth_sendRawTransaction: lie })), [outcome]);
    await assert.rejects(reader.sendRawTransaction({ serializedTransaction: kept }), /nonce too low/);
    assert.equal(await friendsBalance(), balance + BigInt(isEarly));
    await box.close();
  }
});

await step('an outbox keeps a call without funds until it is given up', async () => {
  const box = await Outbox.open(join(folder, 'funds'));
  await box.putCall({ ...plain, value: 1n << 200n });
  await box.putCall(plain);
  await assert.rejects(outcomesOf(box), /insufficient funds/);
  assert.deepEqual([box.giveUp(), await wordsOf(box), box.giveUp()], [1, ['refused', 'done'], undefined]);
  await box.close();
});

await step('an outbox goes on after faulty entries of an older file', async () => {
  const [path, device] = [join(folder, 'older'), await registered('older')];
  const messages = [await device.sign('1'), { ...(await device.sign('2')), thing: '0x12' }, await device.sign('3')];
  const entries = [{ call: { to: '0x12', data: '0x', value: '0x0' } }, ...messages.map((one) => ({ message: messageToJson(one) }))];
  writeFileSync(path, entries.map((entry, index) => `${JSON.stringify({ put: index + 1, entry })}\n`).join(''));
  const box = await Outbox.open(path);
  assert.deepEqual(await wordsOf(box), ['refused', 'done', 'refused', 'done']);
  await box.close();
});

await step('an outbox packs no more messages than a node takes', async () => {
  // Each is padded by 31 bytes twice.
  const message = { ...(await (await registered('padded')).sign(new Uint8Array(897))), signature: toHex(new Uint8Array(65)) };
  const box = await Outbox.open(join(folder, 'padded'));
  for (let count = 0; count < 100; count += 1) await box.put(message);
  assert.deepEqual(await wordsOf(box), Array(100).fill('refused'));
  await box.close();
});

await step('an outbox is open once, and free when its process is killed', async () => {
  const [path, link] = [join(folder, 'once'), join(folder, 'link')];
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
  const box = await Outbox.open(path);
  symlinkSync(path, link);
  for (const name of [path, link]) await assert.rejects(Outbox.open(name), /in use/);
  assert.equal(await box.putCall(plain), 2);
  await box.close();
  await assert.rejects(box.putCall(plain), /closed/);
  await (await Outbox.open(link)).close();
});

await step('an outbox brings each once to two who deliver at once', async () => {
  const [box, balance] = [await Outbox.open(join(folder, 'at once')), await friendsBalance()];
  await box.putCall({ ...plain, value: 1n });
  const slow = changed({ eth_estimateGas: (ask) => new Promise((resolve) => setTimeout(resolve, 500)).then(ask) });
  assert.deepEqual((await Promise.all([wordsOf(box), wordsOf(box, slow)])).flat(), ['done']);
  assert.equal(await friendsBalance(), balance + 1n);
  await box.close();
});

await step('a light client says what to do without its trusted block', async () => {
  const pruned = () => Promise.reject(refusal('pruned history unavailable', 4444));
  for (const link of [reader, changed({ pervade_getCommitCertificate: pruned })]) {
    const begun = LightClient.begin(link, { chainId, genesisHash: `0x${'07'.repeat(32)}` });
    await assert.rejects(begun, /a node that has the block, or begin at a newer checkpoint/);
  }
});

finish();
