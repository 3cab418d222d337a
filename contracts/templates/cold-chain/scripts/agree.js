// Sets up the agreement in terms.json: `npm run agree [offer] [accept] [fund]`. The default is all three steps.
import { execFileSync } from 'node:child_process';
import { writeFileSync } from 'node:fs';
import { Contract, Interface, ZeroAddress, ZeroHash, id, parseEther, parseUnits, toUtf8String } from 'ethers';
import { compile, deploy } from '../solidity.js';
import { SHIPMENT_FILE, accountOf, addressOf, checkGuarantee, main, measurements, print, provider, send, shipment, terms, things } from './shipment.js';

const TEMPERATURE = id('http://qudt.org/vocab/quantitykind/Temperature');
/// Members of the enums in IThings.sol.
const [SECP256K1, GREATER] = [0, 5];
const SOURCE = 'src/ColdChain.sol';
/// The allowed delay between computing the start time and the block that contains the deployment.
const START_TOLERANCE_SECONDS = 300;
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

/// Finds the truck, registers its key, and finds the mapping that decodes its messages.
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
  if (terms.trackerKey && (await things.thingOf(tracker)).key !== terms.trackerKey.toLowerCase()) {
    await send(things.connect(await signer('carrier')).rotateKey, [tracker, SECP256K1, terms.trackerKey]);
  }
  const { properties = {}, events = {} } = JSON.parse(toUtf8String((await things.thingOf(fleet)).description));
  const mappingId = Object.values({ ...properties, ...events }).find((affordance) => affordance['pervade:mapping'])?.['pervade:mapping'];
  if (!mappingId) throw new Error(`the fleet ${terms.fleet} has no mapping; pass --mapping to \`pervade fleet add\``);
  return { tracker, mappingId };
}

/// Converts terms.json to the arguments of the contract's constructor.
async function constructorArguments(startTime) {
  if (seconds('durationMinutes') % seconds('slotMinutes') !== 0) throw new Error('terms.json: durationMinutes must be a multiple of slotMinutes');
  const { tracker, mappingId } = await findTruck();
  const measurement = {
    supplier: addressOf('carrier'),
    customer: addressOf('shipper'),
    arbiter: ZeroAddress,
    thing: tracker,
    device: ZeroHash,
    keyType: SECP256K1,
    key: terms.trackerKey || '0x',
    mappingId,
    subject: ZeroHash,
    property: TEMPERATURE,
    comparison: GREATER,
    threshold: Math.round(number('limitCelsius') * 100),
    exponent: -2,
    destination: terms.destination.map(position),
    radiusMeters: terms.destination.length === 1 ? number('radiusMeters') : 0,
    startTime,
    endTime: startTime + seconds('durationMinutes'),
    interval: seconds('slotMinutes'),
    graceSeconds: number('graceSeconds'),
    responseSeconds: 0,
  };
  const payment = { token: ZeroAddress, price: wei('priceEther'), arbitrationFee: 0 };
  return [measurement, payment, seconds('allowedMinutes'), wei('penaltyEtherPerMinute') / 60n];
}

/// Returns the deployed contract if its code and terms match this project. The other party may have written shipment.json.
async function verifiedEscrow() {
  const { address, hash } = shipment();
  const { abi, bytecode } = compile(SOURCE);
  const receipt = hash && (await provider.getTransactionReceipt(hash));
  if (!receipt) throw new Error(`the deployment in ${SHIPMENT_FILE} is not on this chain; check PERVADE_RPC, or run \`npm run agree offer\``);
  const { data } = await provider.getTransaction(hash);
  if (receipt.contractAddress !== address || !data.startsWith(bytecode)) {
    throw new Error(`the contract ${address} was not deployed from ${SOURCE}; both parties need the same sources and compiler`);
  }
  const contract = new Contract(address, abi, provider);
  const startTime = Number((await measurements.termsOf(await contract.measurement())).startTime);
  const expected = bytecode + new Interface(abi).encodeDeploy(await constructorArguments(startTime)).slice(2);
  const { timestamp } = await provider.getBlock(receipt.blockNumber);
  if (data !== expected || Math.abs(startTime - timestamp - seconds('startMinutes')) > START_TOLERANCE_SECONDS) {
    throw new Error(`the contract differs from terms.json; compare them with \`pervade agreement show ${address}\`, and offer again`);
  }
  return contract;
}

const steps = {
  async offer() {
    const startTime = Math.floor(Date.now() / 1000) + seconds('startMinutes');
    const contract = await deploy(SOURCE, await constructorArguments(startTime), await signer('shipper'));
    const { blockNumber: block, hash } = await contract.deploymentTransaction().wait();
    writeFileSync(SHIPMENT_FILE, `${JSON.stringify({ address: contract.target, block, hash, abi: compile(SOURCE).abi })}\n`);
    print('offered', `${contract.target}  for ${truckId}`);
    const register = ['register-abi', contract.target, SHIPMENT_FILE, '--name', 'ColdChain', '--key', terms.shipper];
    execFileSync(process.env.PERVADE_BIN ?? 'pervade', register, { stdio: 'inherit' });
  },

  async accept() {
    const [contract, carrier] = [await verifiedEscrow(), await signer('carrier')];
    checkGuarantee(contract, 'shipper');
    await send(measurements.connect(carrier).approveMeasurement, [await contract.measurement()]);
    await send(contract.connect(carrier).accept);
    print('accepted', 'the carrier has accepted the terms, and can no longer change the truck\'s settings');
  },

  async fund() {
    const contract = await verifiedEscrow();
    checkGuarantee(contract, 'carrier');
    await send(contract.connect(await signer('shipper')).fund, [], wei('priceEther'));
    print('funded', `the shipper has paid ${terms.priceEther} ether into the escrow`);
  },
};

await main(async () => {
  const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(steps);
  const unknown = names.find((name) => !Object.hasOwn(steps, name));
  if (unknown) throw new Error(`unknown step ${unknown}; use ${Object.keys(steps).join(', ')}`);
  for (const name of names) await steps[name]();
});
