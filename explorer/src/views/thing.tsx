/** The thing view: latest values, readings, positions, requests, triggers and grants. */
import { THINGS, readPrecompile, decodeLog, topic } from "../chain";
import { type Affordance, readDescription } from "../description";
import { MESSAGE_REJECTIONS, plural } from "../format";
import { newestLogs, newestObservations } from "../queries";
import { useQuery } from "../live";
import { call } from "../rpc";
import { Empty, ErrorMessage, DetailList, Panel, QueryView, Badge } from "../components/layout";
import { Account, BlockNumber, TransactionHash } from "../components/names";
import { Readings } from "../components/readings";
import { Requests } from "../components/requests";
import { ObservationList, ObservationTime, ObservationValue } from "../components/observations";
import { Track } from "../components/track";
import { link } from "../router";
import type { Hex, Log, ObservationEntry, ObservationPage, ThingRecord } from "../types";
import { describeOperations, until } from "../describe/calls";
import type { Trigger } from "../describe/triggers";
import { TriggerRows } from "./trigger";

export function ThingView({ id }: { id: Hex }) {
  const query = useQuery(`thing ${id}`, () => call<ThingRecord | null>("pervade_getThing", [id]), true);
  if (query.value === null) return <NotFound id={id} />;
  return <QueryView query={query}>{(thing) => <ThingDetails thing={thing} />}</QueryView>;
}

function NotFound({ id }: { id: Hex }) {
  return (
    <>
      <h1>Thing not found</h1>
      <Panel title="Not registered">
        <p>
          No thing is registered as <span class="code">{id}</span>. It may have been retired, or it may be an asset that other things observe. See its <a href={link("history", id)}>history</a>.
        </p>
      </Panel>
    </>
  );
}

function ThingDetails({ thing }: { thing: ThingRecord }) {
  const query = useQuery(`latest values of ${thing.thing}`, () => call<ObservationPage>("pervade_getLatestValues", [{ source: thing.thing, limit: "0x40" }]), true);
  const { title, text, manufacturer, affordances } = readDescription(thing.description);
  const latest = query.value?.observations ?? [];
  return (
    <>
      <h1>{title || thing.id}</h1>
      {text && <p class="lead">{text}</p>}
      {query.error && latest.length === 0 ? <ErrorMessage error={query.error} /> : <LatestValues entries={latest} thing={thing} />}
      <Readings source={thing.thing} latest={latest} />
      <Track latest={latest} source={thing.thing} />
      <div class="columns">
        <div>
          <Requests title="Requests" query={{ address: THINGS, topics: [topic(THINGS, "Requested"), null, thing.thing] }} />
          <Triggers thing={thing.thing} />
          <RejectedMessages thing={thing.thing} />
        </div>
        <div>
          <Panel title="Details">
            <DetailList
              items={[
                ["ID", <span class="code">{thing.id}</span>],
                ["Manufacturer", manufacturer],
                ["Owner", <Account address={thing.owner} />],
                ["Gateways", thing.gateways.length > 0 ? thing.gateways.map((gateway) => <><Account key={gateway} address={gateway} /> </>) : "none, so it cannot receive requests"],
                ["Key type", thing.keyType],
                ["Registered", Number(thing.generation) > 1 && `${plural(Number(thing.generation), "time")}`],
              ]}
            />
            <Affordances all={affordances} />
            <details>
              <summary>Thing Description</summary>
              <pre>{pretty(thing.description)}</pre>
            </details>
          </Panel>
          <Grants thing={thing.thing} />
          <OtherSources thing={thing.thing} />
        </div>
      </div>
    </>
  );
}

function pretty(json: string): string {
  try {
    return JSON.stringify(JSON.parse(json), null, 2);
  } catch {
    return json;
  }
}

/** Displays the latest value of each property as a card. */
function LatestValues({ entries, thing }: { entries: ObservationEntry[]; thing: ThingRecord }) {
  if (entries.length === 0) {
    return (
      <Panel title="Latest values">
        <Empty>
          No observations yet. Values from the thing’s messages and responses appear here.
          {thing.gateways.length === 0 && " It has no gateways. Its owner can assign them with assignGateways."}
        </Empty>
      </Panel>
    );
  }
  return (
    <ul class="values">
      {entries.slice(0, 8).map((entry) => (
        <li key={`${entry.observation.subject} ${entry.observation.property}`}>
          <ObservationValue entry={entry} />
          <a class="timestamp" href={link("transaction", entry.transactionHash)}><ObservationTime entry={entry} /></a>
        </li>
      ))}
    </ul>
  );
}

