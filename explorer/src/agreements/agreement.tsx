/** The page of an agreement: what happens next, the money, the history and the terms. */
import { useRef, useState } from "preact/hooks";
import { Clock, ClockContext, useClock } from "../clock";
import { Badge, Panel, QueryView } from "../components/layout";
import { Account, Thing } from "../components/names";
import { KeyPrompt } from "../components/private";
import { Sentence } from "../components/sentence";
import { plural } from "../format";
import { useQuery } from "../live";
import type { Hex } from "../types";
import { type User, useUser } from "../wallet";
import { Bill, Stage } from "./bill";
import { Invoices } from "./bills";
import { type AgreementDetails, type AgreementPeriod, type BillPage, day, isInsurance, isNonzero, money, sdk } from "./client";
import { BeyondRights } from "./colleagues";
import { History, Proposals } from "./history";
import { LABELS } from "./labels";
import { Status } from "./list";
import { Review, Sections } from "./review";
import { Steps } from "./steps";
import { UserChoice } from "./user";

/** A period can end, and unpublished terms can arrive, without a block. */
const REFRESH_MS = 2_000;
/** The most rows that the node returns at once. */
const BILLS_MAX = 1_000;

export const useAgreement = (id: number, user?: User) => useQuery(`agreement ${id} ${user?.account}`, () => sdk(user).getAgreement({ agreement: id }), false, REFRESH_MS);

/** `device` selects the bill of that device among those of a fleet. */
export function AgreementView({ id, device }: { id: number; device?: Hex }) {
  const { user } = useUser();
  return (
    <QueryView query={useAgreement(id, user)}>
      {(details) => <ClockContext.Provider value={Clock.of(details.summary.timeZone)}><Agreement key={user?.account} details={details} user={user} device={device} /></ClockContext.Provider>}
    </QueryView>
  );
}

function Agreement({ details, user, device }: { details: AgreementDetails; user?: User; device?: Hex }) {
  const { summary, actions, sections, devices, escrow } = details;
  const { id, status, currency } = summary;
  const acceptance = status === "offered" && actions.find(({ kind }) => kind === "accept");
  const zone = `All times are in ${useClock().zone}.`;
  return (
    <>
      <header class="title">
        <h1 class="typed">{summary.title}</h1>
        <p class="status"><Status status={status} />{summary.isConfidential && <Badge tone="plain">Confidential</Badge>}</p>
        <UserChoice />
      </header>
      {user && acceptance ? (
        // The sections change when unpublished terms reach this node, which needs a new review.
        <Review key={sections.length} label="Sign and accept" load={(overrides) => sdk(user).reviewAgreement({ agreement: id, overrides })} sign={(review, report) => sdk(user, report).acceptAgreement(review)}>
          <Steps details={details} user={user} actions={actions.filter(({ kind }) => kind === "decline")} />
        </Review>
      ) : (
        <>
          <p class="muted">
            Agreement {id}{summary.orderReference && <>, order <bdi class="typed">{summary.orderReference}</bdi></>}: <Account address={summary.customer.address} /> pays <Account address={summary.supplier.address} />{" "}
            {summary.isOnAccount ? `${isInsurance(summary.template) ? "by bank transfer" : "by invoice"}. The amount is guaranteed, but its payment is not.` : "from an escrow."}
            {escrow && status === "active" && ` The customer has ${money(escrow.customer, currency)} in it, and ${plural(escrow.fundedPeriods, "period is", "periods are")} funded.`} {zone}
          </p>
          <Progress details={details} user={user} device={device} />
          <details class="fold" open={status === "offered"}><summary>{status === "offered" ? "The offer" : "The terms"}</summary><Sections sections={sections} /></details>
        </>
      )}
      <History details={details} />
      {devices.length > 0 && <p class="muted">Devices: {devices.map((thing, index) => <span key={thing}>{index > 0 && ", "}<Thing id={thing} /></span>)}</p>}
    </>
  );
}

