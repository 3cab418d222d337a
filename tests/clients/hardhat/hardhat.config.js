// Default settings, except for the node's URL and a local compiler that avoids a download.
import ethers from '@nomicfoundation/hardhat-ethers';
import ignition from '@nomicfoundation/hardhat-ignition-ethers';
import helpers from '@nomicfoundation/hardhat-network-helpers';
import tests from '@nomicfoundation/hardhat-node-test-runner';

export default {
  plugins: [ethers, ignition, helpers, tests],
  solidity: { version: '0.8.37', path: new URL('node_modules/solc/soljson.js', import.meta.url).pathname },
  networks: { pervade: { type: 'http', url: process.env.NODE_URL ?? 'http://127.0.0.1:8545' } },
};