const AFFORDANCE_LABELS = { property: "Property", action: "Action", event: "Event" };

function Affordances({ all }: { all: Affordance[] }) {
  if (all.length === 0) return null;
  return (
    <ul class="plain">
      {all.map(({ name, kind, text, unit, endpoints }) => (
        <li key={`${kind} ${name}`}>
          {AFFORDANCE_LABELS[kind]} <strong>{name}</strong>
          {unit && ` in ${unit}`}
          {text && `: ${text}`}
          {endpoints.length > 0 && <small> {endpoints.join(", ")}</small>}
        </li>
      ))}
    </ul>
  );
}

function Grants({ thing }: { thing: Hex }) {
  const query = useQuery(
    `grants ${thing}`,
    async () => {
      const { logs } = await newestLogs({ address: THINGS, topics: [topic(THINGS, "Granted"), thing] }, 64);
      const consumers = new Set(logs.map((log) => (decodeLog(log)?.args as { consumer: Hex }).consumer));
      // The logs name the consumers, but only the state shows whether a transfer or a new registration ended their grants.
      const grants = await Promise.all([...consumers].map(async (consumer) => {
        const [operations, expiry] = await readPrecompile<[number, bigint]>(THINGS, "grantOf", [thing, consumer]);
        return { consumer, operations, expiry };
      }));
      return grants.filter(({ operations }) => operations > 0);
    },
    true,
  );
  return (
    <Panel title="Grants">
      <QueryView query={query}>
        {(grants) => (
          <ul class="plain">
            <li>The owner has full access.</li>
            {grants.map(({ consumer, operations, expiry }) => (
              <li key={consumer}>
                <Account address={consumer} /> may {describeOperations(operations)} {until(expiry)}
                {expiry * 1000n < BigInt(Date.now()) && <Badge tone="wait">expired</Badge>}
              </li>
            ))}
          </ul>
        )}
      </QueryView>
    </Panel>
  );
}

function Triggers({ thing }: { thing: Hex }) {
  const query = useQuery(
    `triggers ${thing}`,
    async () => {
      const { logs } = await newestLogs({ address: THINGS, topics: [topic(THINGS, "TriggerCreated"), null, thing] }, 32);
      const ids = logs.map(({ topics }) => BigInt(topics[1] ?? 0));
      const triggers = await Promise.all(ids.map((id) => readPrecompile<Trigger>(THINGS, "triggerOf", [id]).catch(() => undefined)));
      return ids.flatMap((id, index) => (triggers[index] ? [{ id, trigger: triggers[index] }] : []));
    },
    true,
  );
  return (
    <Panel title="Triggers">
      <QueryView query={query}>
        {(triggers) =>
          triggers.length === 0 ? <Empty>No triggers on this thing.</Empty> : <TriggerRows triggers={triggers} />
        }
      </QueryView>
    </Panel>
  );
}

/** Lists the thing's most recently rejected messages with the reason for each. */
function RejectedMessages({ thing }: { thing: Hex }) {
  const query = useQuery(`rejected messages ${thing}`, () => newestLogs({ address: THINGS, topics: [topic(THINGS, "MessageRejected"), thing] }, 8), true);
  if (!query.value || query.value.logs.length === 0) return null;
  return (
    <Panel title="Rejected messages">
      <ul class="plain">{query.value.logs.map((log) => <RejectedMessage key={log.transactionHash + log.logIndex} log={log} />)}</ul>
    </Panel>
  );
}

function RejectedMessage({ log }: { log: Log }) {
  const { sequence, code } = decodeLog(log)?.args ?? {};
  return (
    <li>
      {sequence ? `Message ${sequence}` : "A message"}: {MESSAGE_REJECTIONS[code] ?? `code ${code}`} <small><BlockNumber number={log.blockNumber} /> <TransactionHash hash={log.transactionHash} /></small>
    </li>
  );
}

/** Lists the observations of this thing that other sources reported. */
function OtherSources({ thing }: { thing: Hex }) {
  const query = useQuery(`others on ${thing}`, () => newestObservations({ subject: thing }, 32), true);
  const others = (query.value ?? []).filter(({ source }) => source !== thing).slice(0, 8);
  if (others.length === 0) return null;
  return (
    <Panel title="Observations from other sources" more={<a href={link("history", thing)}>Full history</a>}>
      <ObservationList entries={others} showSubject={false} />
    </Panel>
  );
}
