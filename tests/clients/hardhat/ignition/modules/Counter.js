// Deploys a contract and then calls it.
import { buildModule } from '@nomicfoundation/hardhat-ignition/modules';

export default buildModule('Counter', (module) => {
  const counter = module.contract('Counter', [3n]);
  module.call(counter, 'add', [4n]);
  return { counter };
});
