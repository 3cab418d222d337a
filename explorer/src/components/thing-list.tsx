/** A selection of things as status counts, a map and a sortable table. */
import { useRef } from "preact/hooks";
import { type CatalogThing, type CatalogValue, type Counts, type Selection, type SortKey, type Status, allThings, pageOf, useCatalog } from "../catalog";
import { saveThings } from "../download";
import { count, displayed, formatNumber, plural, propertyName, rounded } from "../format";
import { link } from "../router";
import { useAction } from "./action";
import { FleetMap } from "./fleet-map";
import { Badge, Empty, Panel, QueryView, Time, type Tone } from "./layout";
import { Account } from "./names";
import { FilterField, Incomplete, Pages, Scroll, SortHeader, useRemembered } from "./table";

const PAGE_SIZE = 50;
/** The maximum number of properties that get a column. */
const COLUMNS_MAX = 6;

const STATUSES: Record<Status, { label: string; tone: Tone; meaning: string }> = {
  online: { label: "Online", tone: "good", meaning: "Has a reading from the last hour" },
  stale: { label: "Stale", tone: "wait", meaning: "Has no reading from the last hour" },
  offline: { label: "Offline", tone: "bad", meaning: "Has sent a death certificate, or has an open silence alarm" },
  unseen: { label: "No data", tone: "plain", meaning: "Has no reading on this node" },
};

export const StatusBadge = ({ status }: { status: Status }) => <span title={STATUSES[status].meaning}><Badge tone={STATUSES[status].tone}>{STATUSES[status].label}</Badge></span>;
export const AlarmCount = ({ alarms }: { alarms: number }) => (alarms > 0 ? <span class="pill">{count(alarms)}<span class="noun"> {alarms === 1 ? "alarm" : "alarms"}</span></span> : null);

/** A filter on the state of things. */
export type Focus = Status | "alarmed" | "things";

export const focusSelection = (focus: Focus): Selection => (focus === "things" ? {} : focus === "alarmed" ? { alarmed: true } : { status: focus });

/** The number of things in each state, as buttons. */
export function StatusTiles({ counts, focus, onFocus }: { counts: Counts; focus?: Focus; onFocus: (focus: Focus) => void }) {
  const tile = (key: Focus, label: string, tone: Tone, meaning?: string) => (
    <button type="button" key={key} class={counts[key] > 0 ? tone : "plain"} title={meaning} aria-pressed={focus && focus === key} onClick={() => onFocus(key)}>
      <span>{label}</span> <strong>{count(counts[key])}</strong>
    </button>
  );
  return (
    <div class="tiles" role="group" aria-label="Things by status">
      {tile("things", "All things", "plain")}
      {tile("alarmed", "In alarm", "bad", "Has an open alarm")}
      {Object.entries(STATUSES).map(([key, { label, tone, meaning }]) => tile(key as Status, label, tone, meaning))}
    </div>
  );
}

interface ListState {
  focus: Focus;
  text: string;
  bounds?: Selection["bounds"];
  sort: SortKey;
  descending: boolean;
  page: number;
}

/** Lists the things of a fleet, or all things. `initial` overrides the default filters, and `name` names the CSV file. */
export function ThingList({ scope, name, initial }: { scope: Selection; name: string; initial?: Partial<ListState> }) {
  const [state, setState] = useRemembered<ListState>(`things ${JSON.stringify([scope, initial])}`, { focus: "things", text: "", sort: "alarms", descending: true, page: 0, ...initial });
  const latest = useRef(state);
  latest.current = state;
  const change = (changes: Partial<ListState>) => setState({ ...latest.current, page: 0, ...changes });
  const { focus, text, bounds, sort, descending, page } = state;
  const onMap = { ...scope, ...focusSelection(focus), text };
  const query = useCatalog("pervade_getCatalog", { ...onMap, bounds, sort, descending, ...pageOf(page, PAGE_SIZE) });
  const { isRunning, run, outcome } = useAction();
  return (
    <QueryView query={query}>
      {(result) => {
        const isFiltered = focus !== "things" || !!text || !!bounds;
        if (result.counts.things === 0 && !isFiltered && !query.isStale) return <Panel title="Things"><Incomplete state={result} />{scope.fleet ? <Empty>This fleet has no devices yet.</Empty> : <NoThings />}</Panel>;
        return (
          <>
            <StatusTiles counts={result.counts} focus={focus} onFocus={(next) => change({ focus: next })} />
            {result.counts.located > 0 && <FleetMap selection={onMap} onArea={(area) => change({ bounds: area })} />}
            <Panel
              title={plural(result.total, scope.fleet ? "device" : "thing")}
              more={
                <div class="tools">
                  {bounds && <button type="button" onClick={() => change({ bounds: undefined })}>Show all places</button>}
                  <FilterField label="Filter things" value={text} onChange={(next) => change({ text: next })} />
                  <button type="button" disabled={isRunning} onClick={() => run(async () => saveThings(name, await allThings({ ...onMap, bounds })))}>Download CSV</button>
                </div>
              }
            >
              <Incomplete state={result} />
              {outcome}
              {result.total === 0 ? <Empty>No matching things.</Empty> : <ThingTable things={result.things} state={state} isBusy={query.isStale} showsOwner={!scope.fleet} onSort={change} />}
              {new Set(result.things.flatMap(({ values }) => values.map(columnKey))).size > COLUMNS_MAX && <p class="note">The table shows the {COLUMNS_MAX} most common properties. The CSV file has the others too.</p>}
              <Pages label="Pages of things" page={page} size={PAGE_SIZE} total={result.total} onPage={(next) => change({ page: next })} />
            </Panel>
          </>
        );
      }}
    </QueryView>
  );
}

