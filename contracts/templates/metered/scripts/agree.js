// Offers the next billing period, or with `npm run agree COUNT` several, and takes the steps of the parties whose keystores are in terms.json.
import { ZeroAddress } from 'ethers';
import { compile, deploy } from '../solidity.js';
import { OFFERED, SETTLED, agreements, allow, describe, money, now, ownParties, save, state, token, units } from './billing.js';
import { findCounters, findMeter, findThing } from './devices.js';
import { addressOf, checkGuarantee, main, precompile, print, send, terms } from './parties.js';
import { compileTariff, groupMeters, nextPeriod, scaled } from './tariff.js';

const SOURCE = 'src/Metered.sol';
const [totals, measurements] = ['ITotals', 'IMeasurements'].map((name) => precompile(name, 0x7101));
const seconds = (name) => scaled(name, terms[name]);
const amount = (name) => units(name, terms[name]);

/// Stores a tariff or a list of meters, and returns its ID.
async function define(method, value) {
  await send(method, [value]);
  return method.staticCall(value);
}

async function prepareToken(account) {
  const isNew = terms.token === 'test' && !state.token;
  state.token ??= isNew ? (await deploy('src/Token.sol', [0], account)).target : terms.token;
  if (terms.token !== 'test' && terms.token !== state.token) throw new Error(`agreements.json uses the token ${state.token}; move that file away to start again`);
  state.decimals = Number(await token().decimals());
  for (const party of isNew ? ['supplier', 'customer'] : []) await send(token().connect(account).mint, [addressOf(party), units('funds', 1e9)]);
  save();
}

/// Returns the groups of meters, each with the ID of its list.
async function defineGroups(account, lists) {
  const groups = [];
  let hasKeys = false;
  for (const entries of lists) {
    const list = [];
    for (const entry of entries) list.push(await findMeter(entry));
    hasKeys ||= list.some(({ key }) => key !== '0x');
    const meters = entries.map(({ id, household }, index) => ({ id: String(id), household, device: list[index].device }));
    groups.push({ meters, id: await define(totals.connect(account).defineMeters, list) });
  }
  if (hasKeys) print('warning', 'unless a meter with a key reports at the exact start and end of the period, the supplier can lose the increase between the two nearest readings, or pay for it twice at a negative price');
  return groups;
}

async function deposit(contract, { supplier, customer }, { price, arbitrationFee }, collateral) {
  if (supplier) {
    checkGuarantee(contract, 'customer');
    await send(measurements.connect(supplier).approveMeasurement, [await contract.measurement()]);
    await allow(supplier, contract, collateral + arbitrationFee);
    await send(contract.connect(supplier).accept);
    print('accepted', `the supplier has deposited ${money(collateral + arbitrationFee)}`);
  } else {
    print('next', `the supplier runs \`pervade agreement accept ${contract.target}\``);
  }
  if (!supplier || !customer) return print('next', `the customer runs \`pervade agreement fund ${contract.target}\``);
  const measurement = await contract.measurement();
  const { needsConfirmation, rulingDeposit } = await measurements.progressOf(measurement);
  if (needsConfirmation) await send(measurements.connect(customer).confirmMeasurement, [measurement], rulingDeposit);
  await allow(customer, contract, price + arbitrationFee);
  await send(contract.connect(customer).fund);
  print('funded', `the customer has deposited ${money(price + arbitrationFee)}`);
}

/// Returns whether an agreement is being measured, or can still be accepted.
async function isRunning({ contract, end }) {
  const phase = await contract.phase();
  return phase === OFFERED ? end > now() : phase !== SETTLED;
}

async function offerPeriod({ parties, account, thing, mappingId, properties, groups }) {
  const period = nextPeriod(terms, now(), state.agreedUntil);
  if (!terms.private && period.start - terms.maxGapSeconds < now()) print('warning', 'public readings count only if they arrive after the acceptance, and each meter needs one from the start of the period');
  const { tariff, divisor } = compileTariff(terms, period, properties);
  const common = {
    supplier: addressOf('supplier'), customer: addressOf('customer'), arbiter: terms.private ? addressOf('arbiter') : ZeroAddress, thing, mappingId,
    tariff: await define(totals.connect(account).defineTariff, tariff),
    graceSeconds: seconds('graceSeconds'), responseSeconds: terms.private ? seconds('responseSeconds') : 0,
  };
  for (const { id, meters } of groups) {
    // A run that has failed may have offered some groups, which must not be billed twice.
    const earlier = state.agreements.find((it) => it.start === period.start && it.meters.some(({ device }) => device === meters[0].device));
    if (earlier) {
      print('exists', `${earlier.address}; check it with \`pervade agreement show\``);
      continue;
    }
    const [price, collateral] = ['pricePerMeter', 'collateralPerMeter'].map((name) => amount(name) * BigInt(meters.length));
    const payment = { token: state.token, price, arbitrationFee: terms.private ? amount('arbitrationFee') : 0n };
    const billing = { collateral, correctionLimit: amount('correctionLimit'), billingUnit: amount('roundTo'), divisor, correctionSeconds: seconds('correctionSeconds') };
    const contract = await deploy(SOURCE, [{ ...common, meters: id }, payment, billing], account);
    state.agreements.push({ address: contract.target, ...period, meters, exponents: properties.map(({ exponent }) => exponent) });
    state.agreedUntil = period.start;
    save();
    print('offered', describe(state.agreements.at(-1)));
    await deposit(contract, parties, payment, collateral);
  }
  state.agreedUntil = period.end;
  save();
}

await main(async () => {
  if (terms.private && !terms.arbiter) throw new Error('terms.json: private meters need an "arbiter", which is an account of a third member');
  const count = Number(process.argv[2] ?? 1);
  if (!Number.isInteger(count) || count < 1) throw new Error('use `npm run agree [COUNT]`, with the number of periods');
  if (terms.correctionSeconds > 30 * 86_400) throw new Error('terms.json: correctionSeconds must be at most 30 days');
  const earlier = state.agreements.length === 0 ? [] : agreements().filter(({ end }) => end <= state.agreedUntil);
  const running = await Promise.all(earlier.map(isRunning));
  const lists = groupMeters(terms, count, running.filter(Boolean).length);
  const [parties, thing] = [await ownParties(), await findThing()];
  const [account, { mappingId, properties }] = [parties.customer ?? parties.supplier, await findCounters(thing)];
  state.abi = compile(SOURCE).abi;
  await prepareToken(account);
  const groups = await defineGroups(account, lists);
  for (let done = 0; done < count; done += 1) await offerPeriod({ parties, account, thing, mappingId, properties, groups });
});
