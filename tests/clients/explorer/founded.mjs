// A network that members found as in docs/operate/deploy-a-consortium.md. Its nodes need a login, and the browser is German.
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Wallet, id } from 'ethers';
import { Process, freePort } from '../../kit/testkit.mjs';
import { assert, until } from '../report.mjs';
import { World } from '../world.mjs';
import { Site, connect } from './site.mjs';

const MEMBERS = ['north', 'east', 'south', 'west'];
const OPERATOR_KEY = 'key-of-the-operator';
const CHAIN_ID = 4_243;
/// The API keys with which people log in.
export const LOGINS = { visitor: 'key-of-a-visitor', dispatcher: 'key-of-the-dispatcher', manager: 'key-of-the-manager' };
const ROLES = { visitor: 'read', dispatcher: 'read,wallet:wallet-of-the-dispatcher', manager: 'read,private,wallet:wallet-of-the-manager' };

export const login = (password) => ({ httpCredentials: { username: 'anyone', password } });

export class FoundedSite extends Site {
  name = 'founded, German';
  browserOptions = { locale: 'de-DE', ...login(LOGINS.visitor) };
  isFounded = true;

  /// Starts a node for each of `count` members. The first has the gateway, and its voter owns the things.
  async start(count) {
    this.members = MEMBERS.slice(0, count);
    this.urls = [];
    for (const _ of this.members) this.urls.push(`http://127.0.0.1:${await freePort()}`);
    [this.url] = this.urls;
    this.provider = connect(`${this.url}/${OPERATOR_KEY}`, CHAIN_ID);
    const outsider = new Wallet(id('outsider'), this.provider);
    await this.found(outsider);
    for (const member of this.members.keys()) this.writeKeys(member, Object.keys(LOGINS).map((name) => `${LOGINS[name]} ${ROLES[name]}`));
    await this.startBroker();
    await Promise.all(this.members.map((_, member) => this.startNode(member)));

    const party = (member) => ({ url: this.urls[member], node: connect(`${this.urls[member]}/${OPERATOR_KEY}`, CHAIN_ID), signer: this.unlock(member, 'admin') });
    this.parties = { supplier: party(0), customer: party(1), referee: { url: this.url, node: this.provider, signer: outsider } };
    this.voters = this.members.map((_, member) => this.unlock(member, 'voter'));
    [this.owner] = this.voters;
    this.world = new World(this.owner);
    await until('a signature of each validator', async () => (await this.call('pervade_nodeStatus')).validatorSet.every(({ lastSeenBlock }) => lastSeenBlock > 0));
  }

  async found(outsider) {
    const run = async (...args) => {
      const { status, output } = await this.execute(args, { cwd: this.directory });
      assert.equal(status, 0, output);
    };
    for (const name of this.members) await run('member', 'init', name, '--host', '127.0.0.1', '--port', await freePort(), '--dir', name);
    const rules = ['--chain-id', CHAIN_ID, '--block-period-ms', 50, '--empty-block-period-ms', 1_000, '--fund', `${outsider.address}=100`];
    await run('genesis', 'new', ...rules, '--out', 'genesis.json', ...this.members.map((name) => `${name}.member.json`));
    await Promise.all(this.members.map((name, member) => run('member', 'join', 'genesis.json', '--http.port', new URL(this.urls[member]).port, '--dir', name)));
  }

  async startNode(member) {
    const gateway = member === 0 ? ['--gateway.allow', this.broker, '--gateway.tenants', '*'] : [];
    this.nodes[member] = new Process(this.binary, ['node', '--config', 'node.toml', '--metrics', '127.0.0.1:0', ...gateway], { cwd: join(this.directory, MEMBERS[member]) });
    await this.nodes[member].serves(`${this.urls[member]}/health`);
  }

  keyFile(member, name) {
    return join(this.directory, `${MEMBERS[member]}-keys`, name);
  }

  unlock(member, role) {
    const read = (name) => readFileSync(this.keyFile(member, name), 'utf8');
    return Wallet.fromEncryptedJsonSync(read(`${role}.json`), read(`${role}-password.txt`).trim()).connect(this.provider);
  }

  writeKeys(member, logins) {
    writeFileSync(join(this.directory, MEMBERS[member], 'api-keys.txt'), [`${OPERATOR_KEY} read,send,private`, ...logins].join('\n'));
  }

  /// Replaces the lines in the first node's file of API keys, and has the node reload them.
  async replaceKeys(logins) {
    this.writeKeys(0, logins);
    const { status, output } = await this.execute(['admin', 'reload'], { cwd: join(this.directory, MEMBERS[0]) });
    assert.equal(status, 0, output);
  }

  /// Starts the first node again with these lines in its file of API keys.
  async restart(logins) {
    await this.nodes[0].kill('SIGTERM');
    this.writeKeys(0, logins);
    await this.startNode(0);
  }

  /// Kills a validator, and waits until the first node has lost its connection. Before that, no node can tell.
  async stopValidator(index) {
    const peers = async () => Number(await this.call('net_peerCount'));
    await until('a connection to each validator', async () => (await peers()) === this.nodes.length - 1);
    await this.nodes[index].kill();
    await until('the end of the connection', async () => (await peers()) < this.nodes.length - 1);
  }

  /// The environment of commands that sign with one of the first member's keys.
  environment(role = 'voter') {
    return { ...process.env, PERVADE_RPC: `${this.url}/${OPERATOR_KEY}`, PERVADE_KEY: this.keyFile(0, `${role}.json`), PERVADE_PASSWORD: this.keyFile(0, `${role}-password.txt`) };
  }

  /// A visitor's login has no wallet key.
  viewAs(account, path, options) {
    return super.viewAs(account, path, { ...login(LOGINS.dispatcher), ...options });
  }

  viewAsOwner(path, options) {
    return this.viewAs(this.owner, path, options);
  }

  viewWithKey(key) {
    return this.view('', login(key));
  }
}
