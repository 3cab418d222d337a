/** Changes to an agreement: the form that proposes one, and the page on which the others review it. */
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { Clock, ClockContext, useClock } from "../clock";
import { Empty, Panel, QueryView } from "../components/layout";
import { KeyPrompt } from "../components/private";
import { useQuery } from "../live";
import { go, link } from "../router";
import type { Hex } from "../types";
import { type User, useUser } from "../wallet";
import { useAgreement } from "./agreement";
import { type AgreementDetails, type AmendmentFile, type TermsInForce, isInsurance, money, nameOf, sdk } from "./client";
import { BeyondRights } from "./colleagues";
import { difference, edited, edits } from "./difference";
import { Input, NumberInput, Parameter, type Place, Select, at, unfold, withUnits } from "./fields";
import { InvoiceFields } from "./invoice";
import { LABELS } from "./labels";
import { AccountField, BearerFields, SourceFields, isMain, sourceLabel } from "./offer";
import { Review } from "./review";
import { Steps } from "./steps";
import { useStored } from "./stored";
import { UserChoice, useCompany } from "./user";

/** What the form holds. It has only the edits of the parameters, and values that `toFile` turns into those of an amendment file. */
type Entries = Omit<AmendmentFile, "corrects" | "items" | "parameters" | "remove" | "replace"> & {
  parameters?: unknown;
  item?: string;
  period?: string;
  /** The time of the signed change to withdraw. */
  scheduled?: string;
  payer?: "customer" | "supplier";
  replacement?: { source?: string; to?: object; lastValue?: string; firstValue?: string };
};

interface FieldsProps {
  details: AgreementDetails;
  terms: TermsInForce;
  entries: Entries;
  field(name: keyof Entries): Place;
}

interface Change {
  title: string;
  isPossible(details: AgreementDetails): boolean;
  /** Returns the entries with which the form starts. */
  initial?(details: AgreementDetails, terms: TermsInForce): Entries;
  Fields(props: FieldsProps): ComponentChildren;
}

const isActive = ({ summary }: AgreementDetails) => summary.status === "active";
const settledPeriods = ({ periods }: AgreementDetails) => periods.filter(({ stage }) => stage === "settled").reverse();
const hasLaterChange = ({ termsInForce, items, amendments }: AgreementDetails) =>
  !!termsInForce?.scheduled.length || (items > 1 && amendments.some(({ isPending, time }) => !isPending && (time ?? 0) * 1000 > Date.now()));
const hasFee = ({ amendments, periods }: AgreementDetails) => periods.length === 0 || amendments.some(({ isPending, corrects, amount }) => !isPending && corrects === null && amount !== null);

const CHANGES: Record<string, Change> = {
  terms: { title: "Change the price or other terms", isPossible: isActive, Fields: TermsFields },
  withdraw: { title: "Withdraw a change that is signed for later", isPossible: (details) => isActive(details) && hasLaterChange(details), Fields: WithdrawalFields },
  replace: { title: "Replace a device", isPossible: isActive, Fields: ReplacementFields },
  remove: { title: "Stop billing one item", isPossible: (details) => isActive(details) && details.items > 1, Fields: (props) => <><ItemField {...props} required /><TimeField {...props} name="from" label="Not billed after" /></> },
  end: { title: "End the agreement early", isPossible: isActive, Fields: (props) => <><TimeField {...props} name="end" label="End" required /><SumFields {...props} label="Fee" /><ExpiryField {...props} /></> },
  cancel: {
    title: "Cancel the agreement",
    isPossible: (details) => isActive(details) && !details.periods.some(({ stage }) => stage === "held" || stage === "settled"),
    initial: () => ({ cancel: true }),
    Fields: (props) => <><p class="whole">No period will be billed.</p><SumFields {...props} label="Fee" /><ExpiryField {...props} /></>,
  },
  extend: { title: "Extend the agreement", isPossible: isActive, Fields: ({ field, details }) => <Input place={field("periods")} label="Number of periods" type="count" required help={`The new total. It is ${details.periods.length} now.`} /> },
  prolong: { title: "Extend the last period", isPossible: isActive, Fields: (props) => <><TimeField {...props} name="end" label="New end" required help="Fixed charges and allowances stay the same." /><SumFields {...props} label="Fee" /></> },
  correct: {
    title: "Correct a bill",
    isPossible: (details) => settledPeriods(details).length > 0,
    initial: (details) => ({ period: String(settledPeriods(details)[0]?.index), payer: "supplier" }),
    Fields: (props) => <><PeriodField {...props} label="Bill" /><SumFields {...props} label="Difference" required /></>,
  },
  fee: {
    title: "Correct a fee",
    isPossible: hasFee,
    // After the last period, the contract takes only corrections of periods.
    initial: (details) => ({ payer: "supplier", ...(!isActive(details) && settledPeriods(details).length > 0 && { period: String(settledPeriods(details)[0]?.index), reason: "Correction of the fee" }) }),
    Fields: FeeFields,
  },
  invoice: {
    title: "Change the invoice details",
    isPossible: (details) => !isInsurance(details.summary.template) && (isActive(details) || settledPeriods(details).length > 0),
    initial: (details, { invoice }) => ({ invoice: invoice ?? undefined, period: isActive(details) ? undefined : String(settledPeriods(details)[0]?.index) }),
    Fields: InvoiceChangeFields,
  },
  neutrals: { title: "Change the referee or the arbiter", isPossible: isActive, Fields: NeutralFields },
  names: {
    title: "Change the title or the order number",
    isPossible: isActive,
    Fields: ({ field, details: { summary } }) => <><Input place={field("title")} label="Title" placeholder={summary.title} /><Input place={field("orderReference")} label="Order number" placeholder={summary.orderReference ?? undefined} /></>,
  },
};

