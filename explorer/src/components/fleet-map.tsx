/** A map of things. The node groups those that are close together, so the number of markers is bounded. */
import { useRef } from "preact/hooks";
import { type Bounds, type Cluster, type Selection, useCatalog } from "../catalog";
import { count, plural } from "../format";
import { go, link } from "../router";
import { BaseMap, type Viewport } from "./map";

/** The width and height in pixels of a cell whose things share a marker. */
const CELL_PIXELS = 52;
/** The most markers of which all have their names. Among more, only those in alarm do. */
const NAMED_MAX = 8;
const COMPACT = new Intl.NumberFormat(undefined, { notation: "compact", maximumSignificantDigits: 2 });

/** `onArea` receives the area of a marker whose things cannot be separated by zooming in. */
export function FleetMap({ selection, onArea }: { selection: Selection; onArea: (area: Bounds) => void }) {
  const { value, isStale } = useCatalog("pervade_getMap", { ...selection, columns: 1, rows: 1 });
  // Fit the map once per selection, so that it does not shift whenever a thing moves.
  const fitted = useRef<{ key: string; extent: Bounds }>(undefined);
  const key = JSON.stringify(selection);
  if (value?.extent && !isStale && (fitted.current?.key !== key || !isMostlyInside(value.extent, fitted.current.extent))) fitted.current = { key, extent: value.extent };
  if (!fitted.current) return <div class="map" />;
  const located = value?.clusters.reduce((sum, { counts }) => sum + counts.things, 0) ?? 0;
  return (
    <BaseMap extent={fitted.current.extent} label={`Map of ${plural(located, "thing")}. The table below lists them.`}>
      {(view) => <Markers selection={selection} view={view} onArea={onArea} />}
    </BaseMap>
  );
}

/** Returns whether an area is inside another one, or within the margin that a map leaves around it. */
function isMostlyInside(area: Bounds, { west, south, east, north }: Bounds): boolean {
  const [across, up] = [(east - west) / 10, (north - south) / 10];
  return area.west >= west - across && area.east <= east + across && area.south >= south - up && area.north <= north + up;
}

function Markers({ selection, view, onArea }: { selection: Selection; view: Viewport; onArea: (area: Bounds) => void }) {
  const grid = { view: view.bounds, columns: Math.ceil(view.width / CELL_PIXELS), rows: Math.ceil(view.height / CELL_PIXELS) };
  const { value } = useCatalog("pervade_getMap", { ...selection, ...grid });
  // Alarms are drawn last, so that nothing covers them.
  const clusters = (value?.clusters ?? []).toSorted((one, other) => Math.sign(one.counts.alarmed) - Math.sign(other.counts.alarmed));
  const open = ({ only, bounds }: Cluster) => (only ? go(link("thing", only.thing)) : view.focus(bounds) || onArea(bounds));
  return <>{clusters.map((cluster) => <Marker key={JSON.stringify(cluster.bounds)} cluster={cluster} isNamed={clusters.length <= NAMED_MAX} at={view.pixel(cluster.center)} onClick={() => open(cluster)} />)}</>;
}

function Marker({ cluster: { counts, only }, isNamed, at: [x, y], onClick }: { cluster: Cluster; isNamed: boolean; at: [number, number]; onClick: () => void }) {
  const name = only ? only.title || only.id : plural(counts.things, "thing");
  const facts = [counts.alarmed > 0 && `${count(counts.alarmed)} in alarm`, counts.offline > 0 && `${count(counts.offline)} offline`, counts.stale > 0 && `${count(counts.stale)} stale`];
  const tone = counts.alarmed === counts.things ? "bad" : counts.online === 0 ? "plain" : "good";
  const radius = only ? 7 : 10 + 2.2 * Math.log10(counts.things);
  return (
    <g class={`cluster ${tone}`} transform={`translate(${x} ${y})`} onClick={onClick}>
      <title>{[name, ...facts].filter(Boolean).join(", ")}</title>
      <circle r={radius} />
      {!only && <text class="count" dy="0.35em">{COMPACT.format(counts.things)}</text>}
      {!only && tone !== "bad" && counts.alarmed > 0 && <circle class="warning" cx={0.8 * radius} cy={-0.8 * radius} r="5" />}
      {only && (isNamed || counts.alarmed > 0) && <text class="name" y="-12">{name.slice(0, 24)}</text>}
    </g>
  );
}
