/** A time series chart with limit lines, shaded excursions and drag-to-zoom. */
import { useEffect, useRef } from "preact/hooks";
import uPlot from "uplot";
import { Clock, useClock } from "../clock";
import { formatNumber, toDisplayUnit, unitSymbol } from "../format";
import { limitLabels } from "../limit-labels";
import type { Limit, Series } from "../series";

type LimitLine = Omit<Limit, "comparison"> & { label?: string };

interface ChartProps {
  series: Pick<Series, "points" | "gapMs">;
  limits?: LimitLine[];
  /** The periods in which readings are known to be missing, in Unix milliseconds. */
  gaps?: [number, number][];
  /** The range of the time axis in Unix milliseconds. The default is that of the readings. */
  range?: [number, number];
  /** The periods in which a limit is exceeded, in Unix milliseconds. */
  shaded: [number, number][];
  /** The time of an alarm to point out, in Unix milliseconds. */
  markMs?: number;
  unit: string;
  /** The description of the chart for screen readers. */
  label: string;
  /** Called with the range that the user selected, in Unix milliseconds. */
  onRange?: (from: number, to: number) => void;
}

const HEIGHT = 260;
const AXIS_FONT = "12px system-ui, sans-serif";
/** The time that is displayed on either side of a single reading, in seconds. */
const SINGLE_SECONDS = 300;

const color = (name: string): string => getComputedStyle(document.documentElement).getPropertyValue(name).trim();

/** Returns the times, values, maxima and minima. A null breaks the line where readings are missing. */
function columns({ series: { points, gapMs }, gaps, unit }: ChartProps): uPlot.AlignedData {
  const rows = points.flatMap(({ timeMs, value, max, min }, index) => {
    const row = [timeMs / 1000, ...[value, max, min].map((number) => toDisplayUnit(number, unit))];
    const before = points[index - 1]?.timeMs ?? timeMs;
    return timeMs - before > gapMs || gaps?.some(([from, to]) => from < timeMs && to > before) ? [[(before + timeMs) / 2000, null, null, null], row] : [row];
  });
  return [0, 1, 2, 3].map((column) => rows.map((row) => row[column])) as uPlot.AlignedData;
}

export function Chart(props: ChartProps) {
  const container = useRef<HTMLDivElement>(null);
  const plot = useRef<uPlot>(undefined);
  const current = useRef(props);
  current.current = props;
  const clock = useClock();

  useEffect(() => {
    const host = container.current;
    if (!host) return;
    const draw = () => {
      plot.current?.destroy();
      plot.current = new uPlot(options(host.clientWidth, clock, () => current.current), columns(current.current), host);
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
      plot.current = undefined;
    };
  }, [unitSymbol(props.unit), clock]);

  useEffect(() => plot.current?.setData(columns(props)), [props.series, props.limits, props.gaps?.join()]);

  const limits = visibleLimits(props).map(({ value }) => formatNumber(value, props.unit));
  return <div class="chart" ref={container} role="img" aria-label={`${props.label}${limits.length > 0 ? `. Limit: ${[...new Set(limits)].join(", ")}` : ""}`} />;
}

function visibleLimits({ limits = [], series: { points } }: ChartProps): LimitLine[] {
  return limits.filter(({ fromMs, toMs }) => fromMs <= (points.at(-1)?.timeMs ?? 0) && toMs > (points[0]?.timeMs ?? 0));
}

const DIGITS = new Intl.NumberFormat(undefined, { maximumSignificantDigits: 7, maximumFractionDigits: 3, roundingPriority: "morePrecision" });
const DAY_SECONDS = 86_400;

/** Returns the labels of ticks that are `step` seconds apart. The first tick of each day also has the date. */
function timeLabels(ticks: number[], step: number, clock: Clock): string[] {
  let before = "";
  return ticks.map((seconds) => {
    const day = clock.show(seconds, "day");
    const isNew = day !== before;
    before = day;
    if (step >= DAY_SECONDS) return day;
    const hour = clock.show(seconds, step < 60 ? "hourWithSeconds" : "hour");
    return isNew ? `${hour}\n${day}` : hour;
  });
}

