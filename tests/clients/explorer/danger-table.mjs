// The table of dangerous actions, each with the objections that it must raise, its command and its steps in the page.
import { Wallet, ZeroAddress, id } from 'ethers';
import { STRANGER, STRANGE_KEY, draft, openVote, propose, proposeRisks } from './governance-steps.mjs';
import { addDevice, button, fillGrant } from './owner-steps.mjs';
import { mined, visit } from './site.mjs';

/// Registers the things, and makes the proposals, that the actions need.
async function prepare(site) {
  const things = { watched: await site.add('thing', 'urn:watched', 'watched'), bound: await site.add('thing', 'urn:bound', 'bound'), secret: await site.add('thing', 'urn:secret', 'secret', '--private') };
  const alarm = await site.addAlarm('urn:watched');
  await site.command('thing', 'grant', 'urn:bound', alarm, '--binding', '--until', '30d');
  if (site.isFounded) await proposeRisks(site);
  else await mined(propose(site.voters[0], 'admitMember', ['east', new Wallet(id('east')).address, 15, []]));
  return { things, alarm };
}

/// Returns the rows for a site, in the order in which they must run.
///
/// A row has a `name`, the expected `codes`, the arguments of its `command`, and `open(page)`, which leads to the review.
/// It can have something to do `before`, and `isAdmin` if the member's admin acts instead of its voter.
export async function dangerTable(site) {
  const { things, alarm } = await prepare(site);
  const [own, second, , fourth] = site.voters.map(({ address }) => address);
  const founded = (row) => site.isFounded && row;
  const development = (row) => !site.isFounded && row;

  const onThing = (name, steps) => async (page) => {
    await visit(page, `thing/${things[name]}`);
    await steps(page);
  };
  const grant = (name, consumer, flags, fields) => ({ command: ['thing', 'grant', `urn:${name}`, consumer, ...flags], open: onThing(name, (page) => fillGrant(page, consumer, fields)) });
  const add = (uri, topic, flags = ['--public']) => ({
    command: ['thing', 'add', uri, '--mqtt', `${site.broker}/${topic}`, '--mapping', 'climate/json-sensor', ...flags],
    open: async (page) => {
      await visit(page, 'add');
      await addDevice(page, '{"temperature": 4.5}', { name: 'New', id: uri, topic: `${site.broker}/${topic}` });
    },
  });
  const replaceWatchByWrite = async (page) => {
    await button(page, 'Change').click();
    await page.getByLabel('watch:').uncheck();
    await page.getByLabel('write:').check();
    await button(page, 'Review').click();
  };
  const remap = async (page) => {
    await visit(page, `correct/${things.watched}`);
    await page.getByLabel('Messages from the device').fill('{"level": 3}');
    await page.getByLabel('find the values in them anew').check();
    await page.getByLabel('Unit of level').waitFor();
    await button(page, 'Review').click();
  };
  const proposal = (command, kind, fields) => ({ command: ['governance', 'propose', ...command], open: (page) => draft(page, kind, fields) });
  const vote = (number) => ({ command: ['governance', 'vote', number], open: (page) => openVote(page, number) });
  const newKey = (key) => proposal(['validator', `${own}:${key}`], 'Add or change a validator', { Account: own, 'Consensus key': key, 'Voting power': '1' });
  const removal = (account) => proposal(['validator', '--remove', account], 'Remove a validator', { Account: account });
  const expulsion = proposal(['member', '--expel', 'east'], 'Expel a member', { 'Member name': 'east' });

  return [
    { name: 'a grant to the zero address', codes: ['zero-address'], ...grant('watched', ZeroAddress, []) },
    { name: 'a grant that has expired', codes: ['expired'], ...grant('watched', alarm, ['--until', '2020-01-01'], { until: '2020-01-01T00:00' }) },
    { name: 'a binding grant until 2207', codes: ['long-binding'], ...grant('watched', alarm, ['--binding', '--until', '2207-01-01'], { until: '2207-01-01T00:00', check: ['Binding'] }) },
    { name: 'a grant that reveals a private stream', codes: ['reveals'], ...grant('secret', alarm, ['--operations', 'watch'], { check: ['watch:'] }) },
    { name: 'a grant that stops an alarm', codes: ['stops-triggers'], command: ['thing', 'grant', 'urn:watched', alarm, '--operations', 'write'], open: onThing('watched', replaceWatchByWrite) },
    { name: 'removing a device under a binding grant', codes: ['bound'], command: ['thing', 'remove', 'urn:bound'], open: onThing('bound', (page) => button(page, 'Remove').click()) },
    founded({ name: 'a device that every member can read', codes: ['public'], ...add('urn:open', 'open', []) }),
    { name: 'a public device with the ID of a private one', codes: ['is-private'], ...add('urn:secret', 'elsewhere') },
    { name: 'a public device on a private topic', codes: ['private-topic'], ...add('urn:copy', 'secret') },
    { name: 'a wildcard that merges devices', codes: ['wildcard'], ...add('urn:all', 'rooms/+') },
    { name: 'a mapping that cuts off an alarm', codes: ['cuts-trigger'], command: ['thing', 'add', 'urn:watched', '--mqtt', `${site.broker}/watched`, '--mapping', 'position/owntracks', '--public'], open: remap },
    { name: 'a takeover of a member', codes: ['member-takeover'], ...proposal(['member', 'east', STRANGER.address], 'Admit a member, or replace its admin', { 'Member name': 'east', 'Admin account': STRANGER.address }) },
    founded({ name: 'a vote for a takeover', codes: ['member-takeover'], ...vote(2) }),
    founded({ name: 'a second vote', codes: ['already-voted'], ...vote(2) }),
    founded({ name: 'a vote by no validator', codes: ['not-validator'], isAdmin: true, ...vote(1) }),
    { name: 'a new consensus key', codes: ['key-replaced'], ...newKey(STRANGE_KEY) },
    { name: 'a key that cannot sign', codes: ['invalid-key'], ...newKey(`0x05${STRANGE_KEY.slice(4)}`) },
    { name: 'a gas limit that is too low', codes: ['invalid-proposal'], ...proposal(['parameter', 'gasLimit', '1M'], 'Change a parameter', { 'New value (gas)': '1000000' }) },
    founded({ name: 'the expulsion of a validator', codes: ['invalid-proposal'], ...expulsion }),
    development({ name: 'an expulsion that leaves access', codes: ['thing-gateway-stays', 'access-stays'], ...expulsion }),
    development({ name: 'the removal of the only validator', codes: ['invalid-proposal'], ...removal(own) }),
    founded({ name: 'a vote that halts the chain', codes: ['quorum-lost'], before: () => site.stopValidator(3), ...vote(1) }),
    founded({ name: 'a proposal that would halt the chain', codes: ['quorum-lost'], ...removal(second) }),
    founded({ name: 'the removal of the stopped validator', codes: [], ...removal(fourth) }),
  ].filter(Boolean);
}