/** Returns the index of the item that the user has named or numbered, if the page knows it. */
function indexOf(item: string | undefined, { itemNames }: TermsInForce): number | undefined {
  if (item && itemNames.includes(item)) return itemNames.lastIndexOf(item);
  return item && /^[1-9]\d*$/.test(item) ? Number(item) - 1 : undefined;
}

/** Returns the parameters that apply at the time that the form has, with every change that is signed until then. */
function parametersAt({ parameters, scheduled }: TermsInForce, from: string | undefined, clock: Clock) {
  // The input has whole minutes.
  return scheduled.findLast((change) => !!from && clock.input(Math.ceil(change.from / 60) * 60) <= from)?.parameters ?? parameters;
}

/** Returns the amendment that restores, from the time of a signed change, the parameters before it. */
function withdrawal({ parameters, scheduled }: TermsInForce, time?: string) {
  const index = Math.max(0, scheduled.findIndex(({ from }) => String(from) === time));
  const change = scheduled[index];
  return change && { from: new Date(change.from * 1000).toISOString(), parameters: difference(change.parameters, scheduled[index - 1]?.parameters ?? parameters) };
}

function toFile(kind: string, { item, period, scheduled, payer, replacement, parameters, amount, ...rest }: Entries, terms: TermsInForce, clock: Clock): AmendmentFile {
  const choice = item && terms.itemNames.includes(item) ? item : (indexOf(item, terms) ?? item);
  const chosen = choice === undefined ? undefined : [choice];
  const base = parametersAt(terms, rest.from, clock);
  return {
    ...rest,
    ...(kind === "terms" && { items: chosen, parameters: difference(base, edited(base, parameters)) }),
    ...(kind === "withdraw" && { items: chosen, ...withdrawal(terms, scheduled) }),
    ...(kind === "remove" && { remove: chosen }),
    ...(kind === "replace" && { replace: [{ to: {}, ...replacement, item: choice, source: Number(replacement?.source ?? 0) }] }),
    ...(period !== undefined && { corrects: Number(period) }),
    ...(amount && { amount: payer === "supplier" && !amount.startsWith("-") ? `-${amount}` : amount }),
  } as AmendmentFile;
}

function Heading({ details: { summary }, title, children }: { details: AgreementDetails; title: string; children?: ComponentChildren }) {
  return (
    <>
      <header class="title"><h1>{title}</h1>{children}<UserChoice /></header>
      <p class="muted">Agreement {summary.id}: <a class="typed" href={link("agreement", summary.id)}>{summary.title}</a></p>
    </>
  );
}

/** `offerHash` selects a proposed change. Without it, the page is the form for a new one. */
export function AmendmentView({ id, offerHash }: { id: number; offerHash?: Hex }) {
  const { user } = useUser();
  return (
    <QueryView query={useAgreement(id, user)}>
      {(details) => (
        <ClockContext.Provider key={user?.account} value={Clock.of(details.summary.timeZone)}>
          {offerHash ? <Proposal details={details} user={user} offerHash={offerHash} /> : <NewAmendment key={id} details={details} user={user} />}
        </ClockContext.Provider>
      )}
    </QueryView>
  );
}

