/** The views of a thing and of a fleet. */
import { useCatalog } from "../catalog";
import { THINGS, readPrecompile } from "../chain";
import { type Affordance, readDescription } from "../description";
import { count, plural } from "../format";
import { useQuery } from "../live";
import { call } from "../rpc";
import { AlarmPanel } from "../components/alarms";
import { AgreementList } from "../agreements/list";
import { Consumption } from "../components/consumption";
import { Corrections } from "../components/corrections";
import { Badge, Empty, ErrorMessage, DetailList, Panel, QueryView } from "../components/layout";
import { Account, Thing, loadThing, titleOf } from "../components/names";
import { Gaps, KeyForm, needsKey } from "../components/private";
import { Readings } from "../components/readings";
import { Requests } from "../components/requests";
import { ObservationTime, ObservationValue } from "../components/observations";
import { AlarmCount, StatusBadge, ThingList } from "../components/thing-list";
import { OtherSources, RejectedMessages, UnregisteredThing } from "../components/thing-activity";
import { Track } from "../components/track";
import { Grants } from "../devices/grants";
import { Manage } from "../devices/manage";
import { Waiting, useApprovalFix } from "../devices/waiting";
import { Explanation } from "../components/explanation";
import { link } from "../router";
import type { Hex, ObservationEntry, ObservationPage, ThingRecord } from "../types";
import { Triggers } from "./trigger";

/** The refresh interval of the latest values. The node indexes them after their block, which may have no successor. */
const VALUES_REFRESH_MS = 2_000;
const TRUST_LEVELS = { none: "", gateway: "attested by one gateway", quorum: "attested by a quorum of gateways", device: "signed by the device" };

export function ThingView({ id }: { id: Hex }) {
  const query = useQuery(`thing ${id}`, () => loadThing(id), true);
  if (query.value === null) return <UnregisteredThing id={id} />;
  return <QueryView query={query}>{(thing) => (thing.privateFleet || readDescription(thing.description).isFleet ? <FleetDetails fleet={thing} /> : <ThingDetails thing={thing} />)}</QueryView>;
}

function FleetDetails({ fleet }: { fleet: ThingRecord }) {
  const { value: quota } = useQuery(`quota of ${fleet.thing}`, () => readPrecompile<[number, string]>(THINGS, "enrollmentQuotaOf", [fleet.thing]), true);
  const { error } = useQuery(`access to ${fleet.thing}`, async () => fleet.private && call("pervade_getThings", [{ privateStream: fleet.thing, limit: "0x1" }]));
  const fixes = useApprovalFix(fleet);
  return (
    <>
      <header class="title">
        <h1>{titleOf(fleet)}</h1>
        {fleet.private && <Badge tone="plain">Private</Badge>}
        <p class="muted">Owned by <Account address={fleet.owner} /></p>
      </header>
      <Waiting fleet={fleet} />
      <Consumption meters={{ fleet: fleet.thing }} />
      <AgreementList filter={{ device: fleet.thing }} />
      {needsKey(error) ? <KeyForm /> : <ThingList scope={{ fleet: fleet.thing }} name={titleOf(fleet)} />}
      <AlarmPanel title="Alarms" selection={{ fleet: fleet.thing }} />
      <Corrections scope={{ fleet: fleet.thing }} />
      <div class="columns">
        <div>
          <Triggers thing={fleet.thing} />
          <Grants record={fleet} />
          <Requests thing={fleet.thing} />
          <Explanation target={{ thing: fleet.thing }} fixes={fixes} />
        </div>
        <div>
          <Manage record={fleet} />
          <Details thing={fleet} enrollment={fleet.private ? undefined : quota && (quota[0] > 0 ? `Gateways may enroll ${plural(quota[0], "more device")}` : "New devices wait for approval")} />
        </div>
      </div>
    </>
  );
}

function ThingDetails({ thing }: { thing: ThingRecord }) {
  const query = useQuery(`latest values of ${thing.thing}`, () => call<ObservationPage>("pervade_getLatestValues", [{ source: thing.thing, limit: "0x40" }]), true, VALUES_REFRESH_MS);
  const listed = useCatalog("pervade_getCatalog", { thing: thing.thing }).value?.things[0];
  const { text } = readDescription(thing.description);
  const latest = query.value?.observations ?? [];
  return (
    <>
      <header class="title">
        <h1>{titleOf(thing)}</h1>
        {thing.private && <Badge tone="plain">Private</Badge>}
        {listed && <p class="status"><StatusBadge status={listed.status} /> <AlarmCount alarms={listed.openAlarms} /></p>}
        <p class="muted">{thing.fleet ? <><Thing id={thing.fleet} /> of</> : "Owned by"} <Account address={thing.owner} /></p>
      </header>
      {text && <p class="lead">{text}</p>}
      {latest.length === 0 && <Gaps gaps={query.value?.gaps} />}
      {needsKey(query.error) ? <KeyForm /> : query.error && latest.length === 0 ? <ErrorMessage error={query.error} /> : query.value ? <LatestValues entries={latest} thing={thing} /> : <div class="loading" />}
      {query.value?.next && <p class="note">The thing has more than {count(latest.length)} series. Its history has the others.</p>}
      <Consumption meters={{ source: thing.thing }} />
      <AgreementList filter={{ device: thing.thing }} />
      <Readings source={thing.thing} fleet={thing.fleet} name={titleOf(thing)} latest={latest} />
      <Corrections scope={{ source: thing.thing }} />
      <AlarmPanel title="Alarms" selection={{ thing: thing.thing }} />
      <Track latest={latest} source={thing.thing} />
      <div class="columns">
        <div>
          <Triggers thing={thing.thing} fleet={thing.fleet} />
          <Grants record={thing} />
          <Requests thing={thing.thing} fleet={thing.fleet} />
          <RejectedMessages thing={thing.thing} />
        </div>
        <div>
          <Manage record={thing} />
          <Details thing={thing} />
          <Explanation target={{ thing: thing.thing }} />
          <OtherSources thing={thing.thing} />
        </div>
      </div>
    </>
  );
}

function Details({ thing, enrollment }: { thing: ThingRecord; enrollment?: string }) {
  const { manufacturer, affordances, isFleet } = readDescription(thing.description);
  return (
    <Panel title="Details" more={!isFleet && !thing.private && <a href={link("history", thing.thing)}>Verified history</a>}>
      <DetailList
        items={[
          ["ID", <span class="code">{thing.id}</span>],
          ["Manufacturer", manufacturer],
          ["Enrollment", enrollment],
          ["Gateways", thing.gateways.length > 0 ? thing.gateways.map((gateway) => <><Account key={gateway} address={gateway} /> </>) : "none, so it cannot receive requests"],
          ["Key", !isFleet && !thing.private && (thing.keyType === "none" ? "none, so it does not sign its messages" : thing.keyType)],
          ["Minimum trust", TRUST_LEVELS[thing.trustLevel]],
          ["Generation", Number(thing.generation) > 1 && count(thing.generation)],
        ]}
      />
      <Affordances all={affordances} />
      <details hidden={thing.private}>
        <summary>{isFleet ? "Thing Model" : "Thing Description"}</summary>
        <pre tabIndex={0}>{pretty(thing.description)}</pre>
      </details>
    </Panel>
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
          {thing.gateways.length === 0 && " It has no gateways. Its owner can assign one under “Manage”."}
        </Empty>
      </Panel>
    );
  }
  return (
    <ul class="values">
      {entries.map((entry) => (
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
