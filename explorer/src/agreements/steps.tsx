/** The steps that the user can take on an agreement. */
import { useState } from "preact/hooks";
import { formatUnits, parseUnits } from "viem/utils";
import { useClock } from "../clock";
import { useAction } from "../components/action";
import { useQuery } from "../live";
import { link } from "../router";
import type { User } from "../wallet";
import { type ActionRequest, type AgreementAction, type AgreementDetails, type Amount, type BillSummary, type Hex, money, nameOf, namesOf, sdk, useSpelling } from "./client";
import { Input, Labeled } from "./fields";
import { useCompany } from "./user";

/** The most rows that the node returns at once. */
const BILLS_MAX = 1_000;

interface StepProps {
  details: AgreementDetails;
  action: AgreementAction;
  user: User;
  /** The agreement's unpaid bills, if a step records a payment. */
  bills: BillSummary[];
  take(step: ActionRequest | AgreementAction): void;
}

export function Steps({ details, user, actions }: { details: AgreementDetails; user: User; actions: AgreementAction[] }) {
  const { isRunning, run, outcome } = useAction();
  const { id, version } = details.summary;
  const payments = actions.filter(({ kind }) => kind === "recordPayment").map(({ label }) => label);
  const load = async () => (payments.length > 0 ? (await sdk().getBills({ agreement: id, payment: "unpaid", limit: BILLS_MAX })).bills : []);
  const { value: bills = [] } = useQuery(`unpaid bills ${id} ${version} ${payments}`, load);
  const take: StepProps["take"] = (step) =>
    run(async (report) => {
      const { waitsFor } = await sdk(user, report).actOnAgreement(step);
      return waitsFor.length > 0 ? `Signed. This now waits for ${namesOf(waitsFor)}.` : "Done.";
    });
  // Nodes proceed by themselves, and the only credit from an agreement on account is a small deposit.
  const isMinor = ({ kind, isAwaited }: AgreementAction) => !isAwaited && (kind === "proceed" || (kind === "withdraw" && details.summary.isOnAccount));
  const steps = (minor: boolean) => actions.filter((action) => isMinor(action) === minor).map((action) => <Step key={[action.kind, action.period, action.version, action.offerHash].join()} {...{ details, action, user, bills, take }} />);
  return (
    <>
      <fieldset class="stack" disabled={isRunning}>
        {steps(false)}
        {actions.some(isMinor) && <details><summary>Optional steps</summary>{steps(true)}</details>}
      </fieldset>
      {outcome}
    </>
  );
}

function Step(props: StepProps) {
  const { details: { summary }, action, take } = props;
  const { kind, isAwaited, waitsFor } = action;
  const label = useSpelling(summary.currency)(action.label);
  if (kind === "share") return <Share {...props} />;
  if (kind === "recordPayment") return <Payment {...props} />;
  if (kind === "amend") return <p class="actions"><a class="button" href={link("change", summary.id)}>{summary.status === "ended" ? "Correct a bill or an invoice" : "Change, correct or end"}</a></p>;
  if (kind === "decline" || kind === "giveNotice") return <details><summary>{label}</summary><p>This cannot be undone. <button type="button" onClick={() => take(action)}>Confirm</button></p></details>;
  // A payment without transactions is blocked, and preparing it returns the cause.
  const step = action.transactions.length > 0 ? action : (kind === "withdraw" || kind === "fund") && ({ kind, agreement: summary.id } as ActionRequest);
  if (!step) return null;
  return (
    <p class="actions">
      <button type="button" class={isAwaited ? "primary" : undefined} onClick={() => take(step)}>{label}</button>
      {kind === "withdraw" && <small>This is your credit from all agreements, including returned deposits.</small>}
      {waitsFor.length > 0 && <small>It then waits for {namesOf(waitsFor)}.</small>}
    </p>
  );
}

