/** The corrections of a thing's or a fleet's readings, and the original readings that each covers. */
import { useState } from "preact/hooks";
import { type Clock, useClock } from "../clock";
import { count, propertyName } from "../format";
import { head, useQuery } from "../live";
import { call } from "../rpc";
import type { Hex, ObservationPage } from "../types";
import { Badge, Empty, Panel, QueryView } from "./layout";
import { Account, Thing } from "./names";
import { ObservationList, PrunedHistory } from "./observations";

/** The most corrections that the node returns at once. */
const CORRECTIONS_MAX = 256;
/** The number of original readings on a page. */
const ORIGINALS_MAX = 20;
const REFRESH_MS = 5_000;
/** The number of corrections that are named under a chart. */
const NOTED_MAX = 5;

const STATUSES = { applied: "applied", pending: "not accepted yet", withdrawn: "withdrawn" };

export interface Correction {
  id: Hex;
  device: Hex | null;
  property: Hex | null;
  fromTimeMs: Hex;
  toTimeMs: Hex;
  mappingId?: Hex;
  author: Hex;
  reason: string;
  status: keyof typeof STATUSES;
}

/** The readings of a page: those of one source, or of a fleet. */
type Scope = { source: Hex } | { fleet: Hex };

function usePage(thing: Hex, after?: Hex): Correction[] {
  // A customer may read neither the latest block nor the corrections.
  const load = async () => (head() > 0 ? call<Correction[]>("pervade_getCorrections", [{ thing, after }]) : []);
  return useQuery(`corrections ${thing} ${after}`, load, REFRESH_MS).value ?? [];
}

const rangeOf = ({ fromTimeMs, toTimeMs }: Correction, clock: Clock) => [fromTimeMs, toTimeMs].map((ms) => clock.show(Number(ms) / 1000, "second")).join(" to ");

/** The corrections that cover a property of a device. `isTruncated` says that only the device's oldest ones were searched. */
interface Covering {
  corrections: Correction[];
  isTruncated: boolean;
}

/** Returns the corrections that are not withdrawn, and that reach into a range of Unix milliseconds. */
export function useCovering(device: Hex, property: Hex | undefined, fromMs: number, toMs: number): Covering {
  const all = usePage(device);
  const covers = (one: Correction) => (!one.property || one.property === property) && Number(one.fromTimeMs) < toMs && Number(one.toTimeMs) > fromMs;
  return { corrections: all.filter((one) => one.status !== "withdrawn" && covers(one)), isTruncated: all.length === CORRECTIONS_MAX };
}

/** Names the corrections under a chart. `consequence` says what one of them means for that chart. */
export function CorrectionNotes({ corrections, isTruncated, consequence }: Covering & { consequence(correction: Correction): string }) {
  const clock = useClock();
  return (
    <>
      {corrections.slice(-NOTED_MAX).map((one) => (
        <p key={one.id} class="note">
          Correction {count(Number(one.id))} {one.mappingId ? `decodes the readings from ${rangeOf(one, clock)} again` : `marks the readings from ${rangeOf(one, clock)} as invalid`}. {consequence(one)}
        </p>
      ))}
      {(isTruncated || corrections.length > NOTED_MAX) && <p class="note">The device has more corrections, which its panel “Corrections” lists.</p>}
    </>
  );
}

export function Corrections({ scope }: { scope: Scope }) {
  const thing = "source" in scope ? scope.source : scope.fleet;
  const [after, setAfter] = useState<Hex>();
  const corrections = usePage(thing, after);
  if (corrections.length === 0 && !after) return null;
  return (
    <Panel title="Corrections">
      <p class="note">A correction changes charts, lists and exports. It changes no bill and no alarm.</p>
      <ul class="plain corrections">{corrections.map((correction) => <Row key={correction.id} correction={correction} scope={scope} />)}</ul>
      <nav class="pages" aria-label="Pages of corrections">
        {after && <button type="button" onClick={() => setAfter(undefined)}>First page</button>}
        {corrections.length === CORRECTIONS_MAX && <button type="button" onClick={() => setAfter(corrections.at(-1)?.id)}>Next page</button>}
      </nav>
    </Panel>
  );
}

function Row({ correction, scope }: { correction: Correction; scope: Scope }) {
  const { id, device, property, fromTimeMs, toTimeMs, mappingId, author, reason, status } = correction;
  const [isOpen, setOpen] = useState(false);
  const clock = useClock();
  const filter = { ...(device ? { source: device } : scope), property: property ?? undefined, fromTimeMs, toTimeMs };
  // A correction has only the hash of its property, and a reading has the name.
  const { value: iri } = useQuery(`property of correction ${id}`, async () => property && ((await loadOriginals(filter, 1)).observations[0]?.observation.iri ?? null));
  const readings = (
    <>
      {property ? `the ${propertyName(iri ?? null, property)} readings` : "all readings"}
      {device && "fleet" in scope && <> of <Thing id={device} /></>} from {rangeOf(correction, clock)}
    </>
  );
  return (
    <li>
      <p><strong>Correction {count(Number(id))}</strong> <Badge tone={status === "pending" ? "wait" : "plain"}>{STATUSES[status]}</Badge></p>
      <p><Account address={author} /> {mappingId ? <>had {readings} decoded again</> : <>marked {readings} as invalid</>}: <q class="typed"><bdi>{reason}</bdi></q></p>
      {status === "pending" && <p class="note">This node shows the original readings until its member runs <code>pervade readings accept {Number(id)}</code>.</p>}
      <p><button type="button" class="small" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>{isOpen ? "Hide" : "Show"} the original readings</button></p>
      {isOpen && <Originals filter={filter} />}
    </li>
  );
}

const loadOriginals = (filter: object, limit: number, cursor?: Hex) =>
  call<ObservationPage>("pervade_getObservations", [{ ...filter, original: true, fromBlock: "earliest", limit: `0x${limit.toString(16)}`, cursor }]);

function Originals({ filter }: { filter: object }) {
  const [cursor, setCursor] = useState<Hex>();
  const query = useQuery(`originals ${JSON.stringify(filter)} ${cursor}`, () => loadOriginals(filter, ORIGINALS_MAX, cursor));
  return (
    <QueryView query={query}>
      {({ observations, next, retained }) => (
        <>
          {observations.length > 0 ? <ObservationList entries={observations} /> : !next && <><PrunedHistory retained={retained} /><Empty>No further readings in this range.</Empty></>}
          {next && <button type="button" onClick={() => setCursor(next)}>Next readings</button>}
        </>
      )}
    </QueryView>
  );
}
