/** Reads an escrow that is built on Agreement.sol. */
import type { Abi } from "viem";
import { decodeFunctionResult, encodeFunctionData, keccak256, parseAbi, toHex } from "viem/utils";
import coldChain from "../../../tests/contracts/ColdChain.hex";
import metered from "../../../tests/contracts/Metered.hex";
import { GOVERNANCE, THINGS, readPrecompile, topic } from "./chain";
import { modelOfMapping, properties } from "./components/properties";
import { unlessReverted } from "./directory";
import { cached } from "./live";
import { newestLogs } from "./queries";
import { call } from "./rpc";
import type { Hex } from "./types";

const abi: Abi = parseAbi([
  "function measurement() view returns (uint64)",
  "function phase() view returns (uint8)",
  "function payment() view returns (address, uint128, uint128)",
  "function credit(address) view returns (uint256)",
  "function amountFor((uint64 exposedSeconds, uint64 gapSeconds, uint64 arrivalTime)) view returns (uint256)",
  "function collateral() view returns (uint128)",
  "function correctionDeadline() view returns (uint64)",
  "function decimals() view returns (uint8)",
  "function allowedSeconds() view returns (uint32)",
  "function penaltyPerSecond() view returns (uint128)",
]);

/** The creation code of this release's templates. */
const TEMPLATES = { "cold-chain": coldChain, metered };
const PHASES = ["Offered", "Accepted", "Funded", "Settled"] as const;
const STAGES = ["Proposed", "Measuring", "Grace", "Stating", "Collecting", "Ruling", "Final", "Canceled"] as const;
const ROLES = ["supplier", "customer", "arbiter"] as const;
type Role = (typeof ROLES)[number];

type Outcome = Record<"exposedSeconds" | "gapSeconds" | "arrivalTime", bigint>;
type Register = Record<"maxPerHour" | "fallbackMin" | "fallbackMax", bigint> & { weights: readonly bigint[] };
type Progress = { creator: Hex; stage: number; deadline: bigint } & Record<Role, { member: number; hasStated: boolean; statement: Outcome }>;
type Terms = Record<Role | "thing" | "device" | "key" | "mappingId" | "subject" | "property", Hex> &
  Record<"comparison" | "exponent" | "radiusMeters" | "interval" | "graceSeconds" | "responseSeconds", number> &
  Record<"threshold" | "startTime" | "endTime", bigint> & { destination: readonly bigint[] };

/** An outcome, with what the contract pays for it. */
export type Priced = Outcome & { amount: bigint | undefined };
export type Agreement = NonNullable<Awaited<ReturnType<typeof readAgreement>>>;

/**
 * Returns the template whose creation code a transaction has deployed at this address. The runtime code would prove
 * nothing, because another constructor could give it any storage.
 */
async function templateOf(address: Hex, measurement: bigint): Promise<string | undefined> {
  const { logs: [log] } = await newestLogs({ address: THINGS, topics: [topic(THINGS, "MeasurementCreated"), toHex(measurement, { size: 32 })] }, 1);
  if (!log) return undefined;
  const { contractAddress } = await call<{ contractAddress: Hex | null }>("eth_getTransactionReceipt", [log.transactionHash]);
  if (contractAddress?.toLowerCase() !== address.toLowerCase()) return undefined;
  const { input } = await call<{ input: Hex }>("eth_getTransactionByHash", [log.transactionHash]);
  return Object.entries(TEMPLATES).find(([, { length, hash }]) => keccak256(input.slice(0, length) as Hex) === hash)?.[0];
}

/** Infers the rule of the base fee. A fixed one is that of the genesis, with a suggested tip of 1 wei, or zero if gas is free. */
async function isFeeDynamic(): Promise<boolean> {
  const [fee, tip, genesis] = await Promise.all([
    call<Hex>("eth_baseFee", []),
    call<Hex>("eth_maxPriorityFeePerGas", []),
    // A pruned node may lack this block.
    call<{ baseFeePerGas?: Hex } | null>("eth_getBlockByNumber", ["0x0", false]).catch(() => null),
  ]);
  return BigInt(genesis?.baseFeePerGas ?? fee) !== BigInt(fee) || BigInt(tip) !== (BigInt(fee) === 0n ? 0n : 1n);
}

