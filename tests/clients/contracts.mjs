// Compiles the base contracts and examples in contracts/, and runs them on a development node. Devices and gateways
// sign with ethers. No keeper sends transactions to run callbacks or triggers.
import { createHash, createPrivateKey, createPublicKey, sign } from 'node:crypto';
import { readFileSync, readdirSync } from 'node:fs';
import { Contract, HDNodeWallet, JsonRpcProvider, Mnemonic, Wallet, hexlify, id, parseEther, toUtf8Bytes, toUtf8String } from 'ethers';
import { MNEMONIC, assert, endpoints, finish, step, until } from './report.mjs';
import { compile } from './solidity.mjs';
import { THINGS, World, encode, forged, library } from './world.mjs';

const { http } = endpoints();
// A gateway's report or a callback can change the state between an estimate and its transaction.
class WithMargin extends JsonRpcProvider {
  async estimateGas(transaction) {
    return (await super.estimateGas(transaction)) + 300_000n;
  }
}
const provider = new WithMargin(http, undefined, { cacheTimeout: -1, pollingInterval: 50 });
const owner = HDNodeWallet.fromMnemonic(Mnemonic.fromPhrase(MNEMONIC), "m/44'/60'/0'/0/9").connect(provider);
const world = new World(owner);
const text = (bytes) => toUtf8String(bytes);
const revertsWith = (name, contract = world.things) => (error) => {
  const data = error.data ?? error.info?.error?.data;
  const parsed = [contract, world.things, world.database].map((candidate) => candidate.interface.parseError(data));
  const found = parsed.find((error) => error);
  assert.equal(found?.name ?? error.message, name);
  return true;
};
const balance = (address) => provider.getBalance(address);
const READ = 1;
const WATCH = 8;

await step('all contracts compile without a warning', () => {
  for (const directory of ['', 'examples/']) {
    // compile.mjs checks Agreements.sol, which has its own settings.
    const files = readdirSync(new URL(directory, library)).filter((file) => file.endsWith('.sol') && file !== 'Agreements.sol');
    assert.ok(files.length > 2);
    for (const file of files) assert.match(compile(library, directory + file).bytecode, /^0x/);
  }
});

await step('the README lists and deploys the current HeatLog.sol', () => {
  const read = (file) => readFileSync(new URL(file, library), 'utf8');
  const listing = read('../README.md').match(/^```solidity\n(.*?)^```/ms)[1];
  assert.equal(listing, read('examples/HeatLog.sol').match(/^contract .*/ms)[0]);
  const { abi, bytecode } = compile(library, 'examples/HeatLog.sol');
  assert.deepEqual(JSON.parse(read('examples/HeatLog.json')), { abi, bytecode }, 'HeatLog.json is out of date; run `make contracts`');
});

await step('a contract reads a sensor and accepts only its gateway\'s response', async () => {
  const sensor = await world.device('thermometer', { temperature: { type: 'number' } });
  const [gateway] = await world.gateways(sensor, 1);
  const contract = await world.deploy('examples/Thermometer.sol', [owner.address, sensor.id]);
  await assert.rejects(contract.ask({ value: parseEther('0.1') }), revertsWith('NotAuthorized'));
  await world.grant(sensor, contract, READ);
  const requestId = world.requested(await (await contract.ask({ value: parseEther('0.1') })).wait());
  const result = hexlify(toUtf8Bytes('21.5'));
  const unauthorized = await world.signResponse(new Wallet(id('an unauthorized key')), requestId, 0, result);
  await assert.rejects(world.report(requestId, 0, result, [unauthorized]), revertsWith('InvalidProof'));
  const response = await world.signResponse(gateway, requestId, 0, result);
  const tampered = { ...response, signature: forged(response.signature) };
  await assert.rejects(world.report(requestId, 0, result, [tampered]), revertsWith('InvalidProof'));
  await world.report(requestId, 0, result, [response]);
  await until('the reading', async () => (await contract.reading()) === '21.5');
  await assert.rejects(world.report(requestId, 0, result, [response]), revertsWith('WrongStatus'));
  await assert.rejects(contract.thingResult(requestId, result), (error) => error.code === 'CALL_EXCEPTION');
  // A developer can test the callback with an eth_call from the precompile's address.
  const data = contract.interface.encodeFunctionData('thingResult', [7n, result]);
  await provider.call({ from: THINGS, to: await contract.getAddress(), data });
});

