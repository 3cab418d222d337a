/** Places the labels of a chart's limits, so that no label lies on another label or line. */

/** The room that a label needs above its line, in CSS pixels. */
const LABEL_HEIGHT = 18;

/** Returns each label with the limit above which it stands. Close limits share one. `y` is a value's distance from the top. */
export function limitLabels(limits: { value: number; label?: string }[], y: (value: number) => number, format: (value: number) => string): { value: number; text: string }[] {
  const labels = new Map(limits.map(({ value, label = "Limit" }) => [value, label]));
  const groups: [lowest: number, ...higher: number[]][] = [];
  let below = Infinity;
  for (const value of [...labels.keys()].sort((one, other) => one - other)) {
    if (below - y(value) < LABEL_HEIGHT) groups.at(-1)?.push(value);
    else groups.push([value]);
    below = y(value);
  }
  return groups.map((values) => ({ value: Math.max(...values), text: `${values.length > 1 ? "Limits" : labels.get(values[0])} ${values.map(format).join(", ")}` }));
}
