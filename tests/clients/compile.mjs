#!/usr/bin/env node
// Compiles the contracts whose bytecode is committed, so that Rust tests need no compiler. `--check` only verifies that
// the files are up to date.
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { describeLayout } from './layout.mjs';
import { compile } from './solidity.mjs';

const target = new URL('../contracts/', import.meta.url);
const library = new URL('../../contracts/', import.meta.url);
const hex = (code) => code.slice(2) + '\n';

// `deployed` is runtime code for genesis accounts, and `bytecode` is creation code for transactions.
const { abi, bytecode } = compile(target, 'Token.sol');
const alarm = compile(library, 'examples/Alarm.sol');
const heatLog = compile(library, 'examples/HeatLog.sol');
// 5574 and 3860: the contract is installed in the genesis state, so the limits on code and init code do not apply.
const agreements = compile(library, 'Agreements.sol', { viaIR: true, allowed: ['5574', '3860'], layout: true });
// The source is that of the newest protocol version. The guards of `protocol/rules` refuse a change after its release.
const newest = Math.max(...readdirSync(new URL('agreements/versions/', library)).map((file) => Number.parseInt(file.slice(1))));
const handover = compile(library, 'examples/HandoverTerms.sol');
const rent = compile(target, 'RentTerms.sol');
const outputs = {
  // `pervade-chainspec` embeds this file.
  [`../../contracts/agreements/versions/v${newest}.bin`]: Buffer.from(agreements.deployed.slice(2), 'hex'),
  [`../../contracts/agreements/versions/v${newest}.layout`]: describeLayout(agreements),
  // `pervade thing alarm` embeds this file.
  '../../contracts/examples/Alarm.json': JSON.stringify({ abi: alarm.abi, bytecode: alarm.bytecode }) + '\n',
  // The README deploys this file.
  '../../contracts/examples/HeatLog.json': JSON.stringify({ abi: heatLog.abi, bytecode: heatLog.bytecode }) + '\n',
  // `pervade-terms` embeds this file.
  '../../contracts/queries/Consumption.hex': hex(compile(library, 'queries/Consumption.sol', { viaIR: true }).deployed),
  'Token.json': JSON.stringify({ abi, bytecode }, null, 1) + '\n',
  'StoredBytes.hex': hex(compile(target, 'StoredBytes.sol').deployed),
  'MyContractDB.hex': hex(compile(library, 'examples/MyContractDB.sol').bytecode),
  'MyContractDBV2.hex': hex(compile(library, 'examples/MyContractDBV2.sol').bytecode),
  'Archive.hex': hex(compile(target, 'Archive.sol').bytecode),
  'TrustedData.hex': hex(compile(library, 'examples/TrustedData.sol').bytecode),
  'Freight.hex': hex(compile(library, 'examples/Freight.sol').bytecode),
  'QuietFreight.hex': hex(compile(target, 'QuietFreight.sol').bytecode),
  'PlainFreight.hex': hex(compile(target, 'PlainFreight.sol').bytecode),
  'PlainReadings.hex': hex(compile(target, 'PlainReadings.sol').bytecode),
  'Parcels.hex': hex(compile(target, 'Parcels.sol').bytecode),
  'Shipping.hex': hex(compile(target, 'Shipping.sol').bytecode),
  'Delivery.hex': hex(compile(target, 'Delivery.sol').bytecode),
  'Lockers.hex': hex(compile(target, 'Lockers.sol').bytecode),
  // `pervade thing write` and `invoke` embed this file.
  '../../contracts/examples/Commander.hex': hex(compile(library, 'examples/Commander.sol').bytecode),
  'DemandResponse.hex': hex(compile(library, 'examples/DemandResponse.sol').bytecode),
  'Echo.hex': hex(compile(target, 'Echo.sol').bytecode),
  'SumTerms.hex': hex(compile(target, 'SumTerms.sol').bytecode),
  'RentTerms.json': JSON.stringify({ abi: rent.abi, bytecode: rent.bytecode }) + '\n',
  'Reflex.hex': hex(compile(target, 'Reflex.sol').bytecode),
  'Remote.hex': hex(compile(target, 'Remote.sol').bytecode),
  'HandoverTerms.json': JSON.stringify({ abi: handover.abi, bytecode: handover.bytecode }) + '\n',
  'AssetTracking.hex': hex(compile(library, 'examples/AssetTracking.sol').bytecode),
  'PartsOrder.hex': hex(compile(library, 'examples/PartsOrder.sol').bytecode),
  'PayOnArrival.hex': hex(compile(library, 'examples/PayOnArrival.sol').bytecode),
  'Alarm.hex': hex(compile(library, 'examples/Alarm.sol').bytecode),
  'DeliveryBonus.hex': hex(compile(library, 'examples/DeliveryBonus.sol').bytecode),
  'Service.hex': hex(compile(library, 'Service.sol').bytecode),
  'Services.hex': hex(compile(library, 'Services.sol').bytecode),
  'Logbook.hex': hex(compile(target, 'Logbook.sol').bytecode),
  'OddToken.hex': hex(compile(target, 'OddToken.sol').deployed),
  'PrivateWatcher.hex': hex(compile(target, 'PrivateWatcher.sol').bytecode),
  'Encounter.hex': hex(compile(library, 'examples/Encounter.sol').bytecode),
  // Warning 5159 is about `selfdestruct`, which this contract uses on purpose.
  'Hostile.hex': hex(compile(target, 'Hostile.sol', { allowed: ['5159'] }).bytecode),
};
// The node embeds the templates, and recognizes them by the hash of their code.
for (const name of ['ColdChainTerms', 'MeteredTerms', 'AvailabilityTerms', 'IndexInsuranceTerms']) {
  // The two larger templates fit the limit on code size only with these options.
  const terms = compile(library, `terms/templates/${name}.sol`, { ColdChainTerms: { runs: 1 }, MeteredTerms: { viaIR: true, runs: 100 } }[name]);
  outputs[`../../contracts/terms/compiled/${name}.abi.json`] = JSON.stringify(terms.abi) + '\n';
  outputs[`../../contracts/terms/compiled/${name}.hex`] = hex(terms.bytecode);
}
for (const [name, text] of Object.entries(outputs)) {
  const file = new URL(name, target);
  if (!process.argv.includes('--check')) writeFileSync(file, text);
  else if (!readFileSync(file).equals(Buffer.from(text))) throw new Error(`${name} is out of date; run compile.mjs`);
}
