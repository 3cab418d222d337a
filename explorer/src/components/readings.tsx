/** Charts of a source's numeric readings, with a selector for the property. */
import { useState } from "preact/hooks";
import { count, dateTime, isDate, observed, plural, propertyName } from "../format";
import { useQuery } from "../live";
import { call } from "../rpc";
import type { Hex, ObservationEntry, RetainedHistory } from "../types";
import { Chart, type Point } from "./chart";
import { Empty, Panel, QueryView } from "./layout";
import { PrunedHistory } from "./observations";

interface Series {
  retained: RetainedHistory | null;
  isComplete: boolean;
  points: [timeMs: number, value: number, block: number][];
}

/** The maximum number of points per chart. More would not be distinguishable on a wide screen. */
const POINTS_MAX = 400;

export function Readings({ source, latest }: { source: Hex; latest: ObservationEntry[] }) {
  const numbers = latest.filter(({ observation }) => observation.kind === "number");
  const [selected, select] = useState(0);
  const [range, setRange] = useState<[number, number]>();
  const entry = numbers[selected];
  if (!entry) return null;
  const { observation } = entry;
  return (
    <Panel
      title="Readings"
      more={range && <button type="button" onClick={() => setRange(undefined)}>Reset zoom</button>}
    >
      {numbers.length > 1 && (
        <div class="choices" role="group" aria-label="Property">
          {numbers.map(({ observation: { iri, property, subject } }, index) => (
            <button type="button" key={`${subject} ${property}`} aria-pressed={index === selected} onClick={() => select(index)}>
              {propertyName(iri, property)}
            </button>
          ))}
        </div>
      )}
      <SeriesChart key={`${observation.subject} ${observation.property}`} source={source} entry={entry} range={range} setRange={setRange} />
    </Panel>
  );
}

function SeriesChart({ source, entry, range, setRange }: { source: Hex; entry: ObservationEntry; range?: [number, number]; setRange: (range: [number, number]) => void }) {
  const { subject, property, iri, unit } = entry.observation;
  const bounds = range && { fromTimeMs: `0x${range[0].toString(16)}`, toTimeMs: `0x${(range[1] + 1).toString(16)}` };
  const filter = { source, subject, property, fromBlock: "earliest", points: `0x${POINTS_MAX.toString(16)}`, ...bounds };
  const query = useQuery(`series ${JSON.stringify(filter)}`, () => call<Series>("pervade_getSeries", [filter]), !range);
  const name = propertyName(iri, property);
  return (
    <QueryView query={query}>
      {({ points, isComplete, retained }) => {
        const pruned = retained && (range?.[0] ?? 0) < Number(retained.fromTimeMs) ? retained : null;
        const sorted = points.filter(([time]) => isDate(time));
        const [first, last] = [sorted[0], sorted.at(-1)];
        if (!first || !last || sorted.length < 2) return pruned ? <PrunedHistory retained={pruned} /> : <Empty>Only one reading so far: {observed(entry.observation)}.</Empty>;
        const values = sorted.map(([, value]) => value);
        const text = `${name}: ${plural(sorted.length, "reading")} from ${dateTime(first[0])} to ${dateTime(last[0])}, between ${count(Math.min(...values))} and ${count(Math.max(...values))} ${unit}`;
        return (
          <>
            <PrunedHistory retained={pruned} />
            <Chart points={sorted} unit={unit} label={text} onRange={(from, to) => setRange([from, to])} />
            <p class="note">
              {isComplete ? `All ${plural(sorted.length, pruned ? "retained reading" : "reading")}.` : `${plural(sorted.length, "reading")}, evenly sampled.`} Drag over the chart to zoom in.
            </p>
            <Table points={sorted} unit={unit} name={name} />
          </>
        );
      }}
    </QueryView>
  );
}

/** The number of readings in the table, which is an accessible and copyable alternative to the chart. */
const TABLE_ROWS = 50;

function Table({ points, unit, name }: { points: Point[]; unit: string; name: string }) {
  return (
    <details>
      <summary>Show as table</summary>
      <table>
        <thead>
          <tr>
            <th>Time</th>
            <th class="number">{name} ({unit || "no unit"})</th>
          </tr>
        </thead>
        <tbody>
          {points.slice(-TABLE_ROWS).reverse().map(([time, value, block]) => (
            <tr key={`${time} ${block}`}>
              <td>{dateTime(time)}</td>
              <td class="number">{value}</td>
            </tr>
          ))}
        </tbody>
      </table>
    </details>
  );
}
