/** One-sentence descriptions of logs. */
import type { ComponentChildren } from "preact";
import { hexToString } from "viem/utils";
import { AGREEMENTS_ADDRESS } from "../../../sdk/javascript/src/agreements";
import { PRECOMPILES, decodeLog } from "../chain";
import { useIdentity } from "../directory";
import { MESSAGE_REJECTIONS, count, ether, plural, shorten } from "../format";
import { Account, RequestNumber, Source, Thing, TriggerNumber } from "../components/names";
import { Reading } from "../components/properties";
import { TokenAmount } from "../components/token";
import type { Hex, Log, Observation } from "../types";
import { AGREEMENT_EVENTS } from "./agreements";
import { describeOperations, until } from "./calls";
import { RevertReason } from "./errors";
import { FailureCode } from "./outcomes";
import { ProposalSummary } from "./proposals";
import { FiringDescription, suspensionReason, unpackPosition } from "./triggers";
import { AbiFields } from "./values";

/** The description of a request's transition to each `IThings.Status`. */
export const STATUSES = ["", "was created", "was queued", "was settled", "was fulfilled", "ended without success", "expired", "was canceled", "was parked because its callback failed"];

const KINDS: Observation["kind"][] = ["number", "text", "bool", "bytes", "position"];
/** The members of `IThings.CorrectionStep`. */
const CORRECTION_STEPS = ["made", "accepted", "withdrew"];
const TIME_SOURCES: Observation["timeSource"][] = ["payload", "message", "fallback"];

// biome-ignore lint: the argument types depend on the ABI item.
type Arguments = Record<string, any>;

/** Converts an ABI-decoded observation to the form that the JSON-RPC API returns. */
export function fromEvent({ subject, property, kind, number, exponent, data, unit, timeMs, timeSource }: Arguments): Observation {
  const text = (hex: Hex) => new TextDecoder().decode(Uint8Array.from(hex.slice(2).match(/../g) ?? [], (pair) => Number.parseInt(pair, 16)));
  const kindName = KINDS[kind] ?? "bytes";
  const value = kindName === "text" ? text(data) : kindName === "bool" ? number !== 0n : unpackPosition(number);
  const word = `0x${BigInt.asUintN(256, number).toString(16)}` as Hex;
  const time = { timeMs: `0x${timeMs.toString(16)}` as Hex, timeSource: TIME_SOURCES[timeSource] ?? "fallback" };
  return { subject, property, iri: null, kind: kindName, value, unit, number: word, exponent, data, ...time };
}

/** Returns the observations in the arguments of an `Observed` log. */
export function observationsOf({ subject, timeMs, timeSource, values, data }: Arguments): Observation[] {
  return values.map((value: Arguments) => {
    const hasData = KINDS[value.kind] === "text" || KINDS[value.kind] === "bytes";
    const content = hasData ? { number: 0n, data: data[Number(value.number)] } : { data: "0x" };
    return fromEvent({ ...value, ...content, subject, timeMs, timeSource, unit: hexToString(value.unit).replace(/\0/g, "") });
  });
}

