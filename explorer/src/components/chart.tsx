/** A time series chart with drag-to-zoom. */
import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import { dateTime, toDisplayUnit, unitSymbol } from "../format";

/** A data point: the time in Unix milliseconds, the value and the block number. */
export type Point = [timeMs: number, value: number, block: number];

interface ChartProps {
  points: Point[];
  unit: string;
  /** The description of the chart for screen readers. */
  label: string;
  /** Called with the times of the first and last point that the user selected, in Unix milliseconds. */
  onRange: (first: number, last: number) => void;
}

const HEIGHT = 200;

const color = (name: string): string => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

export function Chart({ points, unit, label, onRange }: ChartProps) {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  const currentPoints = useRef(points);
  currentPoints.current = points;
  const zoom = useRef(onRange);
  zoom.current = onRange;
  const data = (): uPlot.AlignedData => [points.map(([time]) => time / 1000), points.map(([, value]) => toDisplayUnit(value, unit))];

  useEffect(() => {
    const host = container.current;
    if (!host) return;
    const draw = () => {
      plot.current?.destroy();
      plot.current = new uPlot(options(host.clientWidth, unit, select), data(), host);
    };
    const select = (chart: uPlot) => {
      const { left, width } = chart.select;
      if (width < 4) return;
      const [from, to] = [chart.posToVal(left, "x") * 1000, chart.posToVal(left + width, "x") * 1000];
      const times = currentPoints.current.map(([time]) => time).filter((time) => time >= from && time <= to);
      if (times.length > 1) zoom.current(Math.min(...times), Math.max(...times));
    };
    draw();
    const sizes = new ResizeObserver(() => plot.current?.setSize({ width: host.clientWidth, height: HEIGHT }));
    sizes.observe(host);
    const scheme = matchMedia("(prefers-color-scheme: dark)");
    scheme.addEventListener("change", draw);
    return () => {
      sizes.disconnect();
      scheme.removeEventListener("change", draw);
      plot.current?.destroy();
    };
  }, [unit]);

  useEffect(() => plot.current?.setData(data()), [points]);

  return <div class="chart" ref={container} role="img" aria-label={label} />;
}

const DIGITS = new Intl.NumberFormat(undefined, { maximumSignificantDigits: 7 });
const CLOCK = new Intl.DateTimeFormat(undefined, { hour: "2-digit", minute: "2-digit" });
const CLOCK_SECONDS = new Intl.DateTimeFormat(undefined, { timeStyle: "medium" });
const DAY = new Intl.DateTimeFormat(undefined, { dateStyle: "medium" });
const DAY_SECONDS = 86_400;

/** Returns the labels of ticks that are `step` seconds apart. The first tick of each day also has the date. */
function timeLabels(ticks: number[], step: number): string[] {
  let before = "";
  return ticks.map((seconds) => {
    const day = DAY.format(seconds * 1000);
    const isNew = day !== before;
    before = day;
    if (step >= DAY_SECONDS) return day;
    const clock = (step < 60 ? CLOCK_SECONDS : CLOCK).format(seconds * 1000);
    return isNew ? `${clock}\n${day}` : clock;
  });
}

function options(width: number, unit: string, select: (chart: uPlot) => void): uPlot.Options {
  const [ink, line, accent] = [color("--muted"), color("--line"), color("--accent")];
  const font = "12px system-ui, sans-serif";
  const axis: uPlot.Axis = { stroke: ink, font, grid: { stroke: line, width: 1 }, ticks: { show: false } };
  const symbol = unitSymbol(unit);
  const format = (value: number | null) => (value === null ? "–" : `${DIGITS.format(value)} ${symbol}`);
  return {
    width,
    height: HEIGHT,
    legend: { markers: { show: false } },
    cursor: { y: false, points: { size: 7 } },
    hooks: { setSelect: [select] },
    axes: [{ ...axis, space: 100, grid: { show: false }, values: (_, ticks, __, ___, step) => timeLabels(ticks, step) }, { ...axis, size: 64, values: (_, ticks) => ticks.map(format) }],
    series: [
      { label: "Time", value: (_, seconds) => (seconds ? dateTime(seconds * 1000) : "–") },
      { label: "Value", value: (_, value) => format(value), stroke: accent, width: 1.75, fill: `color-mix(in srgb, ${accent} 9%, transparent)`, points: { show: false } },
    ],
  };
}
