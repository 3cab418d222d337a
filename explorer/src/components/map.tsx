/** A world map that needs no tile server. It draws bundled coastlines and borders, and zooms to fit its markers. */
import { useId, useMemo } from "preact/hooks";
import { feature } from "topojson-client";
import type { GeometryCollection, Topology } from "topojson-specification";
import { count } from "../format";
import { cached, useQuery } from "../live";
import { go } from "../router";

export interface MapMarker {
  latitude: number;
  longitude: number;
  title: string;
  /** The link that a click on the marker opens. */
  href: string;
}

type Point = [longitude: number, latitude: number];

/** A polyline with its bounding box (west, south, east, north). */
interface Line {
  points: Point[];
  box: [number, number, number, number];
}

interface World {
  land: Line[];
  borders: Line[];
}

const WIDTH = 720;
const HEIGHT = 320;
/** The length of one degree of latitude in meters. */
const DEGREE_METERS = 111_320;
/** The smallest span at which coastlines are drawn. They are only accurate to about 500 meters. */
const COAST_DEGREES_MIN = 0.4;
const SPAN_DEGREES_MIN = 0.002;
/** The span around a single marker, which is wide enough to include the neighboring countries. */
const SINGLE_MARKER_SPAN_DEGREES = 16;

function withBounds(points: Point[]): Line {
  const box: Line["box"] = [180, 90, -180, -90];
  for (const [x, y] of points) {
    box[0] = Math.min(box[0], x);
    box[1] = Math.min(box[1], y);
    box[2] = Math.max(box[2], x);
    box[3] = Math.max(box[3], y);
  }
  return { points, box };
}

/** Loads the map data on first use. */
const world = (): Promise<World> =>
  cached("world", async () => {
    const topology = (await (await fetch("world.json")).json()) as Topology<{ land: GeometryCollection }>;
    const { scale, translate } = topology.transform as { scale: Point; translate: Point };
    // TopoJSON arcs are delta-encoded in units of the scale.
    const borders = topology.arcs.map((arc) => {
      let [x, y] = [0, 0];
      return withBounds(arc.map(([right = 0, up = 0]): Point => [(x += right) * scale[0] + translate[0], (y += up) * scale[1] + translate[1]]));
    });
    const { features } = feature(topology, topology.objects.land);
    const rings = features.flatMap(({ geometry }) => (geometry.type === "MultiPolygon" ? geometry.coordinates.flat() : geometry.type === "Polygon" ? geometry.coordinates : []));
    return { land: rings.map((ring) => withBounds(ring as Point[])), borders };
  });

/** Draws the markers on a map. If `joined` is set, a line connects them in order. */
export function WorldMap({ markers, joined, label }: { markers: MapMarker[]; joined?: boolean; label: string }) {
  const clip = useId();
  const { value } = useQuery("world", world);
  const view = fit(markers);
  const { x, y, span } = view;
  const showsCoasts = span >= COAST_DEGREES_MIN;
  const [land, borders] = useMemo(() => (value && showsCoasts ? [paths(value.land, view), paths(value.borders, view)] : ["", ""]), [value, view.key]);
  const scale = scaleBar(view);
  return (
    <figure class="map">
      <svg viewBox={`0 0 ${WIDTH} ${HEIGHT}`} role="img" aria-label={label}>
        <clipPath id={clip}><rect width={WIDTH} height={HEIGHT} /></clipPath>
        <g clip-path={`url(#${clip})`}>
          {showsCoasts ? <><path class="land" d={land} /><path class="border" d={borders} /></> : <Grid />}
          {joined && <path class="route" d={path(markers.map(({ longitude, latitude }) => [longitude, latitude]), view)} />}
          {markers.map((marker, index) => (
            <circle key={`${index} ${marker.title}`} class={index === markers.length - 1 ? "marker last" : "marker"} cx={x(marker.longitude)} cy={y(marker.latitude)} r={index === markers.length - 1 ? 7 : 3} onClick={() => go(marker.href)}>
              <title>{marker.title}</title>
            </circle>
          ))}
        </g>
        <path class="scale" d={`M16 ${HEIGHT - 22}v6h${scale.width}v-6`} />
        <text x="16" y={HEIGHT - 28}>{scale.text}</text>
      </svg>
    </figure>
  );
}

