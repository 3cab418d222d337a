/** What a log tells, in a sentence. */
import type { ComponentChildren } from "preact";
import { decodeErrorResult } from "viem/utils";
import { PROTOCOL, decodeLog } from "../chain";
import { FAILURES, SKIPS, ether, plural, shorten } from "../format";
import { Account, RequestNumber, Source, Thing, TriggerNumber } from "../parts/names";
import { Reading } from "../parts/vocabulary";
import type { Hex, Log, Observation } from "../types";
import { granted, until } from "./calls";
import { proposal } from "./proposals";

/** `IThings.Status` as something that happened to a request. */
export const STATUSES = ["", "was made", "waits for its thing", "has an answer", "is done", "failed", "expired", "was taken back", "waits: its callback failed"];

const KINDS: Observation["kind"][] = ["number", "text", "bool", "bytes", "position"];

// biome-ignore lint: arguments are what the ABI says.
type Arguments = Record<string, any>;

/** An observation as the chain's events have it, as the index would have it. */
export function fromEvent({ subject, property, kind, number, exponent, data, unit, timeMs }: Arguments): Observation {
  const text = (hex: Hex) => new TextDecoder().decode(Uint8Array.from(hex.slice(2).match(/../g) ?? [], (pair) => Number.parseInt(pair, 16)));
  const low = BigInt.asIntN(128, number);
  const place = { latitude: Number(number >> 128n) / 1e7, longitude: Number(low) / 1e7 };
  const kindName = KINDS[kind] ?? "bytes";
  const value = kindName === "text" ? text(data) : kindName === "bool" ? number !== 0n : place;
  const word = `0x${BigInt.asUintN(256, number).toString(16)}` as Hex;
  return { subject, property, iri: null, kind: kindName, value, unit, number: word, exponent, data, timeMs: `0x${timeMs.toString(16)}` };
}

/** What a contract reverted with, in words if it has any. */
function reasonOf(output: Hex): string {
  if (output === "0x") return "it ran out of gas";
  try {
    return String(decodeErrorResult({ abi: [], data: output }).args?.[0] ?? shorten(output));
  } catch {
    return shorten(output, 8);
  }
}

