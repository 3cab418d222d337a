/** The corrections of a thing's or a fleet's readings, and the original readings that each covers. */
import { useState } from "preact/hooks";
import { count, dateTime } from "../format";
import { useQuery } from "../live";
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

interface Correction {
  id: Hex;
  device: Hex | null;
  property: Hex | null;
  fromTimeMs: Hex;
  toTimeMs: Hex;
  mappingId?: Hex;
  author: Hex;
  reason: string;
  status: "applied" | "pending" | "withdrawn";
}

/** The readings of a page: those of one source, or of a fleet. */
type Scope = { source: Hex } | { fleet: Hex };

export function Corrections({ scope }: { scope: Scope }) {
  const thing = "source" in scope ? scope.source : scope.fleet;
  const [after, setAfter] = useState<Hex>();
  const { value: corrections = [] } = useQuery(`corrections ${thing} ${after}`, () => call<Correction[]>("pervade_getCorrections", [{ thing, after }]), REFRESH_MS);
  if (corrections.length === 0 && !after) return null;
  return (
    <Panel title="Corrections">
      <ul class="plain">{corrections.map((correction) => <Row key={correction.id} correction={correction} scope={scope} />)}</ul>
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
  const effect = mappingId ? "decoded again" : property ? "one property is invalid" : "invalid";
  return (
    <li>
      <strong>Correction {count(Number(id))}</strong> <Badge tone="plain">{status}</Badge>
      <p>
        {device && "fleet" in scope && <><Thing id={device} />, </>}
        {dateTime(Number(fromTimeMs))} to {dateTime(Number(toTimeMs))}: {effect}, according to <Account address={author} />. <q><bdi>{reason}</bdi></q>
      </p>
      {status === "pending" && <p class="note">This node shows the original readings until its member runs <code>pervade readings accept {Number(id)}</code>.</p>}
      <button type="button" aria-expanded={isOpen} onClick={() => setOpen(!isOpen)}>{isOpen ? "Hide" : "Show"} the original</button>
      {isOpen && <Originals filter={{ ...(device ? { source: device } : scope), property: property ?? undefined, fromTimeMs, toTimeMs }} />}
    </li>
  );
}

function Originals({ filter }: { filter: object }) {
  const [cursor, setCursor] = useState<Hex>();
  const whole = { ...filter, original: true, fromBlock: "earliest", limit: `0x${ORIGINALS_MAX.toString(16)}`, cursor };
  const query = useQuery(`originals ${JSON.stringify(whole)}`, () => call<ObservationPage>("pervade_getObservations", [whole]));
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
