/** Charts of a source's numeric readings, with a time range, the limits of its triggers, and downloads. */
import { useMemo, useState } from "preact/hooks";
import { timeFilter } from "../download";
import { count, dateTime, formatReading, plural, propertyName, span, timeZone } from "../format";
import { TRIGGERS_MAX, limitsOf, watchedProperty } from "../limits";
import { useQuery } from "../live";
import { useRoute } from "../router";
import { type Series, excursions, loadSeries } from "../series";
import type { Hex, Observation, ObservationEntry } from "../types";
import { Downloads } from "./action";
import { Chart } from "./chart";
import { type Correction, CorrectionNotes, useCovering } from "./corrections";
import { Empty, Panel, QueryView } from "./layout";
import { Thing } from "./names";
import { PrunedHistory } from "./observations";
import { Gaps } from "./private";
import { Pages } from "./table";

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const PRESETS: [label: string, lengthMs: number][] = [["1 h", HOUR_MS], ["24 h", DAY_MS], ["7 d", 7 * DAY_MS], ["30 d", 30 * DAY_MS], ["All", Infinity]];
/** The minimum time between two refreshes of a chart. */
const REFRESH_MS = 3_000;
/** The number of readings on a page of the table, which is an accessible and copyable alternative to the chart. */
const TABLE_ROWS = 50;
/** The time that a chart shows on either side of an alarm. */
const AROUND_ALARM_MS = 12 * HOUR_MS;

/** The length of a range that ends now, or fixed times in Unix milliseconds. */
type Range = number | { from?: number; to?: number };

const timesOf = (range: Range): { from?: number; to?: number } => (typeof range === "object" ? range : range === Infinity ? {} : { from: Date.now() - range });
const filterOf = (range: Range) => timeFilter(timesOf(range).from, timesOf(range).to);

/** Formats a time for a `datetime-local` field. */
const fieldValue = (ms?: number): string => (ms === undefined ? "" : new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toISOString().slice(0, 16));

/** The alarm that a link points at: `#/thing/THING/TIME/TRIGGER/SUBJECT`. */
interface LinkedAlarm {
  timeMs: number;
  trigger: bigint;
  subject?: string;
}

function useLinkedAlarm(): LinkedAlarm | undefined {
  const [, , time = "", trigger = "", subject] = useRoute();
  return /^\d{1,15}$/.test(time) && /^\d+$/.test(trigger) ? { timeMs: Number(time), trigger: BigInt(trigger), subject } : undefined;
}

function initialRange(latest: ObservationEntry[], alarm?: LinkedAlarm): Range {
  if (alarm && Math.abs(Date.now() - alarm.timeMs) > AROUND_ALARM_MS) return { from: alarm.timeMs - AROUND_ALARM_MS, to: alarm.timeMs + AROUND_ALARM_MS };
  const newest = Math.max(...latest.map((entry) => Number(entry.observation.timeMs)));
  return Date.now() - newest < DAY_MS ? DAY_MS : Infinity;
}

interface ReadingsProps {
  source: Hex;
  /** The source's fleet, whose triggers watch the source too. */
  fleet?: Hex;
  name: string;
  latest: ObservationEntry[];
  /** Whether the user is a customer, who may not read triggers. */
  isCustomer?: boolean;
}

export function Readings({ source, fleet, name, latest, isCustomer }: ReadingsProps) {
  const alarm = useLinkedAlarm();
  const watched = isCustomer ? [] : fleet ? [source, fleet] : [source];
  const { value: property } = useQuery(`watched property ${watched} ${alarm?.trigger}`, async () => (isCustomer ? null : watchedProperty(watched, alarm?.trigger)));
  const numbers = latest.map(({ observation }) => observation).filter(({ kind }) => kind === "number");
  const keyOf = ({ subject, property }: Observation) => `${subject} ${property}`;
  const [selected, select] = useState<string>();
  const [chosen, setRange] = useState<Range>();
  const [zoom, setZoom] = useState<Range>();
  const limited = numbers.filter((candidate) => candidate.property === property);
  const observation = numbers.find((candidate) => keyOf(candidate) === selected) ?? limited.find(({ subject }) => subject === alarm?.subject) ?? limited[0] ?? numbers[0];
  const range = zoom ?? chosen ?? initialRange(latest, alarm);
  const choose = (next: Range) => {
    setZoom(undefined);
    setRange(next);
  };
  const custom = typeof range === "object" ? range : undefined;
  const timeField = (label: string, end: "from" | "to") => (
    <label>
      {label} <input type="datetime-local" value={fieldValue(custom?.[end])} onChange={({ currentTarget: { value } }) => choose({ ...custom, [end]: value ? new Date(value).getTime() : undefined })} />
    </label>
  );
  if (latest.length === 0) return null;
  const ranges = (
    <div class="segments" role="group" aria-label="Time range">
      {PRESETS.map(([label, length]) => <button type="button" key={label} aria-pressed={range === length} onClick={() => choose(length)}>{label}</button>)}
      <button type="button" aria-pressed={!!custom} onClick={() => choose(timesOf(range))}>Custom</button>
    </div>
  );
  return (
    <Panel title="Readings" more={ranges}>
      {custom && <div class="tools range">{timeField("From", "from")}{timeField("To", "to")}{zoom && <button type="button" onClick={() => setZoom(undefined)}>Reset zoom</button>}</div>}
      {numbers.length > 1 && (
        <div class="choices" role="group" aria-label="Property">
          {numbers.map((candidate) => (
            <button type="button" key={keyOf(candidate)} aria-pressed={candidate === observation} onClick={() => select(keyOf(candidate))}>
              {propertyName(candidate.iri, candidate.property)}
              {candidate.subject !== source && <> of <Thing id={candidate.subject} linked={false} /></>}
            </button>
          ))}
        </div>
      )}
      {observation && <SeriesChart key={keyOf(observation)} source={source} observation={observation} range={range} watched={watched} alarm={alarm} onZoom={(from, to) => setZoom({ from, to })} />}
      <Downloads name={name} filter={() => ({ source, ...filterOf(range) })} />
    </Panel>
  );
}

