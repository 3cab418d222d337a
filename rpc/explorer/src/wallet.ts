/** Sends transactions through the browser's wallet (EIP-1193), if one is installed. */
import { encodeFunctionData, toHex } from "viem/utils";
import { PRECOMPILES } from "./chain";
import { call } from "./rpc";
import type { Hex, Receipt } from "./types";

interface Provider {
  request(call: { method: string; params?: unknown[] }): Promise<unknown>;
}

export const wallet = (): Provider | undefined => (window as { ethereum?: Provider }).ethereum;

/** The error code with which a wallet reports an unknown chain. */
const UNKNOWN_CHAIN = 4902;
const RECEIPT_POLL_MS = 250;
const RECEIPT_MS_MAX = 120_000;

/** The wallet's selected account on this chain. */
export interface Signer {
  account: Hex;
  /** Calls a precompile in a transaction, and waits until it has succeeded. */
  send(to: Hex, functionName: string, args: unknown[]): Promise<void>;
}

/** Asks the wallet for an account, and switches it to this chain. */
export async function connect(): Promise<Signer> {
  const provider = wallet();
  if (!provider) throw new Error("This browser has no wallet. Install one, such as MetaMask, or use the pervade command.");
  const [account] = (await provider.request({ method: "eth_requestAccounts" })) as Hex[];
  if (!account) throw new Error("The wallet has no account. Unlock it and try again.");
  const chainId = await call<Hex>("eth_chainId");
  try {
    await provider.request({ method: "wallet_switchEthereumChain", params: [{ chainId }] });
  } catch (error) {
    if ((error as { code?: number }).code !== UNKNOWN_CHAIN) throw error;
    const chain = { chainId, chainName: `Pervade ${Number(chainId)}`, rpcUrls: [new URL(".", location.href).href], nativeCurrency: { name: "Ether", symbol: "ETH", decimals: 18 } };
    await provider.request({ method: "wallet_addEthereumChain", params: [chain] });
  }
  const send = async (to: Hex, functionName: string, args: unknown[]) => {
    const transaction = { from: account, to, data: encodeFunctionData({ abi: PRECOMPILES[to]?.abi ?? [], functionName, args }), value: toHex(0) };
    // The node explains why a call would fail, whereas a wallet only warns that it will.
    await call("eth_call", [transaction, "latest"]);
    await succeeded((await provider.request({ method: "eth_sendTransaction", params: [{ ...transaction, chainId }] })) as Hex);
  };
  return { account, send };
}

async function succeeded(hash: Hex): Promise<void> {
  for (const end = Date.now() + RECEIPT_MS_MAX; Date.now() < end; ) {
    const receipt = await call<Receipt | null>("eth_getTransactionReceipt", [hash]);
    if (receipt?.status === "0x1") return;
    if (receipt) throw new Error(`Transaction ${hash} failed. Search for its hash to see why.`);
    await new Promise((resolve) => setTimeout(resolve, RECEIPT_POLL_MS));
  }
  throw new Error(`Transaction ${hash} is not in a block yet. Check it in your wallet before you try again.`);
}
