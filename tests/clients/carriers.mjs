// A network for the explorer's tests, which the members nordfrost and freshmart found as in docs/operate/deploy-a-consortium.md.
// Nordfrost has a gateway, an MQTT broker and a fleet of trucks, which freshmart watches with a contract. Both nodes have a login.
import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Contract, ContractFactory, JsonRpcProvider, Wallet, id, parseEther, toBeHex, toUtf8Bytes } from 'ethers';
import { Process, freePort, startMosquitto } from '../kit/testkit.mjs';
import { assert } from './report.mjs';
import { compile } from './solidity.mjs';
import { World, library } from './world.mjs';

export const TEMPERATURE = 'http://qudt.org/vocab/quantitykind/Temperature';
const HUMIDITY = 'http://qudt.org/vocab/quantitykind/RelativeHumidity';
const POSITION = 'https://gs1.org/voc/geo';
export const TRUCKS = 36;
/// The trucks that are too warm, that have sent a death certificate, and that last reported hours ago.
export const [WARM, DEAD, STALE] = [[7, 22], 13, 30];
/// The number of messages of truck 7 and of the cold room. The latter are more than a chart draws one by one.
export const [TRUCK_MESSAGES, ROOM_MESSAGES] = [220, 1_050];
/// The API keys with which people log in to the explorer. Only the dispatcher's has a wallet key.
export const LOGINS = { dispatcher: 'key-of-the-dispatcher', visitor: 'key-of-a-visitor' };
const OPERATOR_KEY = 'key-of-the-operator';
const MEMBERS = ['nordfrost', 'freshmart'];
const CHAIN_ID = 4_242;
const MINUTE_MS = 60_000;
const BATCH = 150;
const CITIES = [[53.55, 9.99], [52.52, 13.4], [48.14, 11.58], [50.11, 8.68], [51.92, 4.48], [48.86, 2.35], [50.08, 14.44], [52.23, 21.01], [48.21, 16.37], [47.38, 8.54], [50.85, 4.35]];

export class Carriers {
  directory = mkdtempSync(join(tmpdir(), 'pervade-carriers-'));
  processes = {};

  constructor(binary) {
    this.binary = binary;
    process.on('exit', () => this.stop());
  }

  stop() {
    Object.values(this.processes).forEach(({ child }) => child.kill('SIGKILL'));
    rmSync(this.directory, { recursive: true, force: true, maxRetries: 5 });
  }

  async start() {
    [this.ports, this.brokerPort] = [[await freePort(), await freePort()], await freePort()];
    this.urls = this.ports.map((port) => `http://127.0.0.1:${port}`);
    [this.url] = this.urls;
    this.broker = `mqtt://127.0.0.1:${this.brokerPort}`;
    this.provider = new JsonRpcProvider(`${this.url}/${OPERATOR_KEY}`, CHAIN_ID, { cacheTimeout: -1, pollingInterval: 50, batchStallTime: 0, staticNetwork: true });
    this.outsider = new Wallet(id('outsider'), this.provider);
    await this.found();
    this.writeKeys('first-key-of-the-wallet');
    this.processes.broker = await startMosquitto(this.brokerPort);
    await Promise.all([this.startNode(0), this.startNode(1)]);

    // Each member owns things and contracts with the account that also votes.
    [this.nordfrost, this.freshmart] = [0, 1].map((node) => this.unlock(`keys${node}/voter`));
    this.admins = [0, 1].map((node) => this.unlock(`keys${node}/admin`));
    this.gateway = this.unlock('node0/gateway');
    this.world = new World(this.nordfrost);
    this.governance = new Contract('0x0000000000000000000000000000000000007104', compile(library, 'IGovernance.sol').abi, this.freshmart);
  }

  async found() {
    const run = (...args) => execFileSync(this.binary, args.map(String), { cwd: this.directory, stdio: 'pipe' });
    const places = (node) => ['--dir', `node${node}`, '--keys', `keys${node}`];
    for (const [node, name] of MEMBERS.entries()) run('member', 'init', name, '--host', '127.0.0.1', '--port', await freePort(), ...places(node));
    const rules = ['--chain-id', CHAIN_ID, '--block-period-ms', 50, '--empty-block-period-ms', 500, '--fund', `${this.outsider.address}=100`];
    run('genesis', 'new', ...rules, '--out', 'genesis.json', ...MEMBERS.map((name) => `${name}.member.json`));
    for (const node of MEMBERS.keys()) run('member', 'join', 'genesis.json', '--http.port', this.ports[node], '--dir', `node${node}`);
  }