interface SeriesChartProps {
  source: Hex;
  observation: Observation;
  range: Range;
  /** The things whose triggers set limits. */
  watched: Hex[];
  alarm?: LinkedAlarm;
  onZoom: (from: number, to: number) => void;
}

function effectOnChart({ status, mappingId }: Correction): string {
  if (status === "pending") return "The chart shows the originals until this node’s member accepts that.";
  return mappingId ? "The chart shows the new values." : "The chart leaves them out.";
}

function SeriesChart({ source, observation, range, watched, alarm, onZoom }: SeriesChartProps) {
  const { subject, property, iri, unit, timeMs } = observation;
  const key = `${source} ${subject} ${property} ${typeof range === "object" ? JSON.stringify(range) : range}`;
  const query = useQuery(`series ${key}`, () => loadSeries({ source, subject, property, ...filterOf(range) }, unit), REFRESH_MS);
  const loadLimits = async () => (watched.length > 0 ? limitsOf({ source, watched, subject, property, unit }, alarm?.trigger) : null);
  const triggers = useQuery(`limits ${watched} ${subject} ${property} ${unit} ${alarm?.trigger}`, loadLimits, REFRESH_MS);
  const limits = triggers.value?.limits;
  const shaded = useMemo(() => (query.value && limits ? excursions(query.value, limits) : []), [query.value, limits]);
  const name = propertyName(iri, property);
  const { from = 0, to = Infinity } = timesOf(range);
  const covering = useCovering(source, property, from, to);
  const corrected = <CorrectionNotes {...covering} consequence={effectOnChart} />;
  // A line across invalid readings would claim values that no one has measured.
  const invalid = covering.corrections.filter(({ status, mappingId }) => status === "applied" && !mappingId);
  const gaps = invalid.map(({ fromTimeMs, toTimeMs }): [number, number] => [Number(fromTimeMs), Number(toTimeMs)]);
  return (
    <QueryView query={query}>
      {(series) => {
        const { points, retained, readings, intervalMs } = series;
        const pruned = <><PrunedHistory retained={retained && (timesOf(range).from ?? 0) < Number(retained.fromTimeMs) ? retained : null} /><Gaps gaps={series.gaps} /></>;
        const [first, last] = [points[0], points.at(-1)];
        if (!first || !last) return <>{pruned}<Empty>No readings in this range. The latest one is from {dateTime(Number(timeMs))}.</Empty>{corrected}</>;
        const [min, max] = [Math.min(...points.map((point) => point.min)), Math.max(...points.map((point) => point.max))];
        const extremes = min === max ? formatReading(min, unit) : `${formatReading(min, unit)} to ${formatReading(max, unit)}`;
        const markMs = alarm && alarm.timeMs >= from && alarm.timeMs <= to ? alarm.timeMs : undefined;
        const seconds = Math.round(shaded.reduce((sum, [from, to]) => sum + to - from, 0) / 1000);
        return (
          <>
            {pruned}
            <Chart series={series} gaps={gaps} markMs={markMs} limits={limits} shaded={shaded} unit={unit} label={`${name} from ${dateTime(first.timeMs)} to ${dateTime(last.timeMs)}: ${extremes}`} onRange={onZoom} />
            <p class="note summary">
              {shaded.length > 0 && <strong>{plural(shaded.length, "excursion")}{!intervalMs && seconds >= 60 && `, about ${span(60 * Math.round(seconds / 60))} beyond the limit`}. </strong>}
              {markMs !== undefined && `The vertical line marks the alarm of ${dateTime(markMs)}. `}
              {plural(readings, "reading")}, {extremes}. {intervalMs && `Each point is the mean and the range of ${span(intervalMs / 1000)}. `}Times are in {timeZone}. <span class="wide">Drag over the chart to zoom in.</span>
            </p>
            {corrected}
            {triggers.value?.isTruncated && <p class="note">The limits are those of the newest {count(TRIGGERS_MAX)} triggers. Open an alarm to see the limit of an older one.</p>}
            {triggers.error && <p class="note">The limits could not be loaded: {triggers.error.message}</p>}
            <Table series={series} unit={unit} name={name} />
          </>
        );
      }}
    </QueryView>
  );
}

function Table({ series: { points, intervalMs }, unit, name }: { series: Series; unit: string; name: string }) {
  const [page, setPage] = useState(0);
  const rows = points.toReversed().slice(page * TABLE_ROWS, (page + 1) * TABLE_ROWS);
  return (
    <details>
      <summary>Show as table</summary>
      {intervalMs && <p class="note">Each row sums up {span(intervalMs / 1000)}. The CSV file has every reading.</p>}
      <table>
        <thead>
          <tr>
            <th>Time</th>
            {(intervalMs ? ["Lowest", "Mean", "Highest"] : [name]).map((label) => <th key={label} class="number">{label}</th>)}
          </tr>
        </thead>
        <tbody>
          {rows.map(({ timeMs, value, min, max }, index) => (
            <tr key={index}>
              <td>{dateTime(timeMs - (intervalMs ?? 0) / 2)}</td>
              {(intervalMs ? [min, Number(value.toPrecision(6)), max] : [value]).map((number, column) => <td key={column} class="number">{formatReading(number, unit)}</td>)}
            </tr>
          ))}
        </tbody>
      </table>
      <Pages label="Pages of readings" page={page} size={TABLE_ROWS} total={points.length} onPage={setPage} />
    </details>
  );
}