function Grid() {
  const step = WIDTH / 12;
  const across = Array.from({ length: 13 }, (_, index) => `M${index * step} 0V${HEIGHT}`).join("");
  const down = Array.from({ length: 7 }, (_, index) => `M0 ${index * step}H${WIDTH}`).join("");
  return <path class="grid" d={`M0 0H${WIDTH}V${HEIGHT}H0z${across}${down}`} />;
}

interface Viewport {
  x: (longitude: number) => number;
  y: (latitude: number) => number;
  /** The width in degrees of longitude. */
  span: number;
  latitude: number;
  /** The bounding box (west, south, east, north). */
  box: Line["box"];
  key: string;
}

/** Returns an equirectangular viewport that contains all markers and is undistorted at its center. */
function fit(markers: MapMarker[]): Viewport {
  const latitudes = markers.map(({ latitude }) => latitude);
  const longitudes = markers.map(({ longitude }) => longitude);
  const center = (values: number[]) => (Math.min(...values) + Math.max(...values)) / 2;
  const size = (values: number[]) => Math.max(...values) - Math.min(...values);
  const [latitude, middle] = [center(latitudes), center(longitudes)];
  const squeeze = Math.max(0.1, Math.cos((latitude * Math.PI) / 180));
  const wanted = 1.5 * Math.max(size(longitudes), (size(latitudes) * WIDTH) / HEIGHT / squeeze);
  const span = wanted > 0 ? Math.min(360, Math.max(wanted, SPAN_DEGREES_MIN)) : SINGLE_MARKER_SPAN_DEGREES;
  const pixels = WIDTH / span;
  const half = (span * squeeze * HEIGHT) / WIDTH / 2;
  return {
    x: (longitude) => WIDTH / 2 + (longitude - middle) * pixels,
    y: (index) => HEIGHT / 2 - ((index - latitude) * pixels) / squeeze,
    span,
    latitude,
    box: [middle - span / 2, latitude - half, middle + span / 2, latitude + half],
    key: `${latitude} ${middle} ${span}`,
  };
}

const paths = (lines: Line[], view: Viewport): string => lines.filter(({ box }) => overlap(box, view.box)).map(({ points }) => path(points, view)).join("");

const overlap = (first: Line["box"], second: Line["box"]): boolean => first[0] <= second[2] && first[2] >= second[0] && first[1] <= second[3] && first[3] >= second[1];

/** Returns the SVG path of a line, skipping points that are too close to the previous one to be visible. */
function path(points: Point[], { x, y }: Viewport): string {
  let text = "";
  let [left, top] = [Number.NaN, Number.NaN];
  for (const [longitude, latitude] of points) {
    const [right, down] = [x(longitude), y(latitude)];
    if (Math.abs(right - left) < 0.6 && Math.abs(down - top) < 0.6) continue;
    text += `${text ? "L" : "M"}${right.toFixed(1)} ${down.toFixed(1)}`;
    [left, top] = [right, down];
  }
  return text;
}

/** Returns a scale bar of a round length that is about one sixth of the map's width. */
function scaleBar({ span, latitude }: Viewport): { width: number; text: string } {
  const meters = span * DEGREE_METERS * Math.max(0.1, Math.cos((latitude * Math.PI) / 180));
  const power = 10 ** Math.floor(Math.log10(meters / 6));
  const length = power * ([5, 2, 1].find((factor) => factor * power <= meters / 6) ?? 1);
  return { width: (length / meters) * WIDTH, text: length >= 1000 ? `${count(length / 1000)} km` : `${count(length)} m` };
}
