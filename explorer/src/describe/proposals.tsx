/** Descriptions of governance proposals. */
import type { ComponentChildren } from "preact";
import { decodeAbiParameters, hexToString } from "viem/utils";
import { count, dateTime } from "../format";
import { Account } from "../components/names";
import type { Hex } from "../types";

const PERMISSIONS = ["send transactions", "create contracts", "register things", "create requests and triggers"];

const parameters = (...types: string[]) => types.map((type) => ({ type }));

/** Decodes a parameter name, such as `gasLimit`, from zero-padded ASCII. */
export const parameterName = (word: Hex): string => hexToString(word, { size: 32 });

/** Describes the effect of a proposal. `action` is a value of `IGovernance.Action`. */
export function proposal(action: number, encodedArguments: Hex): ComponentChildren {
  try {
    switch (action) {
      case 0: {
        const [account, , power] = decodeAbiParameters(parameters("address", "bytes", "uint64"), encodedArguments) as unknown as [Hex, Hex, bigint];
        return power === 0n ? <>Remove validator <Account address={account} /></> : <>Set validator <Account address={account} /> to voting power {count(power)}</>;
      }
      case 1: {
        const [account, enabled] = decodeAbiParameters(parameters("address", "bool"), encodedArguments) as unknown as [Hex, boolean];
        return <>{enabled ? "Add" : "Remove"} default gateway <Account address={account} /></>;
      }
      case 2: {
        const [name, value] = decodeAbiParameters(parameters("bytes32", "uint256"), encodedArguments) as unknown as [Hex, bigint];
        return <>Set <code>{parameterName(name)}</code> to {count(value)}</>;
      }
      case 3: {
        const [account, bits] = decodeAbiParameters(parameters("address", "uint8"), encodedArguments) as unknown as [Hex, number];
        const permissions = PERMISSIONS.filter((_, bit) => bits & (1 << bit));
        return <>Set the permissions of <Account address={account} /> to: {permissions.join(", ") || "none"}</>;
      }
      case 4: {
        const [name, time] = decodeAbiParameters(parameters("string", "uint64"), encodedArguments) as unknown as [string, bigint];
        return <>Activate fork <q>{name}</q> on {dateTime(Number(time) * 1000)}</>;
      }
    }
  } catch {
    // The arguments are malformed, so the chain rejected the proposal as well.
  }
  return <>Unknown action</>;
}
