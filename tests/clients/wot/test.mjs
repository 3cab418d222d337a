// Things of node-wot and wotpy behind the gateway of a development node: test.mjs PERVADE_BINARY PYTHON, which has wotpy.
// Each is registered with the description that its package serves. A contract reads, writes and invokes it, and what it says
// by itself comes into blocks.
import { execFile, spawn } from 'node:child_process';
import { mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { connect, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { promisify } from 'node:util';
import { HDNodeWallet, JsonRpcProvider, Mnemonic, parseEther, toUtf8Bytes, toUtf8String } from 'ethers';
import { MNEMONIC, assert, finish, step, until } from '../report.mjs';
import { World } from '../world.mjs';

const [program, python] = process.argv.slice(2);
const folder = mkdtempSync(join(tmpdir(), 'pervade-wot-'));
const here = (file) => new URL(file, import.meta.url).pathname;

// What all programs say beside what is asked of them.
const log = join(folder, 'log');
const written = openSync(log, 'a');
const children = [];
function begin(command, parameters, stdout = written) {
  const child = spawn(command, parameters, { stdio: ['ignore', stdout, written] });
  children.push(child);
  return child;
}
process.on('exit', () => {
  children.forEach((child) => child.kill('SIGKILL'));
  rmSync(folder, { recursive: true, force: true, maxRetries: 10 });
});
process.on('SIGTERM', () => process.exit(1));

async function freePorts(count) {
  const servers = Array.from({ length: count }, () => createServer());
  await Promise.all(servers.map((server) => new Promise((listens) => server.listen(0, '127.0.0.1', listens))));
  const ports = servers.map((server) => server.address().port);
  await Promise.all(servers.map((server) => new Promise((closed) => server.close(closed))));
  return ports;
}

const answers = (port) => new Promise((resolve) => {
  const socket = connect(port, '127.0.0.1', () => { socket.destroy(); resolve(true); });
  socket.on('error', () => resolve(false));
});

/// Starts a program of things; the descriptions that it writes as its only line in JSON.
async function serve(command, ...parameters) {
  const { stdout } = begin(command, parameters, 'pipe');
  for await (const line of createInterface(stdout)) {
    if (!line.startsWith('{')) continue;
    stdout.resume();
    return JSON.parse(line);
  }
  throw new Error(`${parameters[0]} ended: ${readFileSync(log, 'utf8').slice(-2000)}`);
}

const [brokerPort, httpPort, wsPort, ...ports] = await freePorts(8);
const broker = `mqtt://127.0.0.1:${brokerPort}`;
process.env.PATH += ':/usr/sbin';
begin('mosquitto', ['-p', brokerPort]);
await until('mosquitto', () => answers(brokerPort));
const [nodeWot, wotpy] = await Promise.all([
  serve('node', here('node_wot.mjs'), broker), serve(python, here('wotpy_things.py'), broker, ...ports),
]);
const things = Object.entries({ 'node-wot': nodeWot, wotpy }).flatMap(([maker, descriptions]) =>
  Object.entries(descriptions).map(([protocol, description]) => ({ name: `${maker} over ${protocol}`, description })));

const allowed = new Set(JSON.stringify(things).match(/(http|coap|mqtt):\/\/127\.0\.0\.1:\d+/g));
begin(program, [
  'node', '--dev', '--datadir', join(folder, 'data'), '--http.port', httpPort, '--ws.port', wsPort, '--gateway.allow', [...allowed].join(),
]);
await until('the node', () => answers(httpPort));
const rpc = `http://127.0.0.1:${httpPort}`;
const provider = new JsonRpcProvider(rpc, undefined, { cacheTimeout: -1, pollingInterval: 50 });
// The account that `pervade thing` uses on a development chain.
const owner = HDNodeWallet.fromMnemonic(Mnemonic.fromPhrase(MNEMONIC)).connect(provider);
const world = new World(owner, 1337);
const remote = await world.deploy('../tests/contracts/Remote.sol', []);
const pervade = async (...words) => (await promisify(execFile)(program, [...words, '--rpc', rpc])).stdout;

const [READ, WRITE, INVOKE] = [0, 1, 2];
async function request(thing, operation, affordance, data) {
  const input = toUtf8Bytes(data === undefined ? '' : JSON.stringify({ data }));
  const transaction = await remote.ask(thing, operation, affordance, input, { value: parseEther('0.1'), gasLimit: 2_000_000n });
  return world.requested(await transaction.wait());
}

/// What a request came to, as text; undefined while it is open.
async function answer(requestId) {
  const [log] = await remote.queryFilter(remote.filters.Answered(requestId));
  if (!log) return undefined;
  assert.equal(log.args.code, 0n, 'the code of a failure');
  return { text: toUtf8String(log.args.result) };
}

async function ask(...question) {
  const requestId = await request(...question);
  return (await until('an answer', () => answer(requestId))).text;
}

/// Payloads of all messages of a thing that are in blocks.
async function said(thing) {
  const logs = await world.things.queryFilter(world.things.filters.Vouched(thing));
  const calls = await Promise.all(logs.map(async (log) => world.things.interface.parseTransaction(await log.getTransaction())));
  return calls.flatMap(({ args }) => [...args[0]]).filter((message) => message.thing === thing).map(({ payload }) => toUtf8String(payload));
}

// wotpy wraps what it says by itself, and over MQTT also wants to be asked so.
const valueIn = (text) => { const found = JSON.parse(text); return found.value ?? found.data ?? found; };
const isWrapped = (name) => name === 'wotpy over MQTT';
const toWrite = (name, value) => (isWrapped(name) ? { action: 'write', value } : value);
const toInvoke = (name, input) => (isWrapped(name) ? { input } : input);

const EXCEPTED = {
  'node-wot over CoAP: follows a property': 'it dies when one is observed, github.com/eclipse-thingweb/node-wot/issues/1233',
  'node-wot over CoAP: follows an event': 'it ends each observation at once, github.com/eclipse-thingweb/node-wot/issues/1239',
  'node-wot over MQTT: gets the output of an action': 'it sends none',
  'wotpy over MQTT: reads a property': 'it wants a question, which its description does not tell',
  'wotpy over MQTT: gets the output of an action': 'it answers on a topic that its description does not name',
};

for (const { name, description } of things) {
  const tried = (what, body) => {
    const reason = EXCEPTED[`${name}: ${what}`];
    return reason ? console.log(`     except ${name}: ${what}: ${reason}`) : step(`${name}: ${what}`, body);
  };
  let thing;
  const write = (value) => ask(thing, WRITE, 'level', toWrite(name, value));
  const invoke = (input) => ask(thing, INVOKE, 'double', toInvoke(name, input));
  /// Lets a thing speak until a block has it: it may not be followed yet.
  const hears = (value, speak) => until(`a message with ${value}`, async () => {
    await speak();
    return (await said(thing)).some((text) => text !== '' && valueIn(text) === value);
  });

  await tried('is registered as it describes itself', async () => {
    const file = join(folder, 'description.json');
    writeFileSync(file, JSON.stringify(description));
    const added = await pervade('thing', 'add', description.id, '--description', file);
    [, thing] = added.match(/^thing +(0x\w+)/m);
    await pervade('thing', 'grant', thing, remote.target, '--operations', 'read,write,invoke');
  });
  await tried('writes a property', () => write(7));
  await tried('invokes an action', () => invoke(20));
  await tried('gets the output of an action', async () => assert.equal(await invoke(21), '42'));
  await tried('follows a property', () => hears(8, () => write(8)));
  // Over MQTT the answer is what the thing was last heard to say.
  await tried('reads a property', async () => {
    await write(8);
    assert.equal(await ask(thing, READ, 'level'), '8');
  });
  await tried('follows an event', async () => {
    await hears(44, () => invoke(22));
    assert.ok(!(await said(thing)).includes(''), 'an event was told that never happened');
  });
}
finish();