await step('shipping cost: tolerates one dishonest gateway and fails with two', async () => {
  const service = await world.device('carrier', { ShipmentCost: { type: 'number', uriVariables: { device: { type: 'string' } } } });
  const gateways = await world.gateways(service, 4);
  const cost = { iri: 'urn:example:cost', unit: '', exponent: -2, minimum: 0, maximum: 1000000 };
  const { mappingId } = await world.defineDocuments(
    { iri: 'urn:example:model:shipping', properties: [cost] },
    { observations: [{ property: cost.iri, value: '$.cost', required: true }] },
  );
  const contract = await world.deploy('examples/ShippingCost.sol', [service.thing, mappingId]);
  await world.grant(service, contract, READ);
  const ask = async (device) => world.requested(await (await contract.ask(device, { value: parseEther('0.1') })).wait());
  const respond = async (gateway, requestId, payload) =>
    world.signResponse(gateways[gateway], requestId, 0, await world.read(mappingId, service.thing, payload));

  let requestId = await ask('VerticalPump');
  const { request_ } = await world.things.requestOf(requestId);
  assert.equal(text(request_.input), '{"uriVariables":{"device":"VerticalPump"}}');
  const honest = await world.read(mappingId, service.thing, { cost: 129.9 });
  const dishonest = await respond(3, requestId, { cost: 1 });
  const responses = await Promise.all([0, 1, 2].map((gateway) => respond(gateway, requestId, { cost: 129.9 })));
  await assert.rejects(world.report(requestId, 0, honest, [...responses.slice(0, 2), dishonest]), revertsWith('InvalidProof'));
  await world.report(requestId, 0, honest, responses);
  const key = id('VerticalPump');
  const found = await until('the cost', async () => {
    const cost = await contract.costOf(key);
    return cost.number > 0n && cost;
  });
  assert.deepEqual([found.number, found.exponent], [12990n, -2n]);
  assert.ok(Math.abs(Number(found.timeMs) - Date.now()) < 60_000, "the gateways' median time");

  requestId = await ask('Submarine');
  const split = [await respond(0, requestId, { cost: 7 }), await respond(1, requestId, { cost: 7 })];
  const dishonestPair = [await respond(2, requestId, { cost: 1 }), await respond(3, requestId, { cost: 2 })];
  await assert.rejects(world.report(requestId, 6, '0x', [...split, dishonestPair[0]]), revertsWith('InvalidProof'));
  await world.report(requestId, 6, '0x', [...split, ...dishonestPair]);
  await until('the failure', async () => (await contract.failureOf(id('Submarine'))) === 6n);
});

await step('asset tracking: announces each arrival without a user transaction, and not otherwise', async () => {
  const { mappingId } = await world.define('models/position/model.json', 'models/position/owntracks.mapping.json');
  const [container, retailer] = [await world.device('container'), await world.device('retailer')];
  const tracking = await world.deploy('examples/AssetTracking.sol', [container.thing, retailer.thing]);
  await assert.rejects(tracking.arm({ value: parseEther('0.5') }), revertsWith('NotAuthorized'));
  for (const device of [container, retailer]) await world.grant(device, tracking, WATCH);
  await (await tracking.arm({ value: parseEther('0.5') })).wait();

  // One degree of latitude is about 111,450 m at this location.
  const at = (device, meters, options = {}) => {
    const ageMs = options.ageMs ?? 0;
    const tst = Math.floor((Date.now() - ageMs) / 1000);
    const payload = { _type: 'location', lat: 63.4 + meters / 111450, lon: 10.4, tst };
    return world.message(device, payload, { mappingId, ...options });
  };
  const fired = async () => (await world.things.triggerOf(await tracking.trigger())).firings;
  await world.publish(await at(retailer, 0));
  const near = await at(container, 10, { ageMs: 70_000 });
  await world.publish(near);
  await assert.rejects(world.publish(near), revertsWith('Replayed'));
  const foreign = await at(container, 10, { signer: new Wallet(id('an unauthorized key')), sequence: 900n });
  await assert.rejects(world.publish(foreign), revertsWith('InvalidProof'));
  await world.publish(await at(container, 500));
  await world.publish(await at(container, 51));
  assert.equal(await fired(), 0n, 'distant, stale, replayed and forged messages must not fire');

  const nonce = await owner.getNonce();
  await world.publish(await at(container, 49));
  await until('the arrival', async () => (await tracking.arrivals(container.thing)) === 1n);
  assert.equal(await owner.getNonce(), nonce + 1, 'the message must be the only transaction');
  for (const meters of [55, 45, 60, 40, 69]) await world.publish(await at(container, meters));
  assert.equal(await fired(), 1n, 'jitter across the border');
  await world.publish(await at(container, 100));
  await world.publish(await at(container, 5));
  await until('the second firing', async () => (await fired()) === 2n);

  // Each of these late positions fires, and neither may count as an arrival.
  await world.publish(await at(container, 500, { ageMs: -20_000 }));
  for (const meters of [5, 6]) await world.publish(await at(container, meters));
  await until('the late firings', async () => (await fired()) === 4n);
  assert.equal(await tracking.arrivals(container.thing), 2n);
  const doubts = await tracking.queryFilter(tracking.filters.MaybeArrived(container.thing), 0);
  assert.ok(doubts.length >= 2, 'a late firing must be announced as a possible arrival');
});