  /// Opens one of the members' keystores, such as `keys0/admin`.
  unlock(path) {
    const read = (suffix) => readFileSync(join(this.directory, path + suffix), 'utf8');
    return Wallet.fromEncryptedJsonSync(read('.json'), read('-password.txt').trim()).connect(this.provider);
  }

  /// Writes the API keys of both nodes, with this wallet key for the dispatcher.
  writeKeys(walletKey) {
    const lines = [`${OPERATOR_KEY} read,send`, `${LOGINS.dispatcher} read,wallet:${walletKey}`, `${LOGINS.visitor} read`];
    for (const node of MEMBERS.keys()) writeFileSync(join(this.directory, `node${node}`, 'api-keys.txt'), lines.join('\n'));
  }

  async startNode(node) {
    const gateway = node === 0 ? ['--gateway.allow', this.broker, '--gateway.tenants', '*'] : [];
    const args = ['node', '--config', 'node.toml', '--metrics', '127.0.0.1:0', ...gateway];
    this.processes[`node${node}`] = new Process(this.binary, args, { cwd: join(this.directory, `node${node}`) });
    await this.processes[`node${node}`].serves(`${this.urls[node]}/health`);
  }

  async restartNode() {
    await this.processes.node0.kill('SIGTERM');
    await this.startNode(0);
  }

  call(method, ...params) {
    return this.provider.send(method, params);
  }

  /// Runs a `pervade` command with the account of a member's voter.
  command(node, ...args) {
    const file = (name) => join(this.directory, `keys${node}`, name);
    const env = { ...process.env, PERVADE_RPC: `${this.url}/${OPERATOR_KEY}`, PERVADE_KEY: file('voter.json'), PERVADE_PASSWORD: file('voter-password.txt') };
    return execFileSync(this.binary, args, { env, encoding: 'utf8', stdio: 'pipe' });
  }

  /// Publishes a retained MQTT message, which the gateway also receives if it subscribes later.
  mqtt(topic, payload) {
    execFileSync('mosquitto_pub', ['-h', '127.0.0.1', '-p', String(this.brokerPort), '-q', '1', '-r', '-t', topic, '-m', payload]);
  }

  /// Returns an unsigned message that nordfrost attests as one of the gateways.
  message(thing, minutesAgo, payload, mappingId = this.mappingId) {
    return { thing, sequence: 0, observedAtMs: Date.now() - minutesAgo * MINUTE_MS, mappingId, payload: toUtf8Bytes(JSON.stringify(payload)), signature: '0x' };
  }

  async publish(messages) {
    for (let first = 0; first < messages.length; first += BATCH) {
      const { logs } = await (await this.world.things.publishBatch(messages.slice(first, first + BATCH), { gasLimit: 15_000_000 })).wait();
      assert.ok(logs.every(({ topics }) => topics[0] !== this.world.things.interface.getEvent('MessageRejected').topicHash), 'a message was rejected');
    }
  }

