// Tests what new users try first: ethers and viem with default settings, and well-known transactions.
import { JsonRpcProvider, HDNodeWallet, Mnemonic, Transaction, concat, getCreate2Address, keccak256, zeroPadValue } from 'ethers';
import { createPublicClient, createWalletClient, http as transport } from 'viem';
import { mnemonicToAccount } from 'viem/accounts';
import { MNEMONIC, assert, endpoints, finish, step } from './report.mjs';

const { http } = endpoints();
const friend = '0x00000000000000000000000000000000000de4a7';
const CREATE2_DEPLOYER = '0x4e59b44847b379578588920cA78FbF26c0B4956C';
/// Both libraries poll every four seconds by default, and a receipt must not wait for that. With this interval, a step
/// that needs a poll times out.
const NO_POLLING = { pollingInterval: 3_600_000 };

const provider = new JsonRpcProvider(http);
const wallet = HDNodeWallet.fromMnemonic(Mnemonic.fromPhrase(MNEMONIC), "m/44'/60'/0'/0/5").connect(provider);

await step('ethers gets a receipt without polling', async () => {
  const patient = new JsonRpcProvider(http, undefined, NO_POLLING);
  const sent = await wallet.connect(patient).sendTransaction({ to: friend, value: 1n });
  assert.equal((await sent.wait()).status, 1);
  patient.destroy();
});

await step('viem gets a receipt without polling', async () => {
  const account = mnemonicToAccount(MNEMONIC, { addressIndex: 6 });
  const hash = await createWalletClient({ account, transport: transport(http) }).sendTransaction({ to: friend, value: 1n, chain: null });
  const client = createPublicClient({ transport: transport(http), ...NO_POLLING });
  assert.equal((await client.waitForTransactionReceipt({ hash })).status, 'success');
});

await step('a development node signs for its accounts', async () => {
  const signer = await provider.getSigner(7);
  assert.equal((await (await signer.sendTransaction({ to: friend, value: 1n })).wait()).status, 1);
});

await step('deploys through the standard CREATE2 deployer', async () => {
  const code = '0x6001600c60003960016000f300'; // Deploys a one-byte contract.
  const salt = zeroPadValue('0x07', 32);
  const signer = await provider.getSigner(8);
  await (await signer.sendTransaction({ to: CREATE2_DEPLOYER, data: concat([salt, code]) })).wait();
  assert.equal(await provider.getCode(getCreate2Address(CREATE2_DEPLOYER, salt, keccak256(code))), '0x00');
});

await step('accepts a transaction without a chain ID', async () => {
  const owner = HDNodeWallet.fromMnemonic(Mnemonic.fromPhrase(MNEMONIC), "m/44'/60'/0'/0/9").connect(provider);
  const transaction = Transaction.from({
    type: 0, nonce: await owner.getNonce(), to: friend, value: 1n, gasLimit: 21000n, gasPrice: (await provider.getFeeData()).gasPrice * 2n,
  });
  transaction.signature = owner.signingKey.sign(transaction.unsignedHash);
  assert.equal(transaction.chainId, 0n);
  assert.equal((await (await provider.broadcastTransaction(transaction.serialized)).wait()).status, 1);
});

provider.destroy();
finish();
