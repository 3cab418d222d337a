/**
 * The asset history view. It lists the observations of one subject from all sources and verifies them in the browser.
 */
import { useState } from "preact/hooks";
import { count, dateTime, observed, position, observedAt, observedBriefly } from "../format";
import { uniqueBy, newestObservations } from "../queries";
import { useQuery, useLive } from "../live";
import { call } from "../rpc";
import { Downloads } from "../components/action";
import { Corrections } from "../components/corrections";
import { Empty, Panel, ErrorMessage, QueryView, Badge } from "../components/layout";
import { RouteMap } from "../components/map";
import { BlockNumber, Source, Thing, TransactionHash } from "../components/names";
import { ObservationTime, ObservationValue, PrunedHistory, TrustLevel } from "../components/observations";
import { link } from "../router";
import type { Hex, ObservationEntry, ObservationPage } from "../types";
import { type Chain, verifyObservation, isObserved } from "../verify";

export const AssetHistory = ({ subject }: { subject?: Hex }) => (subject ? <Timeline subject={subject} /> : <RecentSubjects />);

const RECENT_OBSERVATIONS = 256;

/** Lists the subjects with the most recent observations. */
function RecentSubjects() {
  const query = useQuery("subjects", () => newestObservations({}, RECENT_OBSERVATIONS), true);
  return (
    <>
      <h1>Asset history</h1>
      <p class="lead">An asset’s history lists its observations from all devices and contracts in chronological order. Search for an asset by its ID, or select one below.</p>
      <Panel title="Recently observed assets">
        {query.value?.length === RECENT_OBSERVATIONS && <p class="note">These are the assets of the newest {RECENT_OBSERVATIONS} observations. Search for any other.</p>}
        <QueryView query={query}>
          {(entries) => {
            const subjects = uniqueBy(entries, ({ observation }) => observation.subject);
            if (subjects.length === 0) return <Empty>No observations yet.</Empty>;
            return (
              <ul class="observations">
                {subjects.map((entry) => (
                  <li key={entry.observation.subject}>
                    <a class="source" href={link("history", entry.observation.subject)}><Thing id={entry.observation.subject} linked={false} /></a>
                    <ObservationValue entry={entry} />
                    <span class="timestamp"><ObservationTime entry={entry} /></span>
                  </li>
                ))}
              </ul>
            );
          }}
        </QueryView>
      </Panel>
    </>
  );
}

/** The observations that one source reported in one transaction. */
interface Step {
  entries: ObservationEntry[];
  first: ObservationEntry;
}

function steps(entries: ObservationEntry[]): Step[] {
  const found: Step[] = [];
  for (const entry of entries) {
    const last = found.at(-1);
    if (last && last.first.transactionHash === entry.transactionHash && last.first.source === entry.source && last.first.possibleDuplicate === entry.possibleDuplicate) last.entries.push(entry);
    else found.push({ entries: [entry], first: entry });
  }
  return found;
}

function Timeline({ subject }: { subject: Hex }) {
  const { status } = useLive();
  const [cursor, setCursor] = useState<Hex>();
  const query = useQuery(`history ${subject} ${cursor}`, () => call<ObservationPage>("pervade_getAssetHistory", [subject, { fromBlock: "earliest", cursor }]), true);
  const chain = status && { chainId: Number(status.chainId), genesisHash: status.genesisHash, isDevelopment: !status.cluster };
  return (
    <>
      <h1>History of <Thing id={subject} /></h1>
      <QueryView query={query}>
        {({ observations, next, retained }) => {
          if (observations.length === 0 && !next && !cursor) return retained ? <PrunedHistory retained={retained} /> : <Empty>This asset has no observations yet.</Empty>;
          const positions = observations.filter(({ observation }) => observation.kind === "position");
          const all = steps(observations);
          return (
            <>
              <PrunedHistory retained={retained} />
              {positions.length > 0 && (
                <Panel title="Map">
                  <RouteMap label={`${positions.length} positions`} markers={positions.map((entry) => ({ ...position(entry.observation.value), title: dateTime(observedAt(entry)), href: link("transaction", entry.transactionHash) }))} />
                </Panel>
              )}
              <Panel title="Timeline" more={<Downloads name={`history ${subject.slice(2, 10)}`} filter={() => ({ subject })} />}>
                {(next || cursor) && <p class="note">The history has several pages, oldest first. The map shows only this page.</p>}
                <ol class="timeline">{all.map((step) => <StepRow key={`${step.first.transactionHash} ${step.first.source} ${step.first.log?.logIndex}`} step={step} chain={chain} />)}</ol>
                <nav class="pages" aria-label="Pages">
                  {cursor && <button type="button" onClick={() => setCursor(undefined)}>First page</button>}
                  {next && <button type="button" onClick={() => setCursor(next)}>Next page</button>}
                </nav>
                <VerificationHelp />
              </Panel>
            </>
          );
        }}
      </QueryView>
      <Corrections scope={{ source: subject }} />
    </>
  );
}