await step('asset tracking: ignores gateway-attested positions and refunds the owner', async () => {
  const { mappingId } = await world.define('models/position/model.json', 'models/position/owntracks.mapping.json');
  const [container, retailer] = [await world.device('container-2'), await world.device('retailer-2')];
  const tracking = await world.deploy('examples/AssetTracking.sol', [container.thing, retailer.thing]);
  for (const device of [container, retailer]) {
    await world.grant(device, tracking, WATCH);
    await (await world.things.assignGateways(device.thing, [owner.address])).wait();
    await (await world.things.setMinTrustLevel(device.thing, 1)).wait();
  }
  await (await tracking.arm({ value: parseEther('0.5') })).wait();
  for (const device of [container, retailer]) {
    const payload = { _type: 'location', lat: 63.4, lon: 10.4, tst: Math.floor(Date.now() / 1000) };
    await world.publish({ ...(await world.message(device, payload, { mappingId })), signature: '0x' });
  }
  assert.equal((await world.things.triggerOf(await tracking.trigger())).firings, 0n);
  const before = await balance(owner.address);
  await (await tracking.disarm()).wait();
  assert.ok((await balance(owner.address)) - before > parseEther('0.49'), 'the refund must include the trigger\'s deposit');
});

await step('only the owner can arm an alarm, and can disarm and rearm it', async () => {
  const { model } = await world.define('models/climate/model.json', 'models/climate/json-sensor.mapping.json');
  const sensor = await world.device('cellar-thermometer');
  const alarm = await world.deploy('examples/Alarm.sol', []);
  await world.grant(sensor, alarm, WATCH);
  const arm = (by) => by.arm(sensor.thing, model, 'http://qudt.org/vocab/quantitykind/Temperature', 30n, { value: parseEther('0.1') });
  const otherAccount = HDNodeWallet.fromMnemonic(Mnemonic.fromPhrase(MNEMONIC), "m/44'/60'/0'/0/8").connect(provider);
  await assert.rejects(arm(alarm.connect(otherAccount)), revertsWith('NotOwner', alarm));
  const balances = async () => [...(await world.things.balanceOf(await alarm.getAddress()))];
  for (const end of [async () => {}, async () => (await world.things.deleteTrigger(await alarm.trigger())).wait()]) {
    await (await arm(alarm)).wait();
    await assert.rejects(arm(alarm), revertsWith('AlreadyArmed', alarm));
    await end();
    await (await alarm.disarm()).wait();
    assert.deepEqual(await balances(), [0n, 0n]);
  }
});

await step('encounter: requires a mutual nonce exchange and ignores one-sided, stale or wrong nonces', async () => {
  const { model, mappingId } = await world.define('examples/encounter.model.json', 'examples/encounter.mapping.json');
  const [courier, door] = [await world.device('courier'), await world.device('door')];
  const supplier = new Wallet(id('the other supplier')).address;
  const price = parseEther('1');
  const contract = await world.deploy('examples/Encounter.sol', [model, courier.thing, door.thing, supplier], { value: price });
  const unarmed = await world.deploy('examples/Encounter.sol', [model, courier.thing, door.thing, supplier], { value: price });
  const cannotClaim = () => assert.rejects(unarmed.claim(), revertsWith('NoEncounter', unarmed));
  for (const device of [courier, door]) await world.grant(device, contract, WATCH);
  await (await contract.arm({ value: parseEther('0.5') })).wait();
  const exchange = async (device, other, nonce, received, options = {}) => {
    const message = await world.message(device, { nonce, from: other.thing, received }, { mappingId, ...options });
    await world.publish(message);
    return message;
  };
  const fired = async () => (await world.things.triggerOf(await contract.trigger())).firings;
  const first = await exchange(courier, door, 'a1', 'b1', { ageMs: 40_000 });
  await exchange(door, courier, 'b1', 'a1', { ageMs: 40_000 });
  assert.equal(await fired(), 0n, 'stale');
  await cannotClaim();
  await assert.rejects(world.publish(first), revertsWith('Replayed'));
  await exchange(courier, door, 'a2', 'b2');
  assert.equal(await fired(), 0n, 'one-sided');
  await exchange(door, courier, 'b2', 'not what the courier sent');
  await until('the firing', async () => (await fired()) === 1n);
  assert.deepEqual([await contract.delivered(), await balance(supplier)], [false, 0n], 'the nonces differ');
  await cannotClaim();
  await exchange(courier, door, 'a3', 'b3');
  assert.equal(await fired(), 1n, 'the door\'s earlier message was already consumed');
  await exchange(door, courier, 'b3', 'a3');
  await until('the payment', async () => (await balance(supplier)) === price);
  assert.equal(await contract.delivered(), true);
  await (await unarmed.claim()).wait();
  assert.equal(await balance(supplier), 2n * price, 'the payment needs no trigger');
  const refund = { to: await contract.getAddress(), data: contract.interface.encodeFunctionData('refund') };
  await assert.rejects(provider.send('eth_call', [refund, 'latest']), 'too early');
  await provider.send('eth_call', [refund, 'latest', {}, { time: '0x' + ((await contract.deadline()) + 1n).toString(16) }]);
});

