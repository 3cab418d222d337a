// The contracts that the scripts share.
import { Contract } from 'ethers';
import { precompile, provider, readJson } from './parties.js';

export * from './parties.js';

/// The file in which `agree.js` records the contract's address and ABI. The other party needs a copy of it.
export const SHIPMENT_FILE = 'shipment.json';
export const things = precompile('IThings', 0x7101);
export const measurements = precompile('IMeasurements', 0x7101);
export const shipment = () => readJson(SHIPMENT_FILE, 'run `npm run agree` first');

/// Returns the contract that `agree.js` has deployed.
export function escrow() {
  const { address, abi } = shipment();
  return new Contract(address, abi, provider);
}
