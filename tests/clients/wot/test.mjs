// Tests the gateway of a development node with node-wot and wotpy things: test.mjs PERVADE_BINARY PYTHON. The Python
// interpreter must have wotpy.
//
// Each thing is registered with the description that its library serves. A contract reads, writes and invokes it, and
// its property changes and events must reach the chain.
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { HDNodeWallet, JsonRpcProvider, Mnemonic, getBytes, keccak256, parseEther, toUtf8Bytes, toUtf8String } from 'ethers';
import { Process, freePort, isListening, startMosquitto } from '../../kit/testkit.mjs';
import { MNEMONIC, assert, finish, step, until } from '../report.mjs';
import { World } from '../world.mjs';

const [program, python] = process.argv.slice(2);
const directory = mkdtempSync(join(tmpdir(), 'pervade-wot-'));
const here = (file) => new URL(file, import.meta.url).pathname;

process.on('exit', () => rmSync(directory, { recursive: true, force: true, maxRetries: 10 }));

/// Starts a program that serves things, and returns the descriptions that it prints as a line of JSON.
async function serve(command, ...parameters) {
  const server = new Process(command, parameters, { stdout: 'pipe' });
  const { stdout } = server.child;
  for await (const line of createInterface(stdout)) {
    if (!line.startsWith('{')) continue;
    stdout.resume();
    return JSON.parse(line);
  }
  throw server.failure('has exited');
}

const [brokerPort, httpPort, wsPort, ...ports] = await Promise.all(Array.from({ length: 8 }, freePort));
const broker = `mqtt://127.0.0.1:${brokerPort}`;
await startMosquitto(brokerPort);
const [nodeWot, wotpy] = await Promise.all([
  serve('node', here('node_wot.mjs'), broker), serve(python, here('wotpy_things.py'), broker, ...ports),
]);
const things = Object.entries({ 'node-wot': nodeWot, wotpy }).flatMap(([library, descriptions]) =>
  Object.entries(descriptions).map(([protocol, description]) => ({ name: `${library} over ${protocol}`, description })));

const allowed = new Set(JSON.stringify(things).match(/(http|coap|mqtt):\/\/127\.0\.0\.1:\d+/g));
const node = new Process(program, [
  'node', '--dev', '--datadir', join(directory, 'data'), '--http.port', httpPort, '--ws.port', wsPort, '--gateway.allow', [...allowed].join(),
]);
await node.ready(() => isListening(httpPort));
const rpc = `http://127.0.0.1:${httpPort}`;
const provider = new JsonRpcProvider(rpc, undefined, { cacheTimeout: -1, pollingInterval: 50 });
// The account that `pervade thing` uses on a development chain.
const owner = HDNodeWallet.fromMnemonic(Mnemonic.fromPhrase(MNEMONIC)).connect(provider);
const world = new World(owner, 1337);
const remote = await world.deploy('../tests/contracts/Remote.sol', []);
const pervade = async (...args) => (await promisify(execFile)(program, [...args, '--rpc', rpc])).stdout;

const [READ, WRITE, INVOKE] = [0, 1, 2];
async function request(thing, operation, affordance, data) {
  const input = toUtf8Bytes(data === undefined ? '' : JSON.stringify({ data }));
  const transaction = await remote.ask(thing, operation, affordance, input, { value: parseEther('0.1'), gasLimit: 2_000_000n });
  return world.requested(await transaction.wait());
}

/// Returns a request's result as text, or undefined while it is pending.
async function resultOf(requestId, code) {
  const [log] = await remote.queryFilter(remote.filters.Completed(requestId));
  if (!log) return undefined;
  assert.equal(log.args.code, code, 'the request has another outcome');
  return { text: toUtf8String(log.args.result) };
}

async function execute(code, ...args) {
  const requestId = await request(...args);
  return (await until('a result', () => resultOf(requestId, code))).text;
}

