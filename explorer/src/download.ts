/** Builds CSV files and proof bundles, and saves them through the browser. */
import type { Bundle } from "./bystanders";
import { type CatalogThing, hex } from "./catalog";
import { type Cell, csvRow } from "./csv";
import { count, decimal, isDate, observedAt, position, propertyName, signed } from "./format";
import { call } from "./rpc";
import type { Hex, ObservationEntry, ObservationPage } from "./types";

/** The maximum number of readings in a CSV file, which the browser builds in memory. */
const READINGS_MAX = 100_000;
/** The maximum size of a proof bundle in bytes. */
const PROOF_BYTES_MAX = 256 << 20;
/** The version of the bundles that prove the completeness of public readings. */
const COUNTED_VERSION = 4;
/** The time for which the browser may read a file that it is saving. */
const SAVE_MS = 60_000;

/** The readings of one source or subject in a range of event times. */
export interface ReadingFilter {
  source?: Hex;
  subject?: Hex;
  fromTimeMs?: Hex;
  toTimeMs?: Hex;
}

/** Returns the filter for a range. One that ends before it starts is empty. */
export const timeFilter = (from?: number, to?: number): ReadingFilter => ({
  ...(from !== undefined && { fromTimeMs: hex(Math.max(0, Math.floor(from))) }),
  ...(to !== undefined && { toTimeMs: hex(Math.max(0, Math.ceil(Math.max(to, from ?? 0)))) }),
});

/** Saves a file, and returns its name. */
export function save(name: string, extension: string, parts: string[], type: string): string {
  const anchor = document.createElement("a");
  anchor.href = URL.createObjectURL(new Blob(parts, { type }));
  anchor.download = `${name.toLowerCase().replace(/[^\p{L}\p{N}]+/gu, "-").replace(/^-|-$/g, "") || "pervade"}.${extension}`;
  anchor.click();
  setTimeout(() => URL.revokeObjectURL(anchor.href), SAVE_MS);
  return anchor.download;
}

export const saveCsv = (name: string, rows: Cell[][]): void => void save(name, "csv", rows.map(csvRow), "text/csv");
const iso = (ms: number): string => (isDate(ms) ? new Date(ms).toISOString() : String(ms));
const plain = (kind: string, value: unknown): Cell => (kind === "position" ? Object.values(position(value)).join(" ") : (value as Cell));

function readingRow(entry: ObservationEntry): Cell[] {
  const { kind, value, number, exponent, unit, iri, property, subject, timeSource } = entry.observation;
  const exact = kind === "number" ? decimal(signed(number), exponent) : plain(kind, value);
  return [iso(observedAt(entry)), iri ?? property, exact, unit, entry.source, subject, entry.trustLevel, entry.possibleDuplicate, Number(entry.blockNumber), entry.transactionHash, timeSource, entry.replayed ?? false];
}

/** Saves readings in time order, with exact values in the units of their models. Returns a warning if some are missing. */
export async function saveReadings(name: string, filter: ReadingFilter): Promise<string | void> {
  const rows: Cell[][] = [["time", "property", "value", "unit", "source", "subject", "trust_level", "possible_duplicate", "block", "transaction", "time_source", "replayed"]];
  let page: ObservationPage | undefined;
  let isIncomplete = false;
  do {
    page = await call<ObservationPage>("pervade_getObservations", [{ ...filter, fromBlock: "earliest", toBlock: page?.toBlock, orderBy: "time", cursor: page?.next }]);
    rows.push(...page.observations.map(readingRow));
    isIncomplete ||= Boolean(page.gaps?.length) || Number(filter.fromTimeMs ?? 0) < Number(page.retained?.fromTimeMs ?? 0);
    if (rows.length > READINGS_MAX + 1) throw new Error(`The range has more than ${count(READINGS_MAX)} readings. Choose a shorter one, or use pervade readings export.`);
  } while (page.next);
  saveCsv(name, rows);
  if (isIncomplete) return "The file may lack readings that are pruned, erased, rejected or not available to this node. Use pervade readings export to see which.";
}

/** Saves a proof bundle, and returns how to check it. It asks first if `revealsOthers` holds for a page. */
export async function saveProof(name: string, filter: ReadingFilter, revealsOthers: (bundle: Bundle) => boolean): Promise<string> {
  // A customer may not ask for the latest block, but any page of readings names it.
  const { toBlock } = await call<ObservationPage>("pervade_getObservations", [{ ...filter, fromBlock: "earliest", order: "newestFirst", limit: "0x1" }]);
  let proof = await collectBundles({ ...filter, toBlock }, revealsOthers);
  // A development node signs no blocks, so its proof must lead to a block that the verifier trusts.
  const needsCheckpoint = !proof.isSigned;
  if (needsCheckpoint) proof = await collectBundles({ ...filter, toBlock, checkpoint: toBlock }, revealsOthers);
  if (proof.hasBystanders && !confirm("The proof also shows the readings of other things in the same transactions, which may belong to other members. Save it?")) throw new Error("The proof was not saved.");

  const file = save(name, "proof.jsonl", proof.lines, "application/jsonl");
  if (!needsCheckpoint) return `Anyone can check the file offline with: pervade verify ${file} --from-genesis genesis.json`;
  return `A development node signs no blocks, so check the file against its block ${Number(toBlock)}: pervade verify ${file} --checkpoint "$(pervade checkpoint ${Number(toBlock)})"`;
}

async function collectBundles(request: ReadingFilter & { toBlock: Hex; checkpoint?: Hex }, revealsOthers: (bundle: Bundle) => boolean) {
  const lines: string[] = [];
  let hasBystanders = false;
  let page: { bundle: Bundle; next: Hex | null; nextBatch?: Hex } | undefined;
  let bytes = 0;
  let isSigned = true;
  do {
    const complete: boolean = page ? page.bundle.version === COUNTED_VERSION : !request.subject;
    page = await call<NonNullable<typeof page>>("pervade_getProofBundle", [{ ...request, complete, fromBlock: page?.next, fromBatch: page?.nextBatch }]);
    const line = `${JSON.stringify(page.bundle)}\n`;
    lines.push(line);
    hasBystanders ||= revealsOthers(page.bundle);
    const { blocks, counts, private: batches } = page.bundle;
    isSigned &&= [...blocks, counts, batches].every((part) => !part || !!part.block.certificate);
    bytes += line.length;
    if (bytes > PROOF_BYTES_MAX) throw new Error("The proof is too large for a browser. Choose a shorter range, or use pervade readings prove.");
  } while (page.next || page.nextBatch);
  return { lines, hasBystanders, isSigned };
}

/** Saves things with their latest values. */
export function saveThings(name: string, things: CatalogThing[]): void {
  const columns = [...new Map(things.flatMap(({ values }) => values.map((value) => [value.property + value.unit, value] as const))).values()];
  const header = ["id", "title", "status", "open_alarms", "last_reading", ...columns.map(({ iri, property, unit }) => `${propertyName(iri, property)}${unit && ` (${unit})`}`)];
  const rows = things.map(({ id, title, status, openAlarms, lastTimeMs, values }) => {
    const cells = columns.map(({ property, unit }) => values.find((value) => value.property === property && value.unit === unit));
    return [id, title, status, openAlarms, lastTimeMs && iso(Number(lastTimeMs)), ...cells.map((cell) => cell && plain(cell.kind, cell.value))];
  });
  saveCsv(name, [header, ...rows]);
}