/** The page's address has the hash, so a later proposal cannot take the place of the one on the screen. */
function Proposal({ details, user, offerHash }: { details: AgreementDetails; user?: User; offerHash: Hex }) {
  const { id } = details.summary;
  const amendment = details.amendments.find((one) => one.offerHash === offerHash);
  const actions = details.actions.filter((action) => action.offerHash === offerHash);
  const step = actions.find(({ kind, transactions }) => (kind === "accept" || kind === "consent") && transactions.length === 0);
  // The node refuses to prepare a signature beyond a colleague's limit, but the colleague may read the company's review.
  const company = useCompany();
  const reader = user && company && actions.length === 0 ? { ...user, account: company } : user;
  return (
    <>
      <Heading details={details} title={amendment ? `Change proposed by ${nameOf(amendment.proposer)}` : "Proposed change"} />
      {!amendment?.isPending ? <p class="notice" role="status">{amendment ? "This change is in force." : "This proposal was declined, withdrawn or replaced, or it has expired."}</p> : !user ? <Empty>Choose a wallet to review the change.</Empty> : (
        <Review
          key={`${step?.kind} ${reader?.account}`}
          label={step && (step.kind === "accept" ? "Sign and accept" : "Sign and consent")}
          load={(overrides) => sdk(reader).reviewAgreement({ agreement: id, offerHash, overrides })}
          sign={(review, report) => sdk(user, report).acceptAgreement(review).then(() => go(link("agreement", id)))}
        >
          {actions.length === 0 && <BeyondRights summary={details.summary} user={user} />}
          <Steps details={details} user={user} actions={actions.filter((action) => action !== step)} />
        </Review>
      )}
    </>
  );
}

function withDurations(terms: TermsInForce): TermsInForce {
  const write = (parameters: TermsInForce["parameters"]) => withUnits({ ...terms.form, kind: "group" }, parameters) as TermsInForce["parameters"];
  return { ...terms, parameters: write(terms.parameters), scheduled: terms.scheduled.map(({ from, parameters }) => ({ from, parameters: write(parameters) })) };
}

function NewAmendment({ details, user }: { details: AgreementDetails; user?: User }) {
  const [draft, setDraft] = useStored<{ kind: string; entries: Entries }>(`change.${details.summary.id}.${user?.account}`);
  const clock = useClock();
  const company = useCompany();
  const [isReviewing, setReviewing] = useState(false);
  const { summary: { id }, termsInForce, actions } = details;
  const change = draft && CHANGES[draft.kind];
  // Each item can have its own prices.
  const item = (termsInForce && indexOf(draft?.entries.item, termsInForce)) || 0;
  const needsOwn = item > 0 && item < details.items && (draft?.kind === "terms" || draft?.kind === "withdraw");
  const own = useQuery(`terms of ${id} ${details.summary.version} ${needsOwn && item}`, async () => (needsOwn ? (await sdk(user).getAgreement({ agreement: id, item })).termsInForce : null));
  const show = (review: boolean) => {
    setReviewing(review);
    scrollTo(0, 0);
  };

  if (!user || !termsInForce) {
    const reason = actions.some(({ kind }) => kind === "amend") ? "This node cannot show you the terms of this agreement." : "Only a party, or a colleague who may sign for it, can propose a change.";
    return <><Heading details={details} title="Propose a change" /><KeyPrompt /><Empty>{reason}</Empty></>;
  }

  const terms = withDurations(own.value ?? termsInForce);
  const pending = details.amendments.find(({ isPending, proposer }) => isPending && [user.account, company].includes(proposer.address.toLowerCase() as Hex));
  const warning = pending && (
    <p class="notice">
      You can have only one pending proposal, so a new one replaces <a href={link("change", id, pending.offerHash)}>your earlier one</a>. To keep both, wait until that one is in force.
    </p>
  );
  if (!draft || !change) {
    const start = (kind: string, { initial }: Change) => setDraft({ kind, entries: initial?.(details, terms) ?? {} });
    return (
      <>
        <Heading details={details} title="Propose a change" />
        <p class="lead">Nothing changes until the other party has accepted.</p>
        {warning}
        <div class="templates">{Object.entries(CHANGES).filter(([, one]) => one.isPossible(details)).map(([kind, one]) => <button key={kind} type="button" onClick={() => start(kind, one)}>{one.title}</button>)}</div>
      </>
    );
  }

  const { kind, entries } = draft;
  const field = (name: keyof Entries) => at({ value: entries, set: (next) => setDraft({ ...draft, entries: next ?? {} }) }, name);
  return (
    <>
      <Heading details={details} title={isReviewing ? "Review your change" : change.title}>
        <button type="button" onClick={() => (isReviewing ? show(false) : setDraft(undefined))}>{isReviewing ? "Back to the form" : "Start over"}</button>
      </Heading>
      {isReviewing ? (
        <Review
          label="Sign and propose the change"
          form={terms.form}
          load={(overrides) => sdk(user).draftAmendment({ agreement: id, amendment: toFile(kind, entries, terms, clock), overrides })}
          sign={async (review, report) => {
            await sdk(user, report).proposeAmendment(review);
            go(link("agreement", id));
            setDraft(undefined);
          }}
        />
      ) : (
        <form class="fields" onInvalidCapture={unfold} onSubmit={(event) => { event.preventDefault(); show(true); }}>
          {warning}
          {own.error && <p class="problem" role="alert">{own.error.message}</p>}
          <Panel title="The change">
            <div class="grid">
              <change.Fields {...{ details, terms, entries, field }} />
              <div class="whole"><Input place={field("reason")} label="Reason" help="For the other party, and for the invoice of a fee or a correction. It cannot be erased." /></div>
            </div>
          </Panel>
          <div class="actions"><button type="submit" class="primary" disabled={needsOwn && !own.value}>Review the change</button><small>You sign nothing yet.</small></div>
        </form>
      )}
    </>
  );
}

