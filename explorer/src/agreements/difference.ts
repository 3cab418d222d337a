/** Finds what a user has edited in the parameters of terms. */

const isNested = (value: unknown): value is Record<string, unknown> => typeof value === "object" && value !== null;
const isTariff = (value: unknown) => Array.isArray(value) && value.length > 1 && /^([A-Z][a-z]{2} )?\d\d:/.test(String(value[0]?.from));

/**
 * Returns the patch that an amendment file merges into `before` to get `after`, or `undefined` if they are equal. A removed
 * value becomes `null`, which restores its default. A list that keeps its length is patched by position, except for a
 * time-of-use tariff, which the node takes only as a whole.
 */
export function difference(before: unknown, after: unknown): unknown {
  const isResized = Array.isArray(after) && (!Array.isArray(before) || before.length !== after.length);
  if (isResized) return whole(before, after);
  if (!isNested(before) || !isNested(after)) return String(before ?? "") === String(after ?? "") ? undefined : (after ?? null);
  const members = Object.keys({ ...before, ...after }).map((name) => [name, difference(before[name], after[name])]).filter(([, patch]) => patch !== undefined);
  if (members.length === 0) return undefined;
  return isTariff(before) ? whole(before, after) : Object.fromEntries(members);
}

/** Returns a patch that leaves nothing of `before`. The node merges each element of a list into the one that was at its position. */
function whole(before: unknown, after: unknown): unknown {
  if (!isNested(before) || !isNested(after)) return after ?? null;
  if (Array.isArray(after)) return after.map((element, index) => whole(before[index], element));
  return Object.fromEntries(Object.keys({ ...before, ...after }).map((name) => [name, whole(before[name], after[name])]));
}