const columnKey = ({ property, unit }: { property: string; unit: string }): string => `${property} ${unit}`;

/** Returns the properties that most things on the page have. The sorted one always stays, and positions come last. */
function columnsOf(things: CatalogThing[], sort: SortKey): CatalogValue[] {
  const found = new Map<string, { column: CatalogValue; uses: number }>();
  for (const column of things.flatMap(({ values }) => values)) {
    const isSorted = typeof sort === "object" && columnKey(sort.value) === columnKey(column);
    found.set(columnKey(column), { column, uses: isSorted ? Infinity : (found.get(columnKey(column))?.uses ?? 0) + 1 });
  }
  const rank = ({ kind, iri }: CatalogValue) => (kind === "position" ? 2 : iri?.endsWith("Temperature") ? 0 : 1);
  const columns = [...found.values()].sort((one, other) => other.uses - one.uses).slice(0, COLUMNS_MAX).map(({ column }) => column);
  return columns.sort((one, other) => rank(one) - rank(other) || (one.iri ?? "").localeCompare(other.iri ?? ""));
}

/** Returns the number of decimal places that a value needs. */
function placesOf(value?: CatalogValue): number {
  if (value?.kind !== "number") return 0;
  const [digits = "", exponent] = rounded(Number(value.value)).toExponential().split("e");
  return Math.min(20, Math.max(0, (digits.split(".")[1]?.length ?? 0) - Number(exponent)));
}

interface TableProps {
  things: CatalogThing[];
  state: ListState;
  isBusy: boolean;
  showsOwner: boolean;
  onSort: (order: Pick<ListState, "sort" | "descending">) => void;
}

function ThingTable({ things, state, isBusy, showsOwner, onSort }: TableProps) {
  const columns = columnsOf(things, state.sort);
  const header = (sort: SortKey, label: string, name?: string) => {
    const isSorted = JSON.stringify(sort) === JSON.stringify(state.sort);
    // Names start with A, and all other columns with their highest value.
    const descending = isSorted ? !state.descending : sort !== "name";
    const order = state.descending ? "descending" : "ascending";
    return <SortHeader key={JSON.stringify(sort)} class={name} order={isSorted ? order : undefined} onSort={() => onSort({ sort, descending })}>{label}</SortHeader>;
  };
  const valueOf = ({ values }: CatalogThing, column: CatalogValue) => values.find((candidate) => columnKey(candidate) === columnKey(column));
  const places = columns.map((column) => Math.max(...things.map((thing) => placesOf(valueOf(thing, column)))));
  const alignment = ({ kind }: CatalogValue) => (kind === "number" ? "number" : undefined);
  return (
    <Scroll label="Table of things" isBusy={isBusy}>
      <table class="things">
        <thead>
          <tr>
            {header("name", "Name")}
            {header("status", "Status")}
            {header("alarms", "Alarms")}
            {columns.map((column) => header({ value: { property: column.property, unit: column.unit } }, propertyName(column.iri, column.property), alignment(column)))}
            {header("lastReading", "Last reading")}
            {showsOwner && <th>Owner</th>}
          </tr>
        </thead>
        <tbody>
          {things.map((row) => (
            <tr key={row.thing}>
              <th scope="row"><a href={link("thing", row.thing)} title={row.id}>{row.title || row.id}</a></th>
              <td><StatusBadge status={row.status} /></td>
              <td><AlarmCount alarms={row.openAlarms} /></td>
              {columns.map((column, index) => {
                const value = valueOf(row, column);
                const text = value?.kind === "number" ? formatNumber(Number(value.value), value.unit, places[index]) : value && displayed(value);
                return <td key={columnKey(column)} class={alignment(column) ?? "muted"}>{text}</td>;
              })}
              <td class="muted">{row.lastTimeMs && <Time ms={Number(row.lastTimeMs)} />}</td>
              {showsOwner && <td><Account address={row.owner} /></td>}
            </tr>
          ))}
        </tbody>
      </table>
    </Scroll>
  );
}

const NoThings = () => (
  <Empty>
    No things are registered yet. <a href="#/add">Add a device</a> here, or run <code>pervade thing add</code>.
  </Empty>
);
