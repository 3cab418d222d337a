/** One-sentence descriptions of transactions. */
import type { ComponentChildren } from "preact";
import { GOVERNANCE, PRECOMPILES, decodeCall, isSystem } from "../chain";
import { ABI_TABLE, useIdentity } from "../directory";
import { dateTime, ether, plural } from "../format";
import { Account, RequestNumber, Thing, TriggerNumber } from "../components/names";
import { TokenAmount, useToken } from "../components/token";
import type { Hex, Transaction } from "../types";
import { AGREEMENT_CALLS } from "./agreements";
import { FailureCode } from "./outcomes";
import { ProposalNumber, proposalSubject } from "./proposals";
import { AbiFields } from "./values";

/** The verb for each `IThings.Operation`. */
const OPERATIONS = ["Reads", "Writes", "Invokes"];
export const GRANTS = ["read", "write", "invoke", "watch"];

/** Lists the operations in a grant's bit mask. */
export const describeOperations = (operations: number): string =>
  GRANTS.filter((_, bit) => operations & (1 << bit)).join(", ") || "nothing";

/** Describes the expiry of a grant. A time beyond the range of `Date` means that the grant never expires. */
export const until = (expiry: bigint): string => (expiry > 8_640_000_000_000n ? "indefinitely" : `until ${dateTime(Number(expiry) * 1000)}`);

// biome-ignore lint: the argument types depend on the ABI item.
type CallDescriptions = Record<string, (args: Record<string, any>) => ComponentChildren>;

const THINGS_CALLS: CallDescriptions = {
  register: ({ id }) => <>Registers the thing <q>{id}</q></>,
  registerFleet: ({ id }) => <>Registers the fleet <q>{id}</q></>,
  registerPrivate: () => <>Registers a private device or fleet</>,
  defineDeviceList: () => <>Lists the private devices of an offer</>,
  setMinTrustLevel: ({ thing }) => <>Sets who must vouch for the readings of <Thing id={thing} /></>,
  enroll: ({ fleet, instances }) => <>Enrolls {plural(instances.length, "device")} in <Thing id={fleet} /></>,
  update: ({ thing }) => <>Updates the description of <Thing id={thing} /></>,
  rotateKey: ({ thing }) => <>Rotates the key of <Thing id={thing} /></>,
  offerTransfer: ({ thing, to }) =>
    BigInt(to) === 0n ? <>Withdraws the offer of <Thing id={thing} /></> : <>Offers <Thing id={thing} /> to <Account address={to} /></>,
  acceptTransfer: ({ thing }) => <>Accepts the transfer of <Thing id={thing} /></>,
  invalidateReadings: ({ thing, reason }) => <>Marks readings of <Thing id={thing} /> as invalid: <q>{reason}</q></>,
  decodeAgain: ({ thing, reason }) => <>Has messages of <Thing id={thing} /> decoded again: <q>{reason}</q></>,
  acceptCorrection: ({ id }) => <>Accepts correction {String(id)}</>,
  withdrawCorrection: ({ id }) => <>Withdraws correction {String(id)}</>,
  retire: ({ thing }) => <>Retires <Thing id={thing} /></>,
  assignGateways: ({ thing, gateways }) =>
    gateways.length > 0 ? <>Assigns {plural(gateways.length, "gateway")} to <Thing id={thing} /></> : <>Assigns the default gateways to <Thing id={thing} /></>,
  grant: ({ thing, consumer, operations, expiry }) => <>Allows <Account address={consumer} /> to {describeOperations(operations)} <Thing id={thing} /> {until(expiry)}</>,
  request: ({ request_: { thing, operation, affordance } }) => <>{OPERATIONS[operation]} <q>{affordance}</q> on <Thing id={thing} /></>,
  commandFleet: ({ command: { thing, operation, affordance }, devices }) => <>{OPERATIONS[operation]} <q>{affordance}</q> on {plural(devices.length, "device")} of <Thing id={thing} /></>,
  updateDevices: ({ requestId, updates }) => <>Reports on {plural(updates.length, "device")} of <RequestNumber id={requestId} /></>,
  cancel: ({ requestId }) => <>Cancels <RequestNumber id={requestId} /></>,
  queue: ({ requestId }) => <>Queues <RequestNumber id={requestId} /> until the device is reachable</>,
  report: ({ requestId, code }) =>
    code === 0 ? <>Reports the result of <RequestNumber id={requestId} /></> : <>Reports the outcome of <RequestNumber id={requestId} />: <FailureCode id={requestId} code={code} /></>,
  retryCallback: ({ requestId }) => <>Retries the callback of <RequestNumber id={requestId} /></>,
  publish: ({ message }) => <>Publishes a message from <Thing id={message.thing} /></>,
  ingest: () => <>Publishes a batch of messages</>,
  setAllowance: ({ gateway }) => <>Sets the allowance of gateway <Account address={gateway} /></>,
  publishBatch: ({ messages }) => {
    const things = [...new Set<Hex>(messages.map((message: { thing: Hex }) => message.thing))];
    return <>Publishes {plural(messages.length, "message")} from {things[0] && things.length === 1 ? <Thing id={things[0]} /> : plural(things.length, "thing")}</>;
  },
  grantBinding: ({ thing, consumer, operations, expiry }) => <>Irrevocably allows <Account address={consumer} /> to {describeOperations(operations)} <Thing id={thing} /> {until(expiry)}</>,
  releaseBinding: ({ thing, consumer }) => <>Releases the binding grant of <Account address={consumer} /> on <Thing id={thing} /></>,
  createTrigger: ({ trigger }) => <>Creates a trigger{/^0x0+$/.test(trigger.thing) ? "" : <> on <Thing id={trigger.thing} /></>}</>,
  createMessageTrigger: ({ trigger }) => <>Creates a trigger on the messages of <Thing id={trigger.thing} /></>,
  retryFiring: ({ triggerId }) => <>Retries a firing of <TriggerNumber id={triggerId} /></>,
  skipFiring: ({ triggerId }) => <>Gives up a firing of <TriggerNumber id={triggerId} /></>,
  deleteTrigger: ({ triggerId }) => <>Deletes <TriggerNumber id={triggerId} /></>,
  resumeTrigger: ({ triggerId }) => <>Resumes <TriggerNumber id={triggerId} /></>,
  fund: ({ account }) => <>Deposits callback funds for <Account address={account} /></>,
  withdraw: ({ value }) => <>Withdraws {ether(value)}</>,
};