/** Shades the gaps and excursions, and draws each limit as a dashed line over its period. */
function drawLimits(chart: uPlot, props: ChartProps): void {
  const { ctx, bbox: { left, top, width, height } } = chart;
  const x = (ms: number) => Math.min(left + width, Math.max(left, chart.valToPos(ms / 1000, "x", true)));
  const y = (value: number) => chart.valToPos(toDisplayUnit(value, props.unit), "y", true);
  const bad = color("--bad");
  const pixel = uPlot.pxRatio;
  ctx.save();
  [ctx.fillStyle, ctx.globalAlpha] = [color("--wait"), 0.2];
  for (const [from, to] of props.gaps ?? []) ctx.fillRect(x(from), top, Math.max(pixel, x(to) - x(from)), height);
  [ctx.fillStyle, ctx.strokeStyle, ctx.globalAlpha] = [bad, bad, 0.13];
  for (const [from, to] of props.shaded) ctx.fillRect(x(from) - pixel, top, x(to) - x(from) + 2 * pixel, height);
  [ctx.globalAlpha, ctx.lineWidth, ctx.font, ctx.textAlign, ctx.textBaseline] = [1, 1.25 * pixel, `${12 * pixel}px system-ui, sans-serif`, "left", "bottom"];
  if (props.markMs !== undefined) {
    const at = x(props.markMs);
    const isLeft = at < left + width / 2;
    ctx.fillRect(at - pixel, top, 2 * pixel, height);
    ctx.fillText("Alarm", isLeft ? at + 6 * pixel : at - 6 * pixel - ctx.measureText("Alarm").width, top + height - 4 * pixel);
  }
  ctx.setLineDash([6 * pixel, 4 * pixel]);
  const limits = visibleLimits(props);
  for (const { value, fromMs, toMs } of limits) {
    ctx.beginPath();
    ctx.moveTo(x(fromMs), y(value));
    ctx.lineTo(x(toMs), y(value));
    ctx.stroke();
  }
  for (const { value, text } of limitLabels(limits, (limit) => y(limit) / pixel, (limit) => formatNumber(limit, props.unit))) {
    ctx.fillText(text, left + 6 * pixel, y(value) - 4 * pixel, width - 6 * pixel);
  }
  ctx.restore();
}

/** Returns the width that the longest label of the value axis needs. */
function axisWidth({ ctx }: uPlot, labels: string[] | null): number {
  ctx.save();
  ctx.font = AXIS_FONT;
  const widths = (labels ?? []).map((label) => ctx.measureText(label).width);
  ctx.restore();
  return Math.ceil(Math.max(48, ...widths)) + 12;
}

function options(width: number, clock: Clock, props: () => ChartProps): uPlot.Options {
  const [ink, line, accent] = [color("--muted"), color("--line"), color("--accent")];
  const axis: uPlot.Axis = { stroke: ink, font: AXIS_FONT, grid: { stroke: line, width: 1 }, ticks: { show: false } };
  const symbol = unitSymbol(props().unit);
  const format = (value: number | null) => (value === null ? "–" : `${DIGITS.format(value)} ${symbol}`);
  const select = (chart: uPlot) => {
    const { left, width: selected } = chart.select;
    if (selected >= 4) props().onRange?.(chart.posToVal(left, "x") * 1000, chart.posToVal(left + selected, "x") * 1000);
  };
  // uPlot's own extremes would stretch a single reading over a thousand days.
  const timeRange = (): [number, number] => {
    const { range, markMs, series: { points } } = props();
    const times = range ?? [points[0]?.timeMs, points.at(-1)?.timeMs, markMs].filter((ms) => ms !== undefined);
    const min = Math.min(...times) / 1000;
    const max = Math.max(...times) / 1000;
    return max > min ? [min, max] : [min - SINGLE_SECONDS, max + SINGLE_SECONDS];
  };
  const valueRange = (_: uPlot, min: number, max: number) => {
    const limits = visibleLimits(props()).map(({ value }) => toDisplayUnit(value, props().unit));
    return uPlot.rangeNum(Math.min(min, ...limits), Math.max(max, ...limits), 0.15, true);
  };
  // A reading between two gaps has no line, so it needs a point.
  const isolated = ({ data: [, values = []] }: uPlot) => Array.from(values).flatMap((value, index) => (value != null && values[index - 1] == null && values[index + 1] == null ? [index] : []));
  const extreme: uPlot.Series = { class: "extreme", stroke: `color-mix(in srgb, ${accent} 45%, transparent)`, points: { show: false } };
  return {
    width,
    height: HEIGHT,
    ...(clock !== Clock.of() && { tzDate: (seconds) => uPlot.tzDate(new Date(seconds * 1000), clock.zone) }),
    legend: { markers: { show: false } },
    cursor: { y: false, points: { size: 7 }, drag: { x: !!props().onRange, setScale: false } },
    hooks: { setSelect: [select], drawAxes: [(chart) => drawLimits(chart, props())] },
    scales: { x: { range: timeRange }, y: { range: valueRange } },
    axes: [{ ...axis, space: 100, grid: { show: false }, values: (_, ticks, __, ___, step) => timeLabels(ticks, step, clock) }, { ...axis, size: axisWidth, values: (_, ticks) => ticks.map(format) }],
    bands: [{ series: [2, 3], fill: `color-mix(in srgb, ${accent} 22%, transparent)` }],
    series: [
      { label: "Time", value: (_, seconds) => (seconds ? clock.show(seconds, "second") : "–") },
      { label: "Value", value: (_, value) => format(value), stroke: accent, width: 1.75, points: { show: false, filter: isolated, size: 6, fill: accent } },
      extreme,
      { ...extreme },
    ],
  };
}