/** Returns a percentage of an amount. For a currency on account, it is rounded down to a whole minor unit, as on chain. */
function shareOf(amount: Amount, percent: string, isOnAccount: boolean): Amount {
  const places = amount.split(".")[1]?.length ?? 0;
  const scale = isOnAccount ? places : places + 4;
  const [whole, fraction = ""] = formatUnits((parseUnits(amount, scale) * parseUnits(percent, 2)) / 10_000n, scale).split(".");
  return [whole, fraction.padEnd(places, "0")].filter(Boolean).join(".");
}

function Share({ details: { summary, periods, referee, payees }, action, user, take }: StepProps) {
  const clock = useClock();
  const company = useCompany();
  const [percent, setPercent] = useState("");
  const period = periods.find(({ index }) => index === action.period);
  if (!period) return null;
  const isReferee = referee?.address.toLowerCase() === user.account;
  const payee = payees.length === 1 && payees[0] ? nameOf(payees[0]) : "the payees";
  const isValid = (text: string) => /^\d+(\.\d\d?)?$/.test(text) && Number(text) <= 100;
  const worth = (text: string) => period.held && isValid(text) && `, which is ${money(shareOf(period.held, text, summary.isOnAccount), summary.currency)}`;
  const share = (shares: string[]) => take({ kind: "share", agreement: summary.id, period: period.index, shares });
  return (
    <form class="fields" onSubmit={(event) => { event.preventDefault(); share([`${percent}%`]); }}>
      <strong>Divide {period.held ? money(period.held, summary.currency) : "the amount"} held for {clock.between(period.start, period.end)}</strong>
      {period.estimateAcceptedBy.length > 0 && <p>{namesOf(period.estimateAcceptedBy)} would settle at the estimate.</p>}
      {period.proposedShares.map(({ account, shares }) => (
        <p key={account.address} class="actions">
          {nameOf(account)} proposes {shares.join(", ")} for {payee}{worth(shares.join().replace("%", ""))}.
          {!isReferee && ![user.account, company].includes(account.address.toLowerCase() as Hex) && <button type="button" class="primary" onClick={() => share(shares)}>Agree and settle</button>}
        </p>
      ))}
      <div class="grid">
        <Labeled label={`Share for ${payee} (%)`} help={isReferee ? "Your ruling is final." : "It is final once the other party agrees."}>
          {(attributes) => <input {...attributes} type="number" min={0} max={100} step={0.01} required onInput={(event) => setPercent(event.currentTarget.value)} />}
        </Labeled>
      </div>
      <button type="submit" class="primary">{isReferee ? "Award" : "Propose"} {isValid(percent) ? `${percent}%` : "a share"}{worth(percent)}</button>
    </form>
  );
}

/** A bank statement has an invoice's number and its total with VAT, so the step names both. */
function Payment({ details: { summary }, action, bills, take }: StepProps) {
  const [reference, set] = useState<string>();
  const [isOpen, setOpen] = useState(false);
  const own = bills.filter(({ period, version }) => version === action.version && (version !== null || period === action.period));
  const bill = own.length === 1 ? own[0] : undefined;
  const number = bill?.invoiceNumber;
  const isRefund = !!bill?.amount?.startsWith("-");
  // An escrow has paid a part of the total.
  const showsTotal = isOpen && summary.isOnAccount;
  const { value: invoice } = useQuery(`total of ${number} ${showsTotal}`, async () => (showsTotal && number ? sdk().getInvoice({ agreement: summary.id, number }) : null));
  return (
    <details onToggle={(event) => setOpen(event.currentTarget.open)}>
      <summary>{number ? `Record the ${isRefund ? "refund of credit note" : "payment of invoice"} ${number}` : action.label}</summary>
      <form class="fields" onSubmit={(event) => { event.preventDefault(); take({ kind: "recordPayment", agreement: summary.id, period: action.period ?? undefined, version: action.version ?? undefined, reference }); }}>
        {invoice && <p>The total is {money(invoice.gross, invoice.currency)}, including {money(invoice.vat, invoice.currency)} VAT.</p>}
        <div class="grid"><Input place={{ value: reference, set }} label="Bank reference" help="Every member can read it." /></div>
        <button type="submit" class="primary">{isRefund ? "The money has been refunded" : "The money has arrived"}</button>
      </form>
    </details>
  );
}
