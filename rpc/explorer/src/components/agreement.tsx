/** An agreement in words, as `pervade agreement show` prints it. */
import type { ComponentChildren } from "preact";
import { type Agreement, type Priced, readAgreement } from "../agreement";
import { STATES } from "../describe/triggers";
import { count, decimal, ether, formatQuantity, localized, plural, propertyName, span } from "../format";
import { useQuery } from "../live";
import type { Hex } from "../types";
import { Badge, DetailList, Panel, QueryView, Time } from "./layout";
import { Account, Thing } from "./names";

type Item = [string, ComponentChildren];

const LABELS = { supplier: "Supplier", customer: "Customer", arbiter: "Arbiter" };

const at = (seconds: bigint) => <Time ms={Number(seconds) * 1000} />;
const point = (packed: bigint): string => `(${[packed >> 128n, BigInt.asIntN(128, packed)].map((part) => decimal(part, -7)).join(", ")})`;
const amount = ({ token, decimals }: Agreement, units: bigint) =>
  BigInt(token) === 0n ? ether(units, 18) : <>{decimals ? `${localized(decimal(units, -decimals))} tokens` : `${count(units)} units`} of <Account address={token} /></>;
const warning = (text: string) => <><Badge tone="bad">Warning</Badge> {text}</>;

/** Renders nothing unless the contract is an agreement. */
export function AgreementPanel({ address }: { address: Hex }) {
  const query = useQuery(`agreement ${address}`, () => readAgreement(address), true);
  if (!query.value && !query.error) return null;
  return (
    <Panel title="Agreement" more={query.value && <Badge tone={query.value.phase === "Settled" ? "good" : "wait"}>{query.value.phase}</Badge>}>
      <QueryView query={query}>{(agreement) => <DetailList items={[state, conditions, trust].flatMap((items) => items(agreement))} />}</QueryView>
    </Panel>
  );
}

function describe(agreement: Agreement, outcome: Priced) {
  const arrival = agreement.terms.destination.length > 0 && (outcome.arrivalTime ? <>, arrived {at(outcome.arrivalTime)}</> : ", not arrived");
  return <>{span(Number(outcome.exposedSeconds))} beyond the limit, {span(Number(outcome.gapSeconds))} of gaps{arrival}, which pays {amount(agreement, outcome.amount ?? 0n)}</>;
}

function state(agreement: Agreement): Item[] {
  const { parties, outcome, stage } = agreement;
  return [
    ...parties.map(({ role, account, credit, statement }): Item => [
      LABELS[role],
      <><Account address={account} /> can withdraw {amount(agreement, credit)}{statement && <>, and states {describe(agreement, statement)}</>}</>,
    ]),
    [stage === "Final" ? "Outcome" : "So far", outcome && describe(agreement, outcome)],
    ["Next", next(agreement)],
  ];
}

function next({ stage, phase, deadline, metering }: Agreement): ComponentChildren {
  switch (stage) {
    case "Proposed":
      return "The supplier accepts.";
    case "Measuring":
      return phase === "Funded" ? <>The period ends {at(deadline)}.</> : "The parties deposit. Do not start work yet.";
    case "Grace":
      return <>Stored readings count until at least {at(deadline)}.</>;
    case "Stating":
      return <>The parties' nodes state the outcome until at least {at(deadline)}.</>;
    case "Collecting":
    case "Ruling":
      return "The arbiter's node decides.";
    default:
      return metering?.correctionDeadline ? <>Both parties can correct the doubtful bills until at least {at(metering.correctionDeadline)}.</> : undefined;
  }
}

function conditions(agreement: Agreement): Item[] {
  const { terms, property, penalty, metering } = agreement;
  const points = terms.destination.map(point);
  const limit = property && `${propertyName(property.iri, terms.property)} is ${STATES[terms.comparison]} ${formatQuantity(terms.threshold, terms.exponent, property.unit)}`;
  return [
    ["Device", <><Thing id={BigInt(terms.device) === 0n ? terms.thing : terms.device} />, {agreement.isPrivate ? "private" : "public"}</>],
    ["Subject", BigInt(terms.subject) !== 0n && <span class="code">{terms.subject}</span>],
    ["Mapping", <span class="code">{terms.mappingId}</span>],
    ["Breach", limit && `Each slot of ${span(terms.interval)} that lacks readings, or in which the ${limit}`],
    ["Meters", metering && <>{plural(metering.meters.length, "meter")}, billed by the tariff that <code>pervade agreement show</code> prints</>],
    ["Collateral", metering && <>{amount(agreement, metering.collateral)}, which is the most that the supplier can owe</>],
    ["Arrival", points.length > 0 && (points.length === 1 ? `Within ${count(terms.radiusMeters)} m of ${points[0]}` : `In the polygon ${points.join(", ")}`)],
    ["Period", <>{at(terms.startTime)} until {at(terms.endTime)}, and {span(terms.graceSeconds)} for stored readings</>],
    ["Price", <>At most {amount(agreement, agreement.price)}</>],
    ["Penalty", penalty && <>{amount(agreement, penalty.perSecond * 60n)} per minute of breach beyond {span(penalty.free)}{points.length > 0 && ", and the whole price unless the device arrives within the period"}</>],
  ];
}

function trust(agreement: Agreement): Item[] {
  const { terms, template, isPrivate, metering } = agreement;
  const keyless = (metering?.meters ?? [terms]).filter(({ key }) => key === "0x").length;
  const unsigned = warning(`No key is pinned${metering ? ` for ${plural(keyless, "meter")}` : ""}, so the supplier ${isPrivate ? "" : "and the device's gateways "}can invent or omit readings.`);
  return [
    ["Code", template ? `This release's ${template} template` : warning("This is not a known deployment of a template, and may pay anything. Review its source and constructor.")],
    ["Readings", keyless > 0 ? unsigned : metering ? "Both parties trust that only the meters can use their pinned keys." : <>Both parties trust that only the device can use the key <span class="code">{terms.key}</span></>],
    ["Period ends", metering && keyless < metering.meters.length && warning("Unless a meter with a key reports at the exact start and end of the period, the supplier can lose the increase between the two nearest readings, or pay for it twice at a negative price.")],
    ["No guarantee", agreement.powers.length > 0 && warning(agreement.powers.join(" "))],
    ["Token", BigInt(agreement.token) !== 0n && "Both parties trust whoever controls the token."],
    ["Disputes", isPrivate && <>Both parties trust the arbiter, which sees the readings and decides if their nodes do not agree within {span(terms.responseSeconds)}. A party that is wrong pays it {amount(agreement, agreement.fee)}.</>],
  ];
}