const PRECOMPILE_EVENTS: Record<string, (args: Arguments) => ComponentChildren> = {
  ThingRegistered: ({ thing, owner }) => <><Thing id={thing} /> was registered by <Account address={owner} /></>,
  Enrolled: ({ thing, fleet }) => <><Thing id={thing} /> was enrolled in <Thing id={fleet} /></>,
  EnrollmentQuotaSet: ({ fleet, quota }) => <>Gateways may enroll {plural(Number(quota), "device")} in <Thing id={fleet} /></>,
  PresenceChanged: ({ thing, offline }) => <><Thing id={thing} /> is {offline ? "offline" : "back online"}</>,
  ThingUpdated: ({ thing }) => <>The description of <Thing id={thing} /> was updated</>,
  TransferOffered: ({ thing, to }) =>
    BigInt(to) === 0n ? <>The offer of <Thing id={thing} /> was withdrawn</> : <><Thing id={thing} /> was offered to <Account address={to} /></>,
  ThingTransferred: ({ thing, owner }) => <><Thing id={thing} /> was transferred to <Account address={owner} /></>,
  KeyRotated: ({ thing }) => <>The key of <Thing id={thing} /> was rotated</>,
  CorrectionChanged: ({ id, thing, step, account }) => <><Account address={account} /> {CORRECTION_STEPS[step]} correction {count(id)} of the readings of <Thing id={thing} /></>,
  ThingRetired: ({ thing }) => <><Thing id={thing} /> was retired</>,
  GatewaysAssigned: ({ thing, gateways }) => <>{gateways.length > 0 ? plural(gateways.length, "gateway") : "The default gateways"} may serve <Thing id={thing} /></>,
  Granted: ({ thing, consumer, operations, expiry }) => <><Account address={consumer} /> may {describeOperations(operations)} <Thing id={thing} /> {until(expiry)}</>,
  Requested: ({ requestId, thing, requester }) => <><Account address={requester} /> sent <RequestNumber id={requestId} /> to <Thing id={thing} /></>,
  StatusChanged: ({ requestId, status, code }) => <><RequestNumber id={requestId} /> {STATUSES[status]}{code > 0 && <>: <FailureCode id={requestId} code={code} /></>}</>,
  DevicesUpdated: ({ requestId, gateway, updates }) => <><Account address={gateway} /> reported on {plural(updates.length, "device")} of <RequestNumber id={requestId} /></>,
  Published: ({ thing, sequence }) => <><Thing id={thing} /> published message {String(sequence)}</>,
  MessagesSigned: () => <>The devices signed these messages</>,
  MessageRejected: ({ thing, sequence, code, reason }) => <>{sequence ? `Message ${sequence}` : "A message"} from <Thing id={thing} /> was rejected: {MESSAGE_REJECTIONS[code] ?? `code ${code}`}{reason !== "0x" && <> (<RevertReason output={reason} />)</>}</>,
  TriggerCreated: ({ triggerId, owner }) => <><Account address={owner} /> created <TriggerNumber id={triggerId} /></>,
  Triggered: ({ triggerId, firing, succeeded }) => <><TriggerNumber id={triggerId} /> <FiringDescription id={triggerId} firing={firing} />, and {succeeded ? "its action succeeded" : "its action failed"}</>,
  ActionFailed: ({ triggerId, output }) => <>The action of <TriggerNumber id={triggerId} /> failed: <RevertReason output={output} /></>,
  CallbackFailed: ({ requestId, output }) => <>The callback of <RequestNumber id={requestId} /> failed: <RevertReason output={output} /></>,
  MessageAttested: ({ thing, possibleDuplicate }) => <>A message from <Thing id={thing} /> was attested{possibleDuplicate && " (possible duplicate)"}</>,
  BatchIngested: ({ gateway, stream, position, accepted }) => <><Account address={gateway} /> published {plural(accepted.toString(2).replaceAll("0", "").length, "message")} as batch {String(position)} of stream {shorten(stream)}</>,
  BatchStale: ({ gateway, stream }) => <>The batch of <Account address={gateway} /> was ignored, because stream {shorten(stream)} has another head</>,
  AllowanceSet: ({ owner, gateway, value }) => <><Account address={owner} /> allowed gateway <Account address={gateway} /> to charge up to {ether(value)}</>,
  GatewayRefunded: ({ owner, gateway, value }) => <><Account address={owner} /> paid gateway <Account address={gateway} /> {ether(value)} for its messages</>,
  MinTrustLevelSet: ({ thing, minimum }) => <>The minimum trust level of <Thing id={thing} /> was set to {["None", "Gateway", "Quorum", "Device"][minimum]}</>,
  OptionsSet: ({ thing, options }) => <><Thing id={thing} /> is {options & 1 ? "urgent" : "not urgent"}{options & 2 ? " and stores no latest values for contracts" : ""}</>,
  FiringRetried: ({ triggerId, number }) => <>Firing {count(number)} of <TriggerNumber id={triggerId} /> was queued again</>,
  FiringSkipped: ({ triggerId, number }) => <>Firing {count(number)} of <TriggerNumber id={triggerId} /> was given up</>,
  OperatorSet: ({ account, operator }) => <><Account address={operator} /> may retry and skip the firings of <Account address={account} /></>,
  TriggerSuspended: ({ triggerId, reason }) => <><TriggerNumber id={triggerId} /> was suspended: {suspensionReason(reason)}</>,
  TriggerResumed: ({ triggerId }) => <><TriggerNumber id={triggerId} /> was resumed</>,
  TriggersEvaluated: ({ gas }) => <>Evaluating triggers used {count(gas)} gas, which their owners pay for</>,
  MessagesSkipped: ({ thing, triggerId, messages }) => <>The evaluation budget ran out, so {triggerId ? <TriggerNumber id={triggerId} /> : "all triggers"} on <Thing id={thing} /> skipped {count(messages)} of its messages</>,
  BindingGranted: ({ thing, consumer, expiry }) => <>The grant of <Account address={consumer} /> on <Thing id={thing} /> is binding {until(expiry)}</>,
  BindingReleased: ({ thing, consumer }) => <>The grant of <Account address={consumer} /> on <Thing id={thing} /> is no longer binding</>,
  TriggerDeleted: ({ triggerId }) => <><TriggerNumber id={triggerId} /> was deleted</>,
  Funded: ({ account, value }) => <><Account address={account} /> received {ether(value)} in callback funds</>,
  Withdrawn: ({ account, to, value }) => <><Account address={account} /> withdrew {ether(value)} to <Account address={to} /></>,
  OwnerSet: ({ database, owner }) => <><Account address={owner} /> owns the database <span class="code">{shorten(database)}</span></>,
  Offered: ({ to }) => <>A database was offered to <Account address={to} /></>,
  WriterSet: ({ account, allowed }) => <><Account address={account} /> {allowed ? "may" : "may no longer"} write to a table</>,
  Declared: ({ columns }) => <>A table was declared with the columns <q>{columns}</q></>,
  Changed: ({ key }) => <>The data at key <span class="code">{shorten(key)}</span> changed</>,
  Written: ({ key }) => <>Row <span class="code">{shorten(key)}</span> was written</>,
  FieldWritten: ({ key }) => <>A field of row <span class="code">{shorten(key)}</span> was written</>,
  Removed: ({ key }) => <>Row <span class="code">{shorten(key)}</span> was removed</>,
  Appended: () => <>An entry was appended to a time series</>,
  Corrected: () => <>An entry of a time series was corrected</>,
  EntryRemoved: () => <>An entry of a time series was removed</>,
  Trimmed: ({ removed }) => <>{plural(Number(removed), "entry", "entries")} trimmed from a time series</>,
  ProviderSet: ({ owner }) => <><Account address={owner} /> set a data provider</>,
  ModelDefined: ({ iri }) => <>The model <q>{iri}</q> was defined</>,
  MappingDefined: ({ mappingId }) => <>The mapping <span class="code">{shorten(mappingId)}</span> was defined</>,
  EventBound: ({ emitter }) => <>An event binding of <Account address={emitter} /> changed</>,
  CallBound: ({ target }) => <>A call binding of <Account address={target} /> changed</>,
  ValueRejected: ({ source, reason }) => <>A value from <Source word={source} /> was rejected: <RevertReason output={reason} /></>,
  Observed: (args) => (
    <>
      <Source word={args.source} /> reported{" "}
      {observationsOf(args).map((observation, index) => <span key={index}>{index > 0 && ", "}<Reading observation={observation} mapping={args.mappingId} /></span>)}
      {args.possibleDuplicate && " (possibly a duplicate)"}
    </>
  ),
  Proposed: ({ proposalId, proposer }) => <><Account address={proposer} /> created <ProposalSummary id={proposalId} /></>,
  Voted: ({ proposalId, account, support }) => <><Account address={account} /> voted {support ? "for" : "against"} proposal {String(proposalId)}</>,
  Enacted: ({ proposalId, effectiveBlock }) => <>Proposal {String(proposalId)} was enacted and takes effect at block {String(effectiveBlock)}</>,
  MemberAccountSet: ({ memberId, account, enabled }) => <>Member {String(memberId)} {enabled ? "added" : "revoked"} <Account address={account} /></>,
  MemberNodeSet: ({ memberId, enabled }) => <>Member {String(memberId)} {enabled ? "added" : "removed"} a node</>,
  MemberAdminSet: ({ memberId, admin, effectiveBlock }) => <><Account address={admin} /> becomes the admin of member {String(memberId)} at block {String(effectiveBlock)}</>,
};

