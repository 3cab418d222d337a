// The node, the terms and the accounts that the scripts of an agreement share.
import { spawnSync } from 'node:child_process';
import { existsSync, readFileSync } from 'node:fs';
import { Contract, JsonRpcProvider, Wallet } from 'ethers';
import { compile } from '../solidity.js';

const URL = process.env.PERVADE_RPC ?? 'http://127.0.0.1:8545';

export const provider = new JsonRpcProvider(URL, undefined, { cacheTimeout: -1, pollingInterval: 200 });
export const terms = readJson('terms.json');

export function readJson(file, fix = 'check terms.json') {
  if (!existsSync(file)) throw new Error(`${file} does not exist; ${fix}`);
  return JSON.parse(readFileSync(file, 'utf8'));
}

/// Returns the address of a party, which terms.json gives directly or as a keystore.
export const addressOf = (party) => (terms[party].startsWith('0x') ? terms[party] : `0x${readJson(terms[party]).address}`);

/// Opens the keystore of a party with the password in KEYSTORE_PASSWORD. Returns null if only its address is known.
export async function accountOf(party) {
  if (terms[party].startsWith('0x')) return null;
  const wallet = await Wallet.fromEncryptedJson(JSON.stringify(readJson(terms[party])), process.env.KEYSTORE_PASSWORD ?? '');
  return wallet.connect(provider);
}

/// Returns a precompile, whose interface is in src/pervade.
export const precompile = (name, number) =>
  new Contract(`0x${number.toString(16).padStart(40, '0')}`, compile(`src/pervade/${name}.sol`).abi, provider);

/// Sends a transaction and waits for it. Gas can change between the estimate and the block, so it adds a margin.
export async function send(method, args = [], value = 0n) {
  const gasLimit = (await method.estimateGas(...args, { value })) + 300_000n;
  return (await method(...args, { value, gasLimit })).wait();
}

export const print = (label, text) => console.log(`${label.padEnd(11)}${text}`);

/// Fails if `pervade agreement` would refuse the next step. It only warns a user who also has the other party's keystore.
export function checkGuarantee(contract, otherParty) {
  const { error, status, stderr } = spawnSync(process.env.PERVADE_BIN ?? 'pervade', ['agreement', 'check', contract.target], { encoding: 'utf8' });
  if (error) throw new Error(`cannot run pervade (${error.code}); add it to the PATH, or set PERVADE_BIN`);
  if (status === 0) return;
  const reason = stderr.trim().replace(/^error: /, '');
  if (terms[otherParty].startsWith('0x')) throw new Error(reason);
  print('warning', `separate parties would be refused: ${reason}`);
}

/// Runs a script, and reports a failure in one line.
export async function main(script) {
  try {
    // Without this check, ethers would retry forever.
    await fetch(URL).catch(() => Promise.reject(new Error(`no node responds at ${URL}; start \`pervade devnet\`, or set PERVADE_RPC`)));
    await script();
  } catch (error) {
    console.error(`error: ${error.info?.error?.message ?? error.shortMessage ?? error.message}`);
    process.exitCode = 1;
  }
  provider.destroy();
}
