/** A bill, and the readings that explain it. Nothing here knows a particular template. */
import { useMemo, useState } from "preact/hooks";
import { keccak256, toHex } from "viem/utils";
import { useClock } from "../clock";
import { useAction } from "../components/action";
import { Chart } from "../components/chart";
import { CorrectionNotes, useCovering } from "../components/corrections";
import { Badge, Empty, Panel, QueryView } from "../components/layout";
import { RouteMap } from "../components/map";
import { PriceKeyForm, needsKey } from "../components/private";
import { Sentence, spell } from "../components/sentence";
import { Pages } from "../components/table";
import { save } from "../download";
import { count, displayed, localized, plural, span } from "../format";
import { useLive, useQuery } from "../live";
import type { Hex } from "../types";
import { type AgreementBill, type BillAmounts, type BillLine, type BillQuery, type BillSeries, type PeriodStage, STAGES, isNonzero, money, nameOf, sdk } from "./client";
import { usePages } from "./ledger";
import { AGREEMENTS } from "./list";

/** The interval at which the node evaluates an undecided bill again. */
const REFRESH_MS = 15_000;
/** The number of gaps, and of values without a chart, that are listed. */
const LISTED_MAX = 5;
const QUANTITY = new Intl.NumberFormat(undefined, { maximumFractionDigits: 3 });

export const Stage = ({ stage }: { stage: PeriodStage }) => <Badge tone={STAGES[stage][1]}>{STAGES[stage][0]}</Badge>;

export function Lines({ lines, amounts, currency, total = "Total" }: { lines: BillLine[]; amounts: BillAmounts; currency: string; total?: string }) {
  const clock = useClock();
  const isHeld = isNonzero(amounts.held);
  const isAdjusted = !isHeld && amounts.due !== amounts.estimate;
  return (
    <table class="lines">
      <tbody>
        {lines.map(({ label, quantity, unit, amount, from, until }, index) => (
          <tr key={index}>
            <td><bdi>{label}</bdi> {unit && <small title={localized(quantity)}>{QUANTITY.format(Number(quantity))} <bdi>{unit}</bdi></small>}{!!from && !!until && <small class="line">{clock.between(from, until)}</small>}</td>
            <td class="number">{money(amount, currency)}</td>
          </tr>
        ))}
      </tbody>
      <tfoot>
        <tr><td>{total}{(isHeld || isAdjusted) && " (estimated)"}</td><td class="number">{money(amounts.estimate, currency)}</td></tr>
        {isAdjusted && <tr><td>Amount due</td><td class="number">{money(amounts.due, currency)}</td></tr>}
      </tfoot>
    </table>
  );
}

/** A change of the period's `stage` or of the agreement's `version` reloads the bill at once. */
export function Bill({ request, stage, version, items = 1 }: { request: BillQuery; stage?: PeriodStage; version?: number; items?: number }) {
  const clock = useClock();
  const [item, setItem] = useState<number>();
  const selected = item === undefined ? request : { ...request, item, device: undefined };
  const query = useQuery(`bill ${JSON.stringify(selected)} ${stage} ${version}`, () => sdk().getAgreementBill(selected), false, isDecided(stage) ? 0 : REFRESH_MS);
  const { isRunning, run, outcome } = useAction();
  const { status } = useLive();
  const saveProof = async ({ period, item }: AgreementBill) => {
    // A development node has no certificates, so its proofs end at a checkpoint.
    const checkpoint = status && !status.cluster ? Number(status.number) : undefined;
    save(`agreement ${request.agreement} period ${period + 1} item ${item + 1}`, "proof.jsonl", [await sdk().getAgreementProof({ ...selected, period, checkpoint })], "application/jsonl");
    return `Anyone can recompute the bill from this file with pervade verify FILE ${checkpoint ? `--checkpoint ${checkpoint}:${status?.hash}` : "--from-genesis genesis.json"}. It contains the prices and the readings.`;
  };
  if (needsKey(query.error)) return <PriceKeyForm />;
  const { value } = query;
  return (
    <div class="columns">
      <Panel title={value ? `Bill for ${clock.between(value.start, value.end)}` : "Bill"} more={value && <Stage stage={value.stage} />}>
        <QueryView query={query}>
          {(bill) => (
            <div class="stack">
              {bill.failure ? <p class="problem">The terms failed to compute this bill: {bill.failure}</p> : <Lines {...bill} total={bill.asOf === null ? "Total" : `Amount so far, at ${clock.show(bill.asOf)}`} />}
              {bill.stage === "running" && !bill.failure && <p class="note">This is the bill as if the period ended now. A deduction for something that can still happen, such as a delivery, goes away when it happens.</p>}
              {isNonzero(bill.amounts.held) && <p class="notice">{explainHeld(bill)}</p>}
              {bill.notesParts.map((note, index) => <p key={index} class={isNonzero(bill.amounts.held) ? undefined : "note"}><Sentence parts={note} /></p>)}
              {isDecided(bill.stage) && <div class="actions"><button type="button" disabled={isRunning} onClick={() => run(() => saveProof(bill))}>Download proof</button>{outcome}</div>}
            </div>
          )}
        </QueryView>
        <Pages label="Separately billed items" page={item ?? value?.item ?? 0} size={1} total={items} onPage={setItem} />
      </Panel>
      <div>{value && [...value.series].sort((left, right) => Number(hasChart(right)) - Number(hasChart(left))).map((series, index) => <Source key={index} series={series} bill={value} />)}</div>
    </div>
  );
}