function TimeField({ field, name, label, required, help = required ? "" : "If it is empty, the change applies at once." }: FieldsProps & { name: "from" | "end"; label: string; required?: boolean; help?: string }) {
  return <Input place={field(name)} label={label} type="datetime-local" required={required} help={`Time in ${useClock().zone}. ${help}`} />;
}

function ExpiryField({ field }: FieldsProps) {
  return <Input place={field("expiry")} label="Open until" help="A date, or a delay such as +3d. If it is empty, the other party must accept before the change applies, or within 15 minutes if it applies at once." />;
}

function ItemField({ details, terms, field, required }: FieldsProps & { required?: boolean }) {
  if (details.items === 1) return null;
  const help = `Its name, or its number from 1 to ${details.items}.${required ? "" : " For all items, the values below are those of item 1."}`;
  return <Input place={field("item")} label="Item" required={required} placeholder={required ? undefined : "All items"} help={help} suggestions={terms.itemNames.filter(Boolean).map((name) => [name])} />;
}

function TermsFields(props: FieldsProps) {
  const { details: { summary }, terms, entries, field } = props;
  const { form, scheduled } = terms;
  const clock = useClock();
  const base = parametersAt(terms, entries.from, clock);
  const place: Place = { value: edited(base, entries.parameters), set: (next) => field("parameters").set(edits(base, next ?? {})) };
  const parameters = (main: boolean) => form.fields.filter((one) => isMain(form, one) === main).map((one) => <Parameter key={one.name} field={one} place={at(place, one.name)} currency={summary.currency} />);
  return (
    <>
      <ItemField {...props} />
      <TimeField {...props} name="from" label="Applies from" help={summary.template === "cold-chain" ? "Leave it empty: a trip’s terms change for the whole trip." : undefined} />
      {scheduled.length > 0 && (
        <p class="whole notice">
          Other terms are already signed from {scheduled.map(({ from }) => clock.show(from)).join(", and from ")}. The values below are those that apply {entries.from ? "at the time above" : "now"}.
          A later change keeps the values that it sets.
        </p>
      )}
      {parameters(true)}
      {!form.fields.every((one) => isMain(form, one)) && <details class="whole"><summary>More terms and assumptions</summary><div class="grid">{parameters(false)}</div></details>}
      <details class="whole">
        <summary>Missing readings and limits</summary>
        <div class="grid">
          <BearerFields bearer={field("gapsBorneBy")} cap={field("gapCap")} currency={summary.currency} unset="As before" />
          <NumberInput place={field("tolerance")} label="Tolerance" placeholder="as before" help="The largest uncertainty at which the estimate is paid." />
          <NumberInput place={field("lowest")} label={`Lowest amount per period (${summary.currency})`} />
          <NumberInput place={field("highest")} label={`Highest amount per period (${summary.currency})`} />
        </div>
      </details>
    </>
  );
}

function WithdrawalFields(props: FieldsProps) {
  const clock = useClock();
  const choices = props.terms.scheduled.map(({ from }): [string, string] => [String(from), clock.show(from)]);
  return (
    <>
      <ItemField {...props} />
      {choices.length === 0 ? <p class="whole">No change is signed for this item.</p> : <Select place={props.field("scheduled")} label="The change that applies from" choices={choices} help="The terms before it then continue. The review shows the values." />}
    </>
  );
}

