/** Sends transactions through the browser's wallet (EIP-1193), if one is installed. */
import { toHex } from "viem/utils";
import type { Hex } from "./types";

interface Provider {
  request(call: { method: string; params?: unknown[] }): Promise<unknown>;
}

export const wallet = (): Provider | undefined => (window as { ethereum?: Provider }).ethereum;

/** The error code with which a wallet reports an unknown chain. */
const UNKNOWN_CHAIN = 4902;

/** Asks the wallet to sign and send a transaction on this chain, and returns the transaction hash. */
export async function send(provider: Provider, chainId: number, to: Hex, data: Hex): Promise<Hex> {
  const [from] = (await provider.request({ method: "eth_requestAccounts" })) as Hex[];
  const id = toHex(chainId);
  try {
    await provider.request({ method: "wallet_switchEthereumChain", params: [{ chainId: id }] });
  } catch (error) {
    if ((error as { code?: number }).code !== UNKNOWN_CHAIN) throw error;
    const chain = { chainId: id, chainName: `Pervade ${chainId}`, rpcUrls: [new URL(".", location.href).href], nativeCurrency: { name: "Ether", symbol: "ETH", decimals: 18 } };
    await provider.request({ method: "wallet_addEthereumChain", params: [chain] });
  }
  return (await provider.request({ method: "eth_sendTransaction", params: [{ from, to, data }] })) as Hex;
}