  async register() {
    const { things } = this.world;
    const properties = [{ iri: TEMPERATURE, unit: 'Cel', exponent: -1 }, { iri: HUMIDITY, unit: '%' }, { iri: POSITION, kind: 'Position', unit: 'deg' }];
    const observations = [{ property: TEMPERATURE, value: '$.temp' }, { property: HUMIDITY, value: '$.rh' }, { property: POSITION, position: { latitude: '$.lat', longitude: '$.lon' } }];
    Object.assign(this, await this.world.defineDocuments({ iri: 'urn:example:reefer', properties }, { observations }));
    const common = { '@context': 'https://www.w3.org/2022/wot/td/v1.1', securityDefinitions: { open: { scheme: 'nosec' } }, security: 'open' };
    const state = { readOnly: true, observable: true, 'pervade:mapping': this.mappingId, forms: [{ href: this.broker, 'mqv:filter': 'trucks/{{N}}', op: ['observeproperty'] }] };
    const document = (members) => toUtf8Bytes(JSON.stringify({ ...common, ...members }));
    const resolve = (name) => things.resolve(this.nordfrost.address, `urn:example:${name}`);
    const [fleetId, roomId] = ['urn:example:truck-{{N}}', 'urn:example:cold-room'];
    await (await things.registerFleet(fleetId, document({ '@type': 'tm:ThingModel', id: fleetId, title: 'Truck {{N}}', properties: { state } }))).wait();
    await (await things.register(roomId, 3, '0x', document({ id: roomId, title: 'Cold room' }), '0x')).wait();
    [this.fleet, this.room] = [await resolve('truck-{{N}}'), await resolve('cold-room')];
    const numbers = Array.from({ length: TRUCKS }, (_, index) => index + 1);
    await (await things.enroll(this.fleet, numbers.map((number) => [String(number)]))).wait();
    this.trucks = [undefined, ...(await Promise.all(numbers.map((number) => resolve(`truck-${number}`))))];
    for (const thing of [this.fleet, this.room]) {
      await (await things.setMinTrustLevel(thing, 1)).wait();
      await (await things.assignGateways(thing, [this.nordfrost.address, this.gateway.address])).wait();
    }
  }

  async watch() {
    const { abi, bytecode } = compile(new URL('./', import.meta.url), 'Watchdog.sol');
    this.artifact = join(this.directory, 'Watchdog.json');
    writeFileSync(this.artifact, JSON.stringify({ abi }));
    this.watchdog = await (await new ContractFactory(abi, bytecode, this.freshmart).deploy(this.nordfrost.address)).waitForDeployment();
    for (const thing of [this.fleet, this.room]) {
      await this.world.grant({ thing }, this.watchdog, 8);
      await (await this.watchdog.limit(thing, this.model, id(TEMPERATURE), 8, { value: parseEther('10') })).wait();
    }
    await (await this.watchdog.sustained(this.trucks[7], this.model, id(TEMPERATURE), 8, Math.floor(Date.now() / 1000) - 2 * 3600, 20 * 60)).wait();
  }

  /// Truck 7 drives for eight hours. It is warm twice, the second time until now, and is out of reach for 40 minutes.
  async drive() {
    const place = (number, part) => {
      const [from, to] = [CITIES[number % CITIES.length], CITIES[(number + 1 + (number % 4)) % CITIES.length]];
      return { lat: +(from[0] + (to[0] - from[0]) * part + 0.15 * Math.sin(9 * part)).toFixed(5), lon: +(from[1] + (to[1] - from[1]) * part).toFixed(5) };
    };
    const bump = (step, center, width) => Math.exp(-(((step - center) / width) ** 2));
    const steps = Array.from({ length: TRUCK_MESSAGES + 20 }, (_, step) => step).filter((step) => step < 130 || step >= 150);
    const journey = steps.map((step) => {
      const temp = 4.2 + 0.5 * Math.sin(step / 3) * (1 - bump(step, 70, 22)) * (1 - bump(step, 245, 40)) + 5.6 * bump(step, 70, 12) + 7.4 * bump(step, 245, 24);
      return this.message(this.trucks[7], 2 * (240 - step), { temp: +temp.toFixed(1), rh: 71 + (step % 5), ...place(7, step / 260) });
    });
    const others = this.trucks.flatMap((thing, number) => {
      if (!thing || number === 7) return [];
      const payload = { temp: WARM.includes(number) ? 9.3 : (25 + ((number * 17) % 37)) / 10, rh: 60 + ((number * 7) % 25), ...place(number, ((number * 37) % 100) / 100) };
      return [this.message(thing, number === STALE ? 190 : 1 + (number % 9), payload)];
    });
    const room = Array.from({ length: ROOM_MESSAGES }, (_, step) => this.message(this.room, ROOM_MESSAGES - step, { temp: step === 501 ? 12.5 : 3 + (step % 7) / 10 }));
    await this.publish([...journey, ...room, ...others, this.message(this.trucks[DEAD], 0, {}, toBeHex(1, 32))]);
  }
}