function Progress({ details, user, device }: { details: AgreementDetails; user?: User; device?: Hex }) {
  const { summary: { id, status, currency }, nextStepParts, actions, amendments, periods, items } = details;
  const clock = useClock();
  // Only a step in the history or a due date changes the bills.
  const state = [details.history.length, details.history.at(-1)?.transaction, details.summary.overdue];
  const { value: latest } = useQuery(`bills of ${id} ${state}`, () => sdk().getBills({ agreement: id, sort: "dueDate", limit: BILLS_MAX }));
  const page = useRef(latest);
  page.current = latest ?? page.current;
  const [chosen, choose] = useState<number>();
  const started = status === "active" || status === "ended" ? periods.filter(({ stage }) => stage !== "upcoming" && stage !== "canceled") : [];
  const deadline = Math.min(...started.map(({ stage, deadline }) => (stage !== "settled" && deadline) || Infinity));
  const period = started.find(({ index }) => index === chosen) ?? started.find(({ stage }) => stage === "held") ?? started.at(-1);
  const canceled = status === "active" && periods.find(({ stage }) => stage === "canceled");
  // The steps on a proposed change are on the page that shows it.
  const steps = actions.filter(({ offerHash }) => !amendments.some((amendment) => amendment.isPending && amendment.offerHash === offerHash));
  return (
    <>
      <Figures details={details} page={page.current} />
      {details.arbiter && <KeyPrompt />}
      <div class="columns">
        <Proposals details={details} />
        <Panel title="What happens next">
          <p><Sentence parts={nextStepParts} />{deadline < Infinity && ` The next deadline is ${clock.show(deadline)}.`}</p>
          {status === "offered" && (details.arbiter || details.referee) && <p class="note">Besides the parties, a named arbiter or referee must consent, and so must the account that owns a private device.</p>}
          {started.some(({ stage, deadline }) => stage === "open" && !deadline) && <p class="note">The parties’ nodes send their statements by themselves. They wait until enough readings from after the period’s end have arrived, or else for the “{LABELS.responseTime}” in the terms.</p>}
          {canceled && <p class="notice">The agreement ends early, on {clock.show(canceled.start)}. The history below says why.</p>}
          {user && (status === "offered" || status === "active") && !actions.some(({ kind }) => kind === "amend" || kind === "decline") && <BeyondRights summary={details.summary} user={user} />}
          {user && <Steps details={details} user={user} actions={steps} bills={page.current?.bills} />}
        </Panel>
      </div>
      {status !== "offered" && <Invoices details={details} />}
      {period && started.length > 1 && <Periods periods={started} currency={currency} selected={period.index} onSelect={choose} />}
      {period && <Bill request={{ agreement: id, period: period.index, device: items > 1 ? device : undefined }} stage={period.stage} version={details.summary.version} items={items} />}
    </>
  );
}

function Figures({ details: { summary }, page }: { details: AgreementDetails; page?: BillPage }) {
  const { status, due, held, payable, overdue, currency } = summary;
  if (due === null || !(isNonzero(due) || isNonzero(held) || isNonzero(payable) || status === "ended")) return null;
  const bills = page?.bills ?? [];
  const addsVat = bills.some(({ amount, gross }) => gross !== null && gross !== amount);
  const lacking = page?.totals[0]?.withoutInvoice ?? 0;
  const next = bills.find((bill) => bill.payment === "unpaid" && isNonzero(bill.payable))?.dueDate;
  return (
    <dl class="figures amounts">
      <div>
        <dt>{status === "ended" ? "Final amount" : "Decided so far"}{due.startsWith("-") && ", which the supplier pays"}</dt>
        <dd>{money(due, currency)}</dd>
        {addsVat && <dd class="note">Without VAT</dd>}
      </div>
      {isNonzero(held) && <div><dt>Held</dt><dd>{money(held, currency)}</dd></div>}
      {isNonzero(payable) && (
        <div>
          <dt>{payable.startsWith("-") ? "To pay back" : "To pay"}</dt>
          <dd>{money(payable.replace("-", ""), currency)}</dd>
          {addsVat && <dd class="note">With VAT</dd>}
          {lacking > 0 && <dd class="note">No VAT for {plural(lacking, "bill")} without an invoice</dd>}
          {next && <dd class="note">{isNonzero(overdue) ? "The next part is due" : "Due"} on {day(next)}</dd>}
        </div>
      )}
      {isNonzero(overdue) && <div><dt>Of that overdue</dt><dd>{money(payable?.startsWith("-") ? overdue.replace("-", "") : overdue, currency)}</dd></div>}
    </dl>
  );
}

function Periods({ periods, currency, selected, onSelect }: { periods: AgreementPeriod[]; currency: string; selected: number; onSelect: (index: number) => void }) {
  const clock = useClock();
  return (
    <Panel title="Periods" more={<small>Select one for its bill and its readings.</small>}>
      <ul class="rows agreements">
        {periods.map(({ index, start, end, stage, due, held }) => (
          <li key={index}>
            <span><button type="button" class="small" aria-pressed={index === selected} onClick={() => onSelect(index)}>Period {index + 1}: {clock.between(start, end)}</button> <Stage stage={stage} /></span>
            <span class="aside">{money(due, currency)}{isNonzero(held) && <small class="line">{money(held, currency)} held</small>}</span>
          </li>
        ))}
      </ul>
    </Panel>
  );
}