const SENTENCES: Record<string, (args: Arguments) => ComponentChildren> = {
  ThingRegistered: ({ thing, owner }) => <><Thing id={thing} /> is registered and belongs to <Account address={owner} /></>,
  Enrolled: ({ thing, fleet }) => <><Thing id={thing} /> is an instance of <Thing id={fleet} /></>,
  AdmissionSet: ({ fleet, places }) => <>Gateways may add {plural(Number(places), "device")} to <Thing id={fleet} /></>,
  PresenceChanged: ({ thing, offline }) => <><Thing id={thing} /> is {offline ? "offline" : "online again"}</>,
  ThingUpdated: ({ thing }) => <><Thing id={thing} /> has a new description</>,
  ThingTransferred: ({ thing, owner }) => <><Thing id={thing} /> belongs to <Account address={owner} /></>,
  KeyRotated: ({ thing }) => <><Thing id={thing} /> has a new key</>,
  ThingRetired: ({ thing }) => <><Thing id={thing} /> is retired</>,
  GatewaysAssigned: ({ thing, gateways }) => <>{gateways.length > 0 ? plural(gateways.length, "gateway") : "All gateways of the chain"} may serve <Thing id={thing} /></>,
  Granted: ({ thing, consumer, operations, expiry }) => <><Account address={consumer} /> may {granted(operations)} <Thing id={thing} /> {until(expiry)}</>,
  Requested: ({ requestId, thing, requester }) => <><Account address={requester} /> asks <Thing id={thing} />: <RequestNumber id={requestId} /></>,
  StatusChanged: ({ requestId, status, code }) => <><RequestNumber id={requestId} /> {STATUSES[status]}{code > 0 && <>: {FAILURES[code] ?? `code ${code}`}</>}</>,
  Published: ({ thing, sequence }) => <><Thing id={thing} /> sent message {String(sequence)}</>,
  Skipped: ({ thing, sequence, code }) => <>Message {String(sequence)} of <Thing id={thing} /> is left out: {SKIPS[code] ?? `code ${code}`}</>,
  Watched: ({ triggerId, owner }) => <><Account address={owner} /> has <TriggerNumber id={triggerId} /></>,
  Triggered: ({ triggerId, firing, succeeded }) => <><TriggerNumber id={triggerId} /> fired, number {firing}; {succeeded ? "its action ran" : "its action failed"}</>,
  ActionFailed: ({ triggerId, output }) => <>The action of <TriggerNumber id={triggerId} /> failed: {reasonOf(output)}</>,
  CallbackFailed: ({ requestId, output }) => <>The contract did not take the outcome of <RequestNumber id={requestId} />: {reasonOf(output)}</>,
  Vouched: ({ thing, gateway }) => <><Account address={gateway} /> vouches for what <Thing id={thing} /> says</>,
  VoucherSet: ({ thing, least }) => <>For <Thing id={thing} /> counts {["what it signs", "the word of one gateway", "the word of more than two thirds of its gateways", "only what it signs"][least]}</>,
  TriggerSlept: ({ triggerId }) => <><TriggerNumber id={triggerId} /> sleeps: its owner cannot pay</>,
  Unwatched: ({ triggerId }) => <><TriggerNumber id={triggerId} /> is taken back</>,
  Funded: ({ account, value }) => <><Account address={account} /> has {ether(value)} more for callbacks</>,
  Withdrawn: ({ account, to, value }) => <><Account address={account} /> withdrew {ether(value)} to <Account address={to} /></>,
  OwnerSet: ({ database, owner }) => <><Account address={owner} /> owns the database <span class="code">{shorten(database)}</span></>,
  Offered: ({ to }) => <>A database is offered to <Account address={to} /></>,
  WriterSet: ({ account, writes }) => <><Account address={account} /> {writes ? "may" : "may no longer"} write into a table</>,
  Declared: ({ columns }) => <>A table has the columns <q>{columns}</q></>,
  Changed: ({ key }) => <>What stands at <span class="code">{shorten(key)}</span> has changed</>,
  Written: ({ key }) => <>Row <span class="code">{shorten(key)}</span> was written</>,
  FieldWritten: ({ key }) => <>A field of row <span class="code">{shorten(key)}</span> was written</>,
  Removed: ({ key }) => <>Row <span class="code">{shorten(key)}</span> was removed</>,
  Appended: () => <>A time series has a new entry</>,
  Corrected: () => <>An entry of a time series was corrected</>,
  EntryRemoved: () => <>An entry of a time series was removed</>,
  Trimmed: ({ removed }) => <>A time series lost its earliest entries, {String(removed)} of them</>,
  ProviderSet: ({ owner }) => <><Account address={owner} /> says whose word counts</>,
  ModelDefined: ({ iri }) => <>The model <q>{iri}</q> is defined</>,
  MappingDefined: ({ mappingId }) => <>The mapping <span class="code">{shorten(mappingId)}</span> is defined</>,
  EventBound: ({ emitter }) => <>Events of <Account address={emitter} /> are read by another mapping</>,
  CallBound: ({ target }) => <>Calls of <Account address={target} /> are read by another mapping</>,
  Observed: ({ source, observation, mappingId }) => <><Source word={source} /> says: <Reading observation={fromEvent(observation)} mapping={mappingId} /></>,
  Proposed: ({ proposalId, proposer, action, arguments: given }) => <><Account address={proposer} /> proposes (number {String(proposalId)}): {proposal(action, given)}</>,
  Voted: ({ proposalId, account, support }) => <><Account address={account} /> votes {support ? "for" : "against"} proposal {String(proposalId)}</>,
  Enacted: ({ proposalId, effectiveBlock }) => <>Proposal {String(proposalId)} is enacted and holds from block {String(effectiveBlock)}</>,
};

const TOKENS: Record<string, (args: Arguments) => ComponentChildren> = {
  Transfer: ({ from, to, value, tokenId }) => <>{value === undefined ? `Token ${shorten(String(tokenId))}` : `${value} units`} went from <Account address={from} /> to <Account address={to} /></>,
  Approval: ({ owner, spender }) => <><Account address={spender} /> may spend tokens of <Account address={owner} /></>,
};

export function Tale({ log }: { log: Log }) {
  const decoded = decodeLog(log);
  const known = decoded && (PROTOCOL[log.address.toLowerCase()] ? SENTENCES : TOKENS)[decoded.name];
  if (known) return known(decoded.args);
  return <><Account address={log.address} /> wrote a log{log.topics[0] && <> <span class="code">{shorten(log.topics[0])}</span></>}</>;
}