function FeeFields(props: FieldsProps) {
  const { amendments, summary } = props.details;
  const fees = amendments.filter(({ isPending, corrects, amount }) => !isPending && corrects === null && amount !== null);
  return <><p class="whole">Fees so far: {fees.map(({ amount }) => money(amount, summary.currency)).join(", and ") || "none"}.{props.entries.period && " The agreement has ended, so the difference becomes a correction of its last bill."}</p><SumFields {...props} label="Difference" required /></>;
}

function ReplacementFields(props: FieldsProps) {
  const { details: { summary }, terms: { form, sources }, entries, field } = props;
  const replacement = field("replacement");
  // A meter's display has kWh, but its readings can be in Wh.
  const bill = useQuery(`sources of ${summary.id}`, () => sdk().getAgreementBill({ agreement: summary.id })).value;
  const series = bill?.series[Number(entries.replacement?.source ?? 0)];
  const unit = series?.unit ? ` (${series.unit})` : "";
  return (
    <>
      <ItemField {...props} required />
      {sources > 1 && <Select place={at(replacement, "source")} label="What to replace" choices={Array.from({ length: sources }, (_, index) => [String(index), `${index + 1}. ${sourceLabel(form, index)}`])} />}
      <TimeField {...props} name="from" label="Replaced at" />
      <fieldset class="grid">
        <legend>The new device</legend>
        <small class="whole">After a new key or mapping, enter the same device again.</small>
        <SourceFields place={at(replacement, "to")} required />
      </fieldset>
      {(!series || series.kind === "counter") && (["lastValue", "firstValue"] as const).map((name) => (
        <NumberInput key={name} place={at(replacement, name)} label={LABELS[name] + unit} help="In the unit of the readings, which can differ from that on the meter’s display." />
      ))}
    </>
  );
}

function PeriodField({ details, field, label, none, help }: FieldsProps & { label: string; none?: string; help?: string }) {
  const clock = useClock();
  const periods = settledPeriods(details).map(({ index, start, end, due }): [string, string] => [String(index), `Period ${index + 1}: ${money(due, details.summary.currency)}, ${clock.between(start, end)}`]);
  return <div class="whole"><Select place={field("period")} label={label} help={help} choices={none ? [["", none], ...periods] : periods} /></div>;
}

function SumFields({ details: { summary, payees }, terms: { invoice }, entries, field, label, required }: FieldsProps & { label: string; required?: boolean }) {
  const [supplier, customer] = [summary.supplier, summary.customer].map(nameOf);
  const vat = invoice ? (invoice.includesVat ? "With VAT, like the prices." : "Without VAT, like the prices.") : undefined;
  return (
    <>
      <NumberInput place={field("amount")} label={`${label} (${summary.currency})`} help={vat} required={required} placeholder={required ? undefined : "none"} />
      {entries.amount?.startsWith("-") && <p class="whole">A negative amount is a credit, which {supplier}, the supplier, pays.</p>}
      {entries.amount && !entries.amount.startsWith("-") && <Select place={field("payer")} label="Who pays it" choices={[["customer", `${customer}, the customer`], ["supplier", `${supplier}, as a credit`]]} />}
      {entries.amount && payees.length > 1 && <Select place={field("payee")} label="Payee" required choices={[["", "Choose"], ...payees.map((one): [string, string] => [one.address, `${nameOf(one)} (${one.address})`])]} />}
    </>
  );
}

function InvoiceChangeFields(props: FieldsProps) {
  const { details, entries, field } = props;
  const { supplier, customer, currency, isOnAccount, isConfidential } = details.summary;
  const offer = { supplier: supplier.address, customer: customer.address, currency: isOnAccount ? currency : "ether", confidential: isConfidential, invoice: entries.invoice };
  return (
    <>
      {settledPeriods(details).length > 0 && <PeriodField {...props} label="Invoice to replace" none={isActive(details) ? "None, only future invoices change" : undefined} help="A credit note cancels it, and a new invoice takes its place." />}
      <div class="whole"><InvoiceFields offer={offer} place={field("invoice")} /></div>
    </>
  );
}

function NeutralFields({ details: { referee, arbiter }, field }: FieldsProps) {
  return (
    <>
      <AccountField place={field("referee")} label="Referee" none="As before" special={["none", "No one"]} help={`Now: ${referee ? nameOf(referee) : "no one"}.`} />
      <AccountField place={field("arbiter")} label="Arbiter" none="As before" special={["validators", "The validators"]} help={`Now: ${arbiter ? nameOf(arbiter) : "the validators"}.`} />
    </>
  );
}