const DATABASE_CALLS: CallDescriptions = {
  open: () => <>Opens a database</>,
  offer: ({ to }) => <>Offers a database to <Account address={to} /></>,
  accept: () => <>Accepts ownership of a database</>,
  setWriter: ({ account, allowed }) => <>{allowed ? "Grants" : "Revokes"} write access to a table for <Account address={account} /></>,
  setEvents: () => <>Configures the events of a database</>,
  declare: () => <>Declares the columns of a table</>,
  grow: () => <>Adds columns or indexes to a table</>,
  growOnAccept: () => <>Plans new columns or indexes of a table</>,
  fillIndexes: () => <>Adds older rows to an index</>,
  add: () => <>Adds a row</>,
  put: ({ table, key }) => (table === ABI_TABLE ? <>Submits an ABI for <Account address={`0x${key.slice(26)}`} /></> : <>Writes a row</>),
  setField: () => <>Updates a field of a row</>,
  putMany: ({ keys }) => <>Writes {plural(keys.length, "row")}</>,
  remove: () => <>Removes a row</>,
  append: () => <>Appends to a time series</>,
  appendMany: ({ values }) => <>Appends {plural(values.length, "entry", "entries")} to a time series</>,
  correct: () => <>Corrects an entry of a time series</>,
  removeEntry: () => <>Removes an entry from a time series</>,
  trim: () => <>Trims a time series</>,
  setProvider: ({ thing }) => <>Sets a data provider for <Thing id={thing} /></>,
  fetch: ({ request }) => <>Fetches verified data from <Thing id={request.thing} /></>,
  fetchContent: () => <>Fetches a file by its content identifier</>,
  proveSegment: () => <>Proves a part of a file</>,
};

const SEMANTICS_CALLS: CallDescriptions = {
  defineModel: ({ iri }) => <>Defines the model <q>{iri}</q></>,
  extendModel: () => <>Adds properties to a model</>,
  defineMapping: () => <>Defines a mapping</>,
  record: () => <>Records the observations in a payload</>,
  translate: () => <>Translates a payload</>,
  bindEvent: ({ emitter }) => <>Binds an event of <Account address={emitter} /> to a mapping</>,
  bindCall: ({ target }) => <>Binds a function of <Account address={target} /> to a mapping</>,
  unbindEvent: ({ emitter }) => <>Unbinds an event of <Account address={emitter} /></>,
  unbindCall: ({ target }) => <>Unbinds a function of <Account address={target} /></>,
};