const isDecided = (stage?: PeriodStage) => stage === "held" || stage === "settled";
const hasChart = ({ kind }: BillSeries) => kind !== "text" && kind !== "position";

function explainHeld({ amounts: { least, most, held }, currency, stage }: AgreementBill): string {
  const fate = stage === "running" || stage === "open" ? "will be held unless more readings arrive" : stage === "settled" ? "was held, and has been settled" : "is held until it is divided";
  return `The readings prove only that the amount is between ${money(least, currency)} and ${money(most, currency)}. The difference of ${money(held, currency)} ${fate}.`;
}

function Route({ points }: Pick<BillSeries, "points">) {
  const clock = useClock();
  const markers = points.map(({ time, value }) => {
    const [latitude = 0, longitude = 0] = value.split(",").map(Number);
    return { latitude, longitude, title: clock.show(time) };
  });
  const last = markers.at(-1);
  const seen = `Last seen at ${displayed({ kind: "position", value: last, unit: "" })}, ${last?.title}.`;
  return <div class="stack"><RouteMap markers={markers} label={`The route. ${seen}`} /><p class="note">{seen}</p></div>;
}

function Source({ series, bill }: { series: BillSeries; bill: AgreementBill }) {
  const { kind, unit, points, gaps, leftOut } = series;
  const clock = useClock();
  const label = spell(series.labelParts, clock);
  const [isExpanded, expand] = useState(false);
  const last = points.at(-1);
  const chart = useMemo(() => ({
    series: { points: points.map(({ time, value }) => ({ timeMs: time * 1000, value: +value, min: +value, max: +value })), gapMs: Infinity },
    limits: series.limits.map(({ label, value }) => ({ label, value: +value, fromMs: 0, toMs: Infinity })),
    gaps: gaps.map(({ from, to }): [number, number] => [from * 1000, to * 1000]),
  }), [series]);
  const iri = series.labelParts.find((part) => part.type === "property")?.iri;
  const covering = useCovering(series.device, iri ? keccak256(toHex(iri)) : undefined, bill.start * 1000, bill.end * 1000);
  const changes = points.filter(({ value }, index) => value !== points[index - 1]?.value);
  return (
    <Panel title={label} more={<small>{plural(series.count, "reading")}</small>}>
      {!last ? <Empty>No readings count for this period.</Empty> : hasChart(series) ? (
        <Chart {...chart} shaded={[]} unit={unit} label={label} range={[bill.start * 1000, Math.max(last.time, gaps.at(-1)?.to ?? 0) * 1000]} />
      ) : kind === "position" ? (
        <Route points={points} />
      ) : (
        <ul class="rows">
          {changes.length > LISTED_MAX && !isExpanded && <li><button type="button" class="small" onClick={() => expand(true)}>Show the last {count(changes.length)} changes</button></li>}
          {changes.slice(isExpanded ? 0 : -LISTED_MAX).map(({ time, value }, index) => <li key={index}><span>{value}</span><span class="timestamp">{clock.show(time)}</span></li>)}
        </ul>
      )}
      {gaps.slice(0, LISTED_MAX).map(({ from, to }) => <p key={from} class="note gap">No readings for {span(to - from)}: {clock.between(from, to)}</p>)}
      {gaps.length > LISTED_MAX && <p class="note">Further gaps: {count(gaps.length - LISTED_MAX)}</p>}
      <CorrectionNotes {...covering} consequence={() => "The bill uses the originals, and changes only if the parties correct it."} />
      {leftOut.map(({ reason, count }) => <p key={reason} class="notice">{plural(count, "reading")} did not count: {reason}</p>)}
    </Panel>
  );
}

/** The bills of one device, for a customer whose credential cannot open the agreements. */
export function DeviceBills({ device }: { device: Hex }) {
  const { query, pages } = usePages(AGREEMENTS, { device }, 1);
  const agreement = query.value?.rows[0];
  return (
    <>
      {agreement && <p class="muted">Agreement {agreement.id}: {nameOf(agreement.customer)} pays {nameOf(agreement.supplier)}.</p>}
      {agreement && <Periods key={agreement.id} request={{ agreement: agreement.id, device }} />}
      {pages}
    </>
  );
}

function Periods({ request }: { request: BillQuery }) {
  const [period, setPeriod] = useState<number>();
  const latest = useQuery(`latest bill ${JSON.stringify(request)}`, () => sdk().getAgreementBill(request)).value?.period ?? 0;
  return <><Pages label="Periods" page={period ?? latest} size={1} total={latest + 1} onPage={setPeriod} /><Bill request={{ ...request, period }} /></>;
}