// A minimal CBOR and COSE encoder.
const bytes = (...parts) => Buffer.concat(parts.map((part) => Buffer.from(part)));
const byteString = (data) => bytes(data.length < 24 ? [0x40 + data.length] : [0x58, data.length], data);
const ed25519 = createPrivateKey({
  key: bytes(Buffer.from('302e020100300506032b657004220420', 'hex'), createHash('sha256').update('a provider').digest()),
  format: 'der', type: 'pkcs8',
});
const publicKey = createPublicKey(ed25519).export({ format: 'der', type: 'spki' }).subarray(-32);
const coseKey = bytes(Buffer.from('a4010103272006215820', 'hex'), publicKey);
function coseSign1(payload) {
  const header = byteString(Buffer.from('a10127', 'hex'));
  const toSign = bytes([0x84, 0x6a], Buffer.from('Signature1'), header, [0x40], byteString(payload));
  return bytes([0xd2, 0x84], header, [0xa0], byteString(payload), byteString(sign(null, toSign, ed25519)));
}

await step('external data: verifies a provider\'s signature and a file\'s CID', async () => {
  const service = await world.device('exchange', { price: { type: 'number' }, file: {} });
  const [gateway] = await world.gateways(service, 1);
  const setting = [0, service.thing, [coseKey], '0x'];
  const providerId = await world.database.setProvider.staticCall(...setting);
  await (await world.database.setProvider(...setting)).wait();
  const contract = await world.deploy('examples/TrustedData.sol', [service.thing, providerId]);
  await world.grant(service, contract, READ);
  const fulfill = async (requestId, result) =>
    world.report(requestId, 0, result, [await world.signResponse(gateway, requestId, 0, result)]);

  let requestId = world.requested(await (await contract.ask('price', { value: parseEther('0.1') })).wait());
  const signed = coseSign1(Buffer.from('{"price": 42}'));
  await assert.rejects(fulfill(requestId, hexlify(Buffer.from('{"price": 42}'))), revertsWith('InvalidAttestation'));
  signed[signed.length - 1] ^= 1;
  await assert.rejects(fulfill(requestId, hexlify(signed)), revertsWith('InvalidAttestation'));
  signed[signed.length - 1] ^= 1;
  await fulfill(requestId, hexlify(signed));
  await until('the price', async () => text(await contract.data()) === '{"price": 42}');

  const file = Buffer.from('terms of delivery '.repeat(100));
  const cid = bytes([1, 0x55, 0x12, 0x20], createHash('sha256').update(file).digest());
  requestId = world.requested(await (await contract.askFile(cid, 18, 17, { value: parseEther('0.1') })).wait());
  const blocks = (block) => encode(['bytes[]'], [[block]]);
  const tampered = Buffer.from(file);
  tampered[1000] ^= 0x20;
  // The CID verifies the content, so no signature is needed.
  await assert.rejects(world.report(requestId, 0, blocks(tampered), []), revertsWith('InvalidContent'));
  await world.report(requestId, 0, blocks(file), []);
  await until('the file', async () => text(await contract.file(cid, 18, 17).catch(() => '0x')) === 'terms of delivery');
  assert.equal(text(await contract.data()), '{"price": 42}', 'a file must not overwrite the provider\'s data');
});

