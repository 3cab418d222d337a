// Tests a contract against the mocks in Hardhat's own EVM. hardhat.sh copies the sources to mocks/contracts.
import config from './hardhat.config.js';

export default {
  plugins: config.plugins,
  solidity: { ...config.solidity, settings: { optimizer: { enabled: true } } },
  paths: { sources: 'mocks/contracts', tests: 'mocks/test', artifacts: 'mocks/artifacts', cache: 'mocks/cache' },
};
