/** A table of alarms. */
import { type Alarm, type Selection, pageOf, useCatalog } from "../catalog";
import { STATES, type Trigger, useTerms } from "../describe/triggers";
import { count, decimal, formatNumber, formatQuantity, propertyName, rounded, span } from "../format";
import { link } from "../router";
import { Badge, Empty, Panel, QueryView, Time } from "./layout";
import { Account, Thing } from "./names";
import { useProperty } from "./properties";
import { Incomplete, Pages, Scroll, useRemembered } from "./table";

interface AlarmTableProps {
  selection: Selection & { open?: boolean; unresolved?: boolean };
  size: number;
  empty: string;
}

export function AlarmTable({ selection, size, empty }: AlarmTableProps) {
  const filter = JSON.stringify(selection);
  const [paged, setPaged] = useRemembered(`alarms ${size}`, { filter, page: 0 });
  const page = paged.filter === filter ? paged.page : 0;
  const query = useCatalog("pervade_getAlarms", { ...selection, ...pageOf(page, size) });
  return (
    <QueryView query={query}>
      {(result) => (
        <>
          <Incomplete state={result} />
          {result.oldestBlock !== null && !selection.open && <p class="note">Closed alarms from before block {count(result.oldestBlock)} may be missing.</p>}
          {result.total === 0 ? <Empty>{empty}</Empty> : (
            <Scroll label="Table of alarms" isBusy={query.isStale}>
              <table class="alarms">
                <thead>
                  <tr>
                    {!selection.thing && <th>Thing</th>}
                    <th>State</th>
                    <th>Cause</th>
                    <th>Raised</th>
                    <th class="wide">Contract</th>
                  </tr>
                </thead>
                <tbody>{result.alarms.map((alarm, index) => <Row key={[alarm.triggerId, alarm.thing, alarm.subject, alarm.timeMs, alarm.late ? index : ""].join()} alarm={alarm} showsThing={!selection.thing} />)}</tbody>
              </table>
            </Scroll>
          )}
          <Pages label="Pages of alarms" page={page} size={size} total={result.total} onPage={(next) => setPaged({ filter, page: next })} />
        </>
      )}
    </QueryView>
  );
}

/** A panel with the newest alarms of a selection, which is hidden if there are none. */
export function AlarmPanel({ title, selection }: { title: string; selection: AlarmTableProps["selection"] }) {
  const { value } = useCatalog("pervade_getAlarms", { ...selection, ...pageOf(0, 0) });
  if (!value?.total) return null;
  return (
    <Panel title={title} more={<a href="#/alarms">All alarms</a>}>
      <AlarmTable selection={selection} size={5} empty="No alarms." />
    </Panel>
  );
}

function Row({ alarm, showsThing }: { alarm: Alarm; showsThing: boolean }) {
  const id = BigInt(alarm.triggerId);
  const terms = useTerms(id);
  const chart = link("thing", alarm.thing, Number(alarm.timeMs), id, alarm.subject);
  return (
    <tr>
      {showsThing && <th scope="row"><a href={chart} title={alarm.id}>{alarm.private ? <Thing id={alarm.thing} linked={false} /> : alarm.title || alarm.id}</a>{alarm.retired && <small> retired</small>}</th>}
      <td class="badge"><State alarm={alarm} /></td>
      <td class="cause">
        <a href={link("trigger", id)}>{terms ? <Cause alarm={alarm} terms={terms} /> : alarm.kind}</a>
        {alarm.subject !== alarm.thing && BigInt(alarm.subject) !== 0n && <small> of <Thing id={alarm.subject} linked={false} /></small>}
      </td>
      <td><a href={chart} title="Show the readings around this alarm"><Time ms={Number(alarm.timeMs)} /></a></td>
      <td class="wide"><Account address={alarm.contract} /></td>
    </tr>
  );
}

function State({ alarm }: { alarm: Alarm }) {
  if (alarm.open) return <Badge tone="bad">Open</Badge>;
  if (alarm.late) return <Badge tone="plain">Reported late</Badge>;
  return alarm.private && alarm.kind !== "silence" ? <Badge tone="wait">Raised</Badge> : <Badge tone="plain">Closed</Badge>;
}

function Cause({ alarm: { kind, value, late }, terms }: { alarm: Alarm; terms: Trigger[1] }) {
  const known = useProperty(terms.model, terms.property);
  if (kind === "silence") return <>No reading for {span(Number(terms.duration))}</>;
  const [name, unit] = [propertyName(known?.iri ?? null, terms.property), known?.unit ?? ""];
  const limit = `${STATES[terms.comparison]} ${formatQuantity(terms.threshold, terms.exponent, unit)}`;
  const length = kind === "sustained" && !late && terms.minReadings === 0 ? ` for ${span(Number(terms.duration))}` : "";
  if (value === null) return <>{name} {limit}{length}</>;
  // Rounding must not move the value onto its limit or across it.
  const side = (number: number) => Math.sign(number - Number(decimal(terms.threshold, terms.exponent)));
  const shown = side(rounded(value)) === side(value) ? rounded(value) : value;
  return <>{name} <strong>{formatNumber(shown, unit)}</strong>, {limit}{length}</>;
}
