// The prepaid accounts of the households, which only the customer manages.
import { existsSync, writeFileSync } from 'node:fs';
import { Contract } from 'ethers';
import { compile, deploy } from '../solidity.js';
import { allow, money, state } from './billing.js';
import { print, readJson, send } from './parties.js';

const [FILE, SOURCE] = ['households.json', 'src/Households.sol'];

/// Returns the contract, which it deploys on first use.
export async function households(customer) {
  if (!existsSync(FILE)) {
    const { target: address } = await deploy(SOURCE, [state.token], customer);
    writeFileSync(FILE, `${JSON.stringify({ address, abi: compile(SOURCE).abi })}\n`);
    print('households', address);
  }
  const { address, abi } = readJson(FILE);
  return new Contract(address, abi, customer);
}

/// Charges the final bills of an agreement to the households. The customer bears those of meters without a household.
export async function charge(customer, { address, meters }, bills) {
  const [contract, moved] = [await households(customer), []];
  if (await contract.isCharged(address)) return;
  for (const { device, household = customer.address } of meters) {
    if (BigInt(await contract.householdOf(device)) !== BigInt(household)) moved.push({ device, household });
  }
  if (moved.length > 0) await send(contract.assign, [moved.map(({ device }) => device), moved.map(({ household }) => household)]);
  await allow(customer, contract, bills.reduce((earned, { amount }) => (amount < 0n ? earned - amount : earned), 0n));
  await send(contract.charge, [address]);
  for (const { id, household } of meters.filter((it) => it.household)) print('balance', `${money(await contract.balanceOf(household))} for meter ${id}`);
}