const ORIGINS = { observed: "", event: "from an event", call: "from a call", translation: "translated", redecoded: "decoded again" };

function StepRow({ step: { entries, first }, chain }: { step: Step; chain?: Chain }) {
  return (
    <li>
      <strong><Source word={first.source} /></strong><TrustLevel entry={first} /> <small>{ORIGINS[first.origin]}</small>
      <span class="timestamp"><ObservationTime entry={first} /></span>
      <p>{groups(entries).map((group) => <Group key={group[0].observation.property} group={group} stepTimeMs={observedAt(first)} />)}</p>
      <p>
        <small>Block <BlockNumber number={first.blockNumber} />, <TransactionHash hash={first.transactionHash} /></small>{" "}
        {chain && <ProofBadge entries={entries} chain={chain} />}
      </p>
    </li>
  );
}

type Group = [ObservationEntry, ...ObservationEntry[]];

/** Groups observations by property. A device that was offline may report many values at once. */
function groups(entries: ObservationEntry[]): Group[] {
  const found = new Map<string, Group>();
  for (const entry of entries) {
    const group = found.get(entry.observation.property);
    if (group) group.push(entry);
    else found.set(entry.observation.property, [entry]);
  }
  return [...found.values()];
}

/** The maximum number of values that a group lists in full. Larger groups display only the first and last. */
const EXPANDED_VALUES_MAX = 3;

function Group({ group, stepTimeMs }: { group: Group; stepTimeMs: number }) {
  const last = group.at(-1);
  // The step's heading has only the time of its first value.
  const time = (entry: ObservationEntry) => observedAt(entry) !== stepTimeMs && <small> at {dateTime(observedAt(entry))}</small>;
  if (group.length <= EXPANDED_VALUES_MAX || !last) return <>{group.map((entry) => <span class="part" key={entry.log?.logIndex}><ObservationValue entry={entry} />{time(entry)}</span>)}</>;
  return (
    <span class="part">
      <ObservationValue entry={group[0]} />{time(group[0])} … <strong title={observed(last.observation)}>{observedBriefly(last.observation)}</strong>{time(last)} <small>({count(group.length)} values)</small>
    </span>
  );
}

/** Verifies the observations of a step and displays the result. */
function ProofBadge({ entries, chain }: { entries: ObservationEntry[]; chain: Chain }) {
  const isCall = entries.some(({ log }) => !log);
  // The key covers all displayed data, so a different response from the node is verified again.
  const key = `proof ${JSON.stringify(entries)}`;
  const { value, error } = useQuery(key, async () => (isCall ? null : (await Promise.all(entries.map((entry) => verifyObservation(entry, chain))))[0] ?? null));
  if (isCall) return <Badge tone="plain">call, not verified</Badge>;
  if (error) return <ErrorMessage error={error} />;
  if (!value) return <Badge tone="wait">verifying</Badge>;
  if (value.validators === 0) return <Badge tone="plain">matches its block, which a development node does not sign</Badge>;
  return <Badge tone="good">{entries.every(isObserved) ? "verified" : "log verified"}: {count(value.signers.length)} of {count(value.validators)} validators</Badge>;
}

const VerificationHelp = () => (
  <details>
    <summary>What “verified” means</summary>
    <p>
      The explorer does not trust the node. Your browser verifies the Merkle proof that links each log to its block header, and checks that more than two thirds of the voting power signed that header.
      It derives the validator set from the genesis block and every later change. The node can omit a step, but it cannot forge or alter one. “Log verified” marks an event in a contract’s own format:
      the log is verified, but the explorer relies on the node to decode it with the on-chain mapping.
    </p>
  </details>
);
