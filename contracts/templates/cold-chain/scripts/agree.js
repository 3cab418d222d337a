// Sets up the agreement in terms.json: `npm run agree [deploy] [offer] [fund]`. The default is all three steps.
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { Contract, id, parseEther, parseUnits, toUtf8String } from 'ethers';
import { compile, deploy } from '../solidity.js';
import { SHIPMENT_FILE, accountOf, addressOf, main, precompile, print, provider, readJson, send, terms } from './shipment.js';

const TEMPERATURE = id('http://qudt.org/vocab/quantitykind/Temperature');
const POSITION = id('https://gs1.org/voc/geo');
const TRUST_LEVELS = ['gateway', 'quorum', 'device'];
/// The bit of a grant that permits triggers.
const WATCH = 8;
const SOURCE = 'src/ColdChain.sol';
/// The allowed delay between computing the start time and the block that contains the deployment.
const START_TOLERANCE_SECONDS = 300;
const things = precompile('IThings', 0x7101);
const truckId = terms.fleet.replace(/\{\{\w+\}\}/, terms.truck);

function number(name) {
  if (!Number.isFinite(terms[name])) throw new Error(`terms.json: ${name} must be a number`);
  return terms[name];
}
const seconds = (name) => Math.round(number(name) * 60);
const wei = (name) => parseEther(number(name).toFixed(9));
const degrees = (value) => parseUnits(value.toFixed(7), 7);
const position = ([latitude, longitude]) => (degrees(latitude) << 128n) | BigInt.asUintN(128, degrees(longitude));

async function signer(party) {
  const account = await accountOf(party);
  if (!account) throw new Error(`terms.json: this step needs the path of a keystore as the ${party}`);
  return account;
}

/// Finds the truck, and the mapping that decodes its messages.
async function findTruck() {
  const owner = addressOf('carrier');
  const fleet = await things.resolve(owner, terms.fleet).catch(() => {
    throw new Error(`the carrier ${owner} has no fleet ${terms.fleet}; run \`pervade fleet add\` with its key`);
  });
  // A truck that has not reported yet is not enrolled.
  const tracker = await things.resolve(owner, truckId).catch(async () => {
    if (terms.carrier.startsWith('0x')) throw new Error(`${truckId} is not enrolled; the carrier must run \`pervade fleet enroll\``);
    await send(things.connect(await signer('carrier')).enroll, [fleet, [[terms.truck]]]);
    return things.resolve(owner, truckId);
  });
  const { properties = {}, events = {} } = JSON.parse(toUtf8String((await things.thingOf(fleet)).description));
  const mappingId = Object.values({ ...properties, ...events }).find((affordance) => affordance['pervade:mapping'])?.['pervade:mapping'];
  if (!mappingId) throw new Error(`the fleet ${terms.fleet} has no mapping; pass --mapping to \`pervade fleet add\``);
  const { model } = await precompile('ISemantics', 0x7103).mappingOf(mappingId);
  return { tracker, source: (property) => ({ mappingId, subject: tracker, model, property }) };
}

/// Converts terms.json to the contract's `Terms`.
async function contractTerms(startTime) {
  if (!TRUST_LEVELS.includes(terms.minTrustLevel)) throw new Error(`terms.json: minTrustLevel must be one of ${TRUST_LEVELS}`);
  if (seconds('durationMinutes') % seconds('slotMinutes') !== 0) throw new Error('terms.json: durationMinutes must be a multiple of slotMinutes');
  const { tracker, source } = await findTruck();
  return {
    shipper: addressOf('shipper'),
    carrier: addressOf('carrier'),
    price: wei('priceEther'),
    tracker,
    minTrustLevel: TRUST_LEVELS.indexOf(terms.minTrustLevel) + 1,
    temperature: source(TEMPERATURE),
    position: source(POSITION),
    limit: Math.round(number('limitCelsius') * 100),
    exponent: -2,
    destination: terms.destination.map(position),
    radiusMeters: terms.destination.length === 1 ? number('radiusMeters') : 0,
    startTime,
    deadline: startTime + seconds('durationMinutes'),
    interval: seconds('slotMinutes'),
    allowedGap: seconds('allowedGapMinutes'),
    allowedExposure: seconds('allowedExposureMinutes'),
    penaltyPerSecond: wei('penaltyEtherPerMinute') / 60n,
    gracePeriod: number('graceSeconds'),
    silenceWarning: seconds('silenceWarningMinutes'),
  };
}

/// Returns the deployed contract if its code and terms match this project. The other party may have written shipment.json.
async function verifiedEscrow() {
  const { address, hash } = readJson(SHIPMENT_FILE);
  const { abi, bytecode } = compile(SOURCE);
  const receipt = hash && (await provider.getTransactionReceipt(hash));
  if (!receipt) throw new Error(`the deployment in ${SHIPMENT_FILE} is not on this chain; check PERVADE_RPC, or run \`npm run agree deploy\``);
  if (receipt.contractAddress !== address || !(await provider.getTransaction(hash)).data.startsWith(bytecode)) {
    throw new Error(`the contract ${address} was not deployed from ${SOURCE}; both parties need the same sources and compiler`);
  }
  const contract = new Contract(address, abi, provider);
  const deployed = await contract.terms();
  const wanted = await contractTerms(Number(deployed.startTime));
  // Encoding and decoding gives both sets of terms the same types.
  const [expected] = contract.interface.decodeFunctionResult('terms', contract.interface.encodeFunctionResult('terms', [wanted]));
  const different = Object.keys(wanted).filter((name) => String(deployed[name]) !== String(expected[name]));
  const { timestamp } = await provider.getBlock(receipt.blockNumber);
  if (Math.abs(wanted.startTime - timestamp - seconds('startMinutes')) > START_TOLERANCE_SECONDS) different.push('startTime');
  if (different.length > 0) {
    throw new Error(`the contract differs from terms.json in ${different.join(', ')}; agree on one terms.json, and deploy again`);
  }
  return contract;
}

const steps = {
  async deploy() {
    const startTime = Math.floor(Date.now() / 1000) + seconds('startMinutes');
    const contract = await deploy(SOURCE, [await contractTerms(startTime)], await signer('shipper'));
    const { blockNumber: block, hash } = await contract.deploymentTransaction().wait();
    writeFileSync(SHIPMENT_FILE, `${JSON.stringify({ address: contract.target, block, hash, abi: compile(SOURCE).abi })}\n`);
    print('deployed', `${contract.target}  for ${truckId}`);
    const register = ['register-abi', contract.target, SHIPMENT_FILE, '--name', 'ColdChain', '--key', terms.shipper];
    execFileSync(process.env.PERVADE_BIN ?? 'pervade', register, { stdio: 'inherit' });
  },

  async offer() {
    const [contract, carrier] = [await verifiedEscrow(), await signer('carrier')];
    const grant = [(await contract.terms()).tracker, contract.target, WATCH, await contract.requiredBinding()];
    await send(things.connect(carrier).grantBinding, grant);
    await send(contract.connect(carrier).offer, [], wei('triggerFundsEther'));
    print('offered', 'the carrier has accepted the terms, and can no longer change the truck\'s settings');
  },

  async fund() {
    await send((await verifiedEscrow()).connect(await signer('shipper')).fund, [], wei('priceEther'));
    print('funded', `the shipper has paid ${terms.priceEther} ether into the escrow`);
  },
};

await main(async () => {
  const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(steps);
  const unknown = names.find((name) => !Object.hasOwn(steps, name));
  if (unknown) throw new Error(`unknown step ${unknown}; use ${Object.keys(steps).join(', ')}`);
  for (const name of names) await steps[name]();
});