/** Returns the ways in which one party has power over the other, which `pervade agreement check` refuses. */
async function powersOf(terms: Terms, registers: readonly Register[]): Promise<string[]> {
  const memberOf = async (account: Hex) => (await unlessReverted(readPrecompile<[number, boolean]>(GOVERNANCE, "memberOf", [account])))?.[0] ?? 0;
  const accounts = (await unlessReverted(readPrecompile<Hex[]>(THINGS, "gatewaysOf", [terms.thing]))) ?? [];
  const [supplier = 0, customer = 0, ...gateways] = await Promise.all([terms.supplier, terms.customer, ...accounts].map(memberOf));
  const isCustomerGateway = accounts.some((account) => account.toLowerCase() === terms.customer.toLowerCase());
  const isNarrow = (it: Register) => it.weights.some((weight) => (weight > 0n && it.fallbackMin > 0n) || (weight < 0n && it.fallbackMax < it.maxPerHour));
  const powers: [boolean, string][] = [
    [customer !== 0 && supplier === customer, "Both parties belong to one member, whose admin can revoke their accounts."],
    [isCustomerGateway || (customer !== 0 && gateways.includes(customer)), "A gateway of the device belongs to the customer, which can use it to cause gaps."],
    [supplier === 0 || !gateways.includes(supplier), "No gateway of the device is an account of the supplier's member, so others can keep its readings out of blocks."],
    [registers.some(isNarrow), "The tariff has narrow fallback rates, so withholding readings can pay."],
    [await isFeeDynamic(), "The base fee is dynamic, so a party can raise it beyond what the other can pay."],
  ];
  return powers.filter(([holds]) => holds).map(([, text]) => text);
}

/** Returns the agreement at an address, or `null` unless the contract has created the measurement that it names. */
export async function readAgreement(address: Hex) {
  const viewAt = async <T>(to: Hex, functionName: string, args: unknown[] = []) =>
    decodeFunctionResult({ abi, functionName, data: await call<Hex>("eth_call", [{ to, data: encodeFunctionData({ abi, functionName, args }) }, "latest"]) }) as T;
  const view = <T>(functionName: string, ...args: unknown[]) => viewAt<T>(address, functionName, args);
  // Any other contract may revert or return anything.
  const measurement = await view<bigint>("measurement").catch(() => undefined);
  const read = <T>(name: string) => readPrecompile<T>(THINGS, name, [measurement]);
  const progress = measurement ? await unlessReverted(read<Progress>("progressOf")) : undefined;
  if (!measurement || progress?.creator.toLowerCase() !== address.toLowerCase()) return null;

  const priced = async (outcome: Outcome | undefined): Promise<Priced | undefined> => outcome && { ...outcome, amount: await unlessReverted(view<bigint>("amountFor", outcome)) };
  const [terms, phase, [token, price, fee], template, outcome] = await Promise.all([
    read<Terms>("termsOf"),
    view<number>("phase"),
    view<[Hex, bigint, bigint]>("payment"),
    cached(`template ${address}`, () => templateOf(address, measurement)),
    unlessReverted(read<Outcome>("outcomeOf")).then(priced),
  ]);
  const property = (await modelOfMapping(terms.mappingId).then(properties)).find(({ property }) => property === terms.property);
  const isPrivate = progress.arbiter.member !== 0;
  const party = async (role: Role) => ({
    role,
    account: terms[role],
    credit: await view<bigint>("credit", terms[role]),
    statement: await priced(property && progress[role].hasStated ? progress[role].statement : undefined),
  });
  const parties = await Promise.all(ROLES.slice(0, isPrivate ? 3 : 2).map(party));
  const penalty = template === "cold-chain" ? { free: await view<number>("allowedSeconds"), perSecond: await view<bigint>("penaltyPerSecond") } : undefined;
  const total = await unlessReverted(read<{ meters: Hex; tariff: Hex }>("totalTermsOf"));
  const metering = total && {
    meters: await cached(`meters ${total.meters}`, () => readPrecompile<readonly { key: Hex }[]>(THINGS, "metersOf", [total.meters])),
    collateral: await view<bigint>("collateral"),
    correctionDeadline: template === "metered" ? await view<bigint>("correctionDeadline") : 0n,
  };
  const decimals = BigInt(token) === 0n ? undefined : await viewAt<number>(token, "decimals").catch(() => undefined);
  const tariff = total && (await cached(`registers ${total.tariff}`, () => readPrecompile<{ registers: readonly Register[] }>(THINGS, "tariffOf", [total.tariff])));
  const powers = await powersOf(terms, tariff?.registers ?? []);
  return { powers, metering, decimals, terms, phase: PHASES[phase], stage: STAGES[progress.stage], deadline: progress.deadline, token, price, fee, template, outcome, property, isPrivate, parties, penalty };
}
