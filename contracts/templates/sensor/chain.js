// Starts a development chain for the tests.
import { spawn } from 'node:child_process';
import { createServer } from 'node:net';
import { HDNodeWallet, JsonRpcProvider, Mnemonic } from 'ethers';

/// The maximum time to wait for the node to become ready, in milliseconds.
const START_MS_MAX = 20_000;

// A gateway's report or a callback can change the state between an estimate and its transaction.
class ProviderWithGasMargin extends JsonRpcProvider {
  async estimateGas(transaction) {
    return (await super.estimateGas(transaction)) + 300_000n;
  }
}

const freePort = () =>
  new Promise((resolve) => {
    const server = createServer().listen(0, '127.0.0.1', () => {
      const { port } = server.address();
      server.close(() => resolve(port));
    });
  });

/// Starts `pervade node --dev`, which discards its data on exit.
export async function start() {
  const port = String(await freePort());
  const node = spawn(process.env.PERVADE_BIN ?? 'pervade', ['node', '--dev', '--http.port', port, '--ws.port', port], { stdio: 'ignore' });
  let failure;
  node.on('error', (error) => (failure = error));
  const url = `http://127.0.0.1:${port}`;
  const end = Date.now() + START_MS_MAX;
  while (!(await fetch(`${url}/ready`).then((response) => response.ok, () => false))) {
    if (failure || node.exitCode !== null || Date.now() > end) throw new Error(`the node failed to start: ${failure?.message ?? url}`);
    await new Promise((resolve) => setTimeout(resolve, 50));
  }
  const provider = new ProviderWithGasMargin(url, undefined, { cacheTimeout: -1, pollingInterval: 50 });
  const phrase = Mnemonic.fromPhrase('test test test test test test test test test test test junk');
  return {
    url,
    provider,
    /// Returns one of the funded accounts. `index` is 0 to 9.
    account: (index) => HDNodeWallet.fromMnemonic(phrase, `m/44'/60'/0'/0/${index}`).connect(provider),
    stop() {
      provider.destroy();
      node.kill();
    },
  };
}
