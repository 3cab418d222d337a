// The contracts that `agree.js` has deployed.
import { existsSync, writeFileSync } from 'node:fs';
import { Contract, formatUnits } from 'ethers';
import { accountOf, provider, readJson, send } from './parties.js';
import { scaled } from './tariff.js';

/// The other party needs a copy of this file for its own scripts.
const FILE = 'agreements.json';
const TOKEN = ['function decimals() view returns (uint8)', 'function approve(address, uint256)', 'function mint(address, uint256)'];
/// Members of the enum Phase in Agreement.sol.
export const [OFFERED, FUNDED, SETTLED] = [0n, 2n, 3n];

export const state = existsSync(FILE) ? readJson(FILE) : { agreements: [] };
export const save = () => writeFileSync(FILE, `${JSON.stringify(state)}\n`);
export const now = () => Math.floor(Date.now() / 1000);
export const token = () => new Contract(state.token, TOKEN, provider);
export const units = (name, amount) => scaled(name, amount, -state.decimals);
export const money = (amount) => formatUnits(amount, state.decimals).replace(/\.\d$/, '$&0');
export const describe = ({ address, start, end }) => `${address}  ${[start, end].map((time) => new Date(time * 1000).toISOString()).join(' until ')}`;

/// Returns the agreements with their contracts, oldest first.
export function agreements() {
  if (state.agreements.length === 0) throw new Error(`${FILE} lists no agreement; run \`npm run agree\`, or copy the other party's file`);
  return state.agreements.map((agreement) => ({ ...agreement, contract: new Contract(agreement.address, state.abi, provider) }));
}

/// Returns the accounts of the parties whose keystores are in terms.json.
export async function ownParties() {
  const all = { supplier: await accountOf('supplier'), customer: await accountOf('customer') };
  if (!all.supplier && !all.customer) throw new Error('terms.json: the supplier or the customer must be the path of a keystore');
  return Object.fromEntries(Object.entries(all).filter(([, account]) => account));
}

/// Allows a contract to take an amount of the token.
export const allow = (account, contract, amount) => send(token().connect(account).approve, [contract.target, amount]);