await step('upgrade: the second version inherits the data and the first loses access', async () => {
  const first = await world.deploy('examples/MyContractDB.sol', ['0x' + '00'.repeat(32)]);
  const sensor = id('urn:example:cellar');
  await (await first.register(sensor, 'cellar')).wait();
  await (await first.record(sensor, 1000n, -5n)).wait();
  const second = await world.deploy('examples/MyContractDBV2.sol', [await first.database()]);
  await assert.rejects(second.record(sensor, 2000n, 1n), revertsWith('NotAuthorized'));
  for (const invalidSuccessor of ['0x' + '00'.repeat(20), await first.getAddress()]) {
    await assert.rejects(first.handOver(invalidSuccessor), revertsWith('InvalidSuccessor', first));
  }
  await (await first.handOver(await second.getAddress())).wait();
  assert.deepEqual([...(await second.latest(sensor))], [1000n, -5n]);
  assert.equal((await second.sensorOf(sensor)).location, 'cellar');
  await assert.rejects(first.record(sensor, 2000n, 1n), revertsWith('NotAuthorized'));
  await (await second.setAlarm(sensor, 30n)).wait();
  const receipt = await (await second.record(sensor, 3000n, 31n)).wait();
  assert.ok(receipt.logs.some((log) => second.interface.parseLog(log)?.name === 'Alarm'));
  assert.deepEqual([await first.isActive(), await second.isActive()], [false, true]);
});

await step('queries shipments by customer and reads their columns over JSON-RPC', async () => {
  const freight = await world.deploy('examples/Freight.sol', ['0x' + '00'.repeat(32)]);
  const customers = [1, 2].map((number) => new Wallet(id(`customer ${number}`)).address);
  const shipment = (customer, status) => ({
    status, changed: 1, grams: 12_500, customer, carrier: owner.address, created: 1, price: 129_900,
    origin: id('Oslo'), destination: id('Bergen'), documents: id('papers'),
  });
  for (const [index, status] of [[0, 1], [1, 1], [0, 2]]) {
    await (await freight.create(shipment(customers[index], status))).wait();
  }
  await (await freight.setStatus(1, 3)).wait();
  const { ids, rows: found } = await freight.ofCustomer(customers[0], 0, 10);
  assert.deepEqual([[...ids], found.map(({ status }) => status)], [[3n, 1n], [2n, 3n]]);
  assert.equal(await freight.countWith(1), 1n);
  const table = hexlify(toUtf8Bytes('Shipment')).padEnd(66, '0');
  const { columns, rows } = await provider.send('pervade_getDatabase', [await freight.database(), table]);
  assert.match(columns, /^uint8 status, /);
  assert.deepEqual([rows[0].fields.status, rows[0].fields.grams], ['3', '12500']);
  assert.equal(rows[0].fields.customer.toLowerCase(), customers[0].toLowerCase());
  await (await freight.recordPosition(1, 59_913_900, 10_752_200)).wait();
  const series = '0x' + '1'.padStart(64, '0');
  const { entries } = await provider.send('pervade_getDatabaseSeries', [await freight.database(), series, { newestFirst: true }]);
  assert.equal(entries[0].value, '0x039236ac00a410c8');
});

await step('a gateway approved by governance fetches a file of the maximum size without a thing', async () => {
  const { validators } = await provider.send('pervade_getValidators', []);
  const governance = new Contract('0x0000000000000000000000000000000000007104', compile(library, 'IGovernance.sol').abi, provider);
  const gateway = new Wallet(id('a gateway of the chain'));
  const setGateway = 1;
  const expiry = Math.floor(Date.now() / 1000) + 3600;
  const data = governance.interface.encodeFunctionData('propose', [setGateway, encode(['address', 'bool'], [gateway.address, true]), expiry]);
  await provider.send('eth_sendTransaction', [{ from: validators[0].account, to: await governance.getAddress(), data }]);
  await until('the vote', async () => {
    await (await owner.sendTransaction({ to: owner.address })).wait();
    return (await governance.gateways()).includes(gateway.address);
  });
  const zero = '0x' + '00'.repeat(32);
  const contract = await world.deploy('examples/TrustedData.sol', [zero, zero]);
  // Use the maximum value size, to check that the contract's deposit covers storing it.
  const file = Buffer.from('0123456789abcdef'.repeat(24 * 64));
  const cid = bytes([1, 0x55, 0x12, 0x20], createHash('sha256').update(file).digest());
  const requestId = world.requested(await (await contract.askFile(cid, 0, 0, { value: parseEther('0.1') })).wait());
  await world.report(requestId, 0, encode(['bytes[]'], [[file]]), []);
  await until('the file', async () => (await contract.file(cid, 0, 0).catch(() => '0x')) === hexlify(file));
});

finish();