/// Returns the payloads of all on-chain messages of a thing. Each is the slice of its transaction's batch that has the logged hash.
async function payloadsOf(thing) {
  const logs = await world.things.queryFilter(world.things.filters.MessageAttested(thing));
  return Promise.all(logs.map(async (log) => {
    const batch = getBytes(world.things.interface.parseTransaction(await log.getTransaction()).args.batch);
    for (let start = 0; start < batch.length; start++) {
      // A payload follows its length, which is a LEB128 number.
      const isShort = batch[start] < 0x80;
      const length = isShort ? batch[start] : batch[start] - 0x80 + batch[start + 1] * 0x80;
      const payload = batch.subarray(start + (isShort ? 1 : 2)).subarray(0, length);
      if (keccak256(payload) === log.args.payloadHash) return toUtf8String(payload);
    }
    throw new Error(`the batch of transaction ${log.transactionHash} lacks the payload`);
  }));
}

// wotpy wraps its notifications in an object. Over MQTT it also expects wrapped requests.
const valueIn = (text) => { const found = JSON.parse(text); return found.value ?? found.data ?? found; };
const isWrapped = (name) => name === 'wotpy over MQTT';
const toWrite = (name, value) => (isWrapped(name) ? { action: 'write', value } : value);
const toInvoke = (name, input) => (isWrapped(name) ? { input } : input);

const SKIPPED = {
  'node-wot over CoAP: follows a property': 'node-wot crashes when a property is observed, github.com/eclipse-thingweb/node-wot/issues/1233',
  'node-wot over CoAP: follows an event': 'node-wot ends each observation immediately, github.com/eclipse-thingweb/node-wot/issues/1239',
  'node-wot over MQTT: gets the output of an action': 'node-wot sends no output',
  'wotpy over MQTT: reads a property': 'wotpy expects a read request that its description does not mention',
  'wotpy over MQTT: gets the output of an action': 'wotpy responds on a topic that its description does not name',
};

for (const { name, description } of things) {
  const check = (what, body) => {
    const reason = SKIPPED[`${name}: ${what}`];
    return reason ? console.log(`     skipped ${name}: ${what}: ${reason}`) : step(`${name}: ${what}`, body);
  };
  let thing;
  // The MQTT forms name no reply, so their commands are handed over without confirmation.
  const outcome = name.endsWith('MQTT') ? 4n : 0n;
  const write = (value) => execute(outcome, thing, WRITE, 'level', toWrite(name, value));
  const invoke = (input) => execute(outcome, thing, INVOKE, 'double', toInvoke(name, input));
  /// Repeats `emit` until the value is on chain, because the gateway may not have subscribed yet.
  const expectMessage = (value, emit) => until(`a message with ${value}`, async () => {
    await emit();
    return (await payloadsOf(thing)).some((text) => text !== '' && valueIn(text) === value);
  });

  await check('registers with its own description', async () => {
    const file = join(directory, 'description.json');
    writeFileSync(file, JSON.stringify(description));
    // Some of these things describe subscriptions that they do not support.
    const added = await pervade('thing', 'add', description.id, '--description', file, '--no-check');
    [, thing] = added.match(/^thing +(0x\w+)/m);
    await pervade('thing', 'grant', thing, remote.target, '--operations', 'read,write,invoke');
  });
  await check('writes a property', () => write(7));
  await check('invokes an action', () => invoke(20));
  await check('gets the output of an action', async () => assert.equal(await invoke(21), '42'));
  await check('follows a property', () => expectMessage(8, () => write(8)));
  // Over MQTT, a read returns the last value that the gateway received.
  await check('reads a property', async () => {
    await write(8);
    assert.equal(await execute(0n, thing, READ, 'level'), '8');
  });
  await check('follows an event', async () => {
    await expectMessage(44, () => invoke(22));
    assert.ok(!(await payloadsOf(thing)).includes(''), 'the gateway published an event that never occurred');
  });
}
finish();
