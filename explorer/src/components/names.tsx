/** Links to accounts, blocks, transactions, requests, triggers and things. */
import { PRECOMPILES, THINGS, accountOf, decodeLog, isSystem, topic } from "../chain";
import { readDescription } from "../description";
import { useIdentity } from "../directory";
import { count, fleetName, shorten } from "../format";
import { cached, useQuery } from "../live";
import { newestLogs } from "../queries";
import { call } from "../rpc";
import { link } from "../router";
import type { Hex, ThingRecord } from "../types";

/** A two-color icon that is derived from an address. */
function Identicon({ address }: { address: string }) {
  const hue = (offset: number) => (Number.parseInt(address.slice(offset, offset + 4), 16) || 0) % 360;
  const color = (offset: number) => `hsl(${hue(offset)} 45% 52%)`;
  return (
    <svg class="mark" viewBox="0 0 12 12" aria-hidden="true">
      <circle cx="6" cy="6" r="6" fill={color(2)} />
      <path d="M6 0a6 6 0 0 1 0 12z" fill={color(8)} />
    </svg>
  );
}

/**
 * A link to an account, under the name of its contract or member if it has one. Names are not unique, so the end of the
 * address follows them.
 */
export function Account({ address, full }: { address: Hex; full?: boolean }) {
  const lower = address.toLowerCase();
  const { member, isActive, hasCode, contract } = useIdentity(address) ?? {};
  const builtIn = isSystem(address) ? "System" : PRECOMPILES[lower]?.name;
  const memberName = member && (isActive ? member.name : `formerly ${member.name}`);
  const name = hasCode && (contract || member) ? [contract?.name, "contract", memberName && `of ${memberName}`].filter(Boolean).join(" ") : memberName;
  return (
    <a class="account" href={link("account", lower)} title={address}>
      {builtIn ?? <><Identicon address={lower} />{name ? <>{name} <small class="code">{full ? address : `…${lower.slice(-4)}`}</small></> : <span class="code">{full ? address : shorten(lower)}</span>}</>}
    </a>
  );
}

export const BlockNumber = ({ number }: { number: number | Hex }) => <a href={link("block", Number(number))}>{count(number)}</a>;

export const TransactionHash = ({ hash, full }: { hash: Hex; full?: boolean }) => (
  <a class="code" href={link("transaction", hash)} title={hash}>
    {full ? hash : shorten(hash)}
  </a>
);

export const RequestNumber = ({ id }: { id: bigint | Hex }) => <a href={link("request", BigInt(id))}>request&nbsp;{count(id)}</a>;
export const TriggerNumber = ({ id }: { id: bigint | Hex }) => <a href={link("trigger", BigInt(id))}>trigger&nbsp;{count(id)}</a>;

/** Returns the record of a thing, or `null` if it is not registered. The result is cached after the first lookup. */
export const thing = (id: Hex): Promise<ThingRecord | null> => cached(`thing ${id}`, () => loadThing(id));

/** Loads the record of a thing. A private stream gets its real ID if the node knows it and the user may see it. */
export async function loadThing(id: Hex): Promise<ThingRecord | null> {
  const record = await call<ThingRecord | null>("pervade_getThing", [id]);
  if (!record?.private || record.fleet) return record;
  const [known] = await call<string[]>("pervade_getThingIds", [[id], true]).catch(() => []);
  return { ...record, id: known && known !== record.id ? known : `Private ${record.privateFleet ? "fleet" : "thing"} ${shorten(id)}` };
}

/** Returns the display name of a thing or fleet: the title of its description, or its ID. */
export function titleOf({ id, description, privateFleet }: ThingRecord): string {
  const { title, isFleet } = readDescription(description);
  // A private fleet has no description, and its ID only if the user may see it.
  return isFleet || (privateFleet && id.includes("{{")) ? fleetName(title, id) : title.trim() || id;
}

export interface FormerThing {
  id: string;
  name: string;
  owner: Hex;
  fleet?: Hex;
}

/** Returns what a thing that is not registered now used to be, or `null` if no log shows that it ever was. */
export const formerThing = (id: Hex): Promise<FormerThing | null> =>
  cached(`former ${id}`, async () => {
    const newest = async (event: string) => (await newestLogs({ address: THINGS, topics: [topic(THINGS, event), id] }, 1)).logs[0];
    const registered = await newest("ThingRegistered");
    if (!registered) return null;
    const [enrolled, retired] = await Promise.all([newest("Enrolled"), newest("ThingRetired")]);
    // The title is only in the state of that time, which the node may have pruned.
    const block = retired && Number(retired.blockNumber) > Number(registered.blockNumber) ? Number(retired.blockNumber) - 1 : Number(registered.blockNumber);
    const record = await call<ThingRecord | null>("pervade_getThing", [id, `0x${block.toString(16)}`]).catch(() => null);
    const logged = decodeLog(registered)?.args ?? {};
    return { id: logged.id, name: record ? titleOf(record) : logged.id, owner: record?.owner ?? logged.owner, fleet: enrolled?.topics[2] };
  });

/** Returns the name and the ID of a thing that is or was registered. */
export function useThingName(id: Hex): { name: string; id: string } | null | undefined {
  return useQuery(`name of ${id}`, async () => {
    const record = await thing(id);
    return record ? { name: titleOf(record), id: record.id } : formerThing(id);
  }).value;
}

/** The name of a thing, or its abbreviated hash while the name is unknown. */
export function Thing({ id, linked = true }: { id: Hex; linked?: boolean }) {
  const value = useThingName(id);
  const name = value ? value.name : <span class="code">{shorten(id)}</span>;
  if (!linked) return <>{name}</>;
  return (
    <a href={link("thing", id)} title={value?.id ?? id}>
      {name}
    </a>
  );
}

/** The source of an observation, which is an account or a thing. */
export function Source({ word }: { word: Hex }) {
  const account = accountOf(word);
  return account ? <Account address={account} /> : <Thing id={word} />;
}
