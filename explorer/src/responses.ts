/** Decodes signed responses to requests and recovers their signers. */
import { decodeAbiParameters, hashTypedData, recoverAddress, sliceHex, hexToNumber, size } from "viem/utils";
import { THINGS } from "./chain";
import type { Hex } from "./types";

/** A response and the account that signed it. */
export interface SignedResponse {
  signer: Hex;
  attempt: number;
  code: number;
  observedAtMs: number;
}

interface ResponseFields {
  attempt: number;
  code: number;
  resultHash: Hex;
  observedAtMs: bigint;
  signature: Hex;
}

const TYPES = {
  ThingResponse: [
    { name: "requestId", type: "uint256" },
    { name: "attempt", type: "uint32" },
    { name: "code", type: "uint16" },
    { name: "resultHash", type: "bytes32" },
    { name: "observedAtMs", type: "uint64" },
  ],
} as const;

async function signerOf(chainId: number, requestId: bigint, response: ResponseFields): Promise<SignedResponse> {
  const domain = { name: "Pervade", version: "1", chainId, verifyingContract: THINGS };
  const hash = hashTypedData({ domain, types: TYPES, primaryType: "ThingResponse", message: { requestId, ...response } });
  const signer = await recoverAddress({ hash, signature: response.signature });
  return { signer, attempt: response.attempt, code: response.code, observedAtMs: Number(response.observedAtMs) };
}

/** The layout of the `proof` argument of `report`: `abi.encode(address relayer, SignedResponse[] responses)`. */
const PROOF = [
  { type: "address" },
  {
    type: "tuple[]",
    components: [
      { name: "attempt", type: "uint32" },
      { name: "code", type: "uint16" },
      { name: "result", type: "bytes" },
      { name: "resultHash", type: "bytes32" },
      { name: "observedAtMs", type: "uint64" },
      { name: "signature", type: "bytes" },
    ],
  },
] as const;

/** Recovers the signers of a report's proof. Signatures that are not 65-byte account signatures are skipped. */
export async function signersOf(chainId: number, requestId: bigint, proof: Hex): Promise<SignedResponse[]> {
  const [, responses] = decodeAbiParameters(PROOF, proof);
  return keepFulfilled(responses.filter(({ signature }) => size(signature) === 65).map((response) => signerOf(chainId, requestId, response)));
}

/**
 * Decodes the responses that gateways broadcast before a report is on chain. See docs/reference/gateway.md for the
 * layout.
 */
export function decodeGossipedResponses(chainId: number, requestId: bigint, messages: Hex[], resultHash: (result: Hex) => Hex): Promise<SignedResponse[]> {
  return keepFulfilled(
    messages.map((message) => {
      const number = (from: number, to: number) => hexToNumber(sliceHex(message, from, to));
      const result: Hex = size(message) > 112 ? sliceHex(message, 112) : "0x";
      return signerOf(chainId, requestId, {
        attempt: number(33, 37),
        code: number(37, 39),
        observedAtMs: BigInt(number(39, 47)),
        signature: sliceHex(message, 47, 112),
        resultHash: resultHash(result),
      });
    }),
  );
}

async function keepFulfilled<T>(all: Promise<T>[]): Promise<T[]> {
  return (await Promise.allSettled(all)).flatMap((result) => (result.status === "fulfilled" ? [result.value] : []));
}