const GOVERNANCE_CALLS: CallDescriptions = {
  propose: ({ action }) => <>Proposes a change of {proposalSubject(action)}</>,
  vote: ({ proposalId, support }) => <>Votes {support ? "for" : "against"} <ProposalNumber id={proposalId} /></>,
  join: ({ proposalId }) => <>Joins the validator set under proposal {String(proposalId)}</>,
  addAccount: ({ account }) => <>Adds <Account address={account} /> to its member</>,
  revokeAccount: ({ account }) => <>Revokes <Account address={account} /></>,
  addNode: () => <>Adds a node to its member</>,
  removeNode: () => <>Removes a node from its member</>,
  setAdmin: ({ admin }) => <>Makes <Account address={admin} /> the admin of its member</>,
};

/** `token` is the contract that was called. */
const TOKEN_CALLS: CallDescriptions = {
  transfer: ({ token, to, value }) => <>Transfers <TokenAmount token={token} value={value} /> to <Account address={to} /></>,
  approve: ({ token, spender, value }) => <>Allows <Account address={spender} /> to spend <TokenAmount token={token} value={value} isAllowance /></>,
  transferFrom: ({ token, from, to, value }) => <>Transfers <TokenAmount token={token} value={value} /> from <Account address={from} /> to <Account address={to} /></>,
  mint: ({ token, to, value }) => <>Mints <TokenAmount token={token} value={value} /> for <Account address={to} /></>,
};

const DESCRIPTIONS: Record<string, CallDescriptions> = {
  Things: THINGS_CALLS,
  "Contract Database": DATABASE_CALLS,
  Semantics: SEMANTICS_CALLS,
  Governance: GOVERNANCE_CALLS,
  Agreements: AGREEMENT_CALLS,
};

/**
 * Describes a system transaction. The first byte of its calldata is the kind of scheduled call, and the rest is the ID.
 */
export function describeSystemTransaction({ to, input }: Pick<Transaction, "to" | "input">): ComponentChildren {
  const kind = Number.parseInt(input.slice(2, 4), 16);
  const id: bigint = BigInt(`0x0${input.slice(4)}`);
  if (to?.toLowerCase() === GOVERNANCE) return <>Enacts proposal {String(id)}</>;
  return kind === 1 ? <>Runs the action of <TriggerNumber id={id} /></> : <>Runs the callback of <RequestNumber id={id} /></>;
}

/** Describes a call of a contract other than a precompile. */
function ContractCall({ to, input }: { to: Hex; input: Hex }) {
  const abi = useIdentity(to)?.contract?.abi;
  const standard = decodeCall(to, input);
  // Other contracts have functions with these signatures too, in which the number need not be an amount.
  const token = useToken(standard && to);
  if (standard && token) return TOKEN_CALLS[standard.name]?.({ ...standard.args, token: to });
  const decoded = abi ? decodeCall(to, input, abi) : standard;
  if (!decoded) return <>Calls <Account address={to} /></>;
  return <>Calls <code>{decoded.name}</code> on <Account address={to} />{Object.keys(decoded.args).length > 0 && <> (<AbiFields values={decoded.args} />)</>}</>;
}

function describeCall(to: Hex, input: Hex): ComponentChildren {
  const precompile = PRECOMPILES[to.toLowerCase()];
  if (!precompile) return <ContractCall to={to} input={input} />;
  const decoded = decodeCall(to, input);
  const known = decoded && DESCRIPTIONS[precompile.name]?.[decoded.name];
  return known ? known(decoded.args) : <>Calls {decoded && <><code>{decoded.name}</code> on </>}<Account address={to} /></>;
}

/** A one-sentence description of a transaction. `created` is the contract that it has created. */
export function TransactionDescription({ transaction, created }: { transaction: Pick<Transaction, "from" | "to" | "input" | "value">; created?: Hex | null }) {
  const { from, to, input, value } = transaction;
  if (isSystem(from)) return describeSystemTransaction(transaction);
  const amount = BigInt(value) > 0n && <>, with {ether(value)}</>;
  if (!to) return <>Creates {created ? <Account address={created} /> : "a contract"}{amount}</>;
  if (input === "0x") return <>Sends {ether(value)} to <Account address={to} /></>;
  return <>{describeCall(to, input)}{amount}</>;
}