/** The events of ERC-20 and ERC-721. `token` is the contract that emitted the event. */
const TOKEN_EVENTS: Record<string, (args: Arguments) => ComponentChildren> = {
  Transfer: ({ token, from, to, value, tokenId }) => {
    const subject = value === undefined ? <>Token {String(tokenId)} of <Account address={token} /></> : <TokenAmount token={token} value={value} />;
    if (BigInt(from) === 0n) return <>{subject} minted for <Account address={to} /></>;
    return <>{subject} transferred from <Account address={from} /> to <Account address={to} /></>;
  },
  Approval: ({ token, owner, spender, value }) => <><Account address={owner} /> allowed <Account address={spender} /> to spend <TokenAmount token={token} value={value} isAllowance /></>,
};

export function LogDescription({ log }: { log: Log }) {
  const abi = useIdentity(log.address)?.contract?.abi;
  const events = log.address === AGREEMENTS_ADDRESS ? AGREEMENT_EVENTS : PRECOMPILES[log.address.toLowerCase()] ? PRECOMPILE_EVENTS : TOKEN_EVENTS;
  const standard = decodeLog(log);
  const known = standard && events[standard.name];
  if (known) return known({ token: log.address, ...standard.args });
  const decoded = standard ?? (abi && decodeLog(log, abi));
  if (decoded) return <><Account address={log.address} /> emitted <strong>{decoded.name}</strong>{Object.keys(decoded.args).length > 0 && <>: <AbiFields values={decoded.args} /></>}</>;
  return <><Account address={log.address} /> emitted a log{log.topics[0] && <> <span class="code">{shorten(log.topics[0])}</span></>}</>;
}
