/** The steps that the user can take on an agreement. */
import { useState } from "preact/hooks";
import { formatUnits, parseUnits } from "viem/utils";
import { useClock } from "../clock";
import { useAction } from "../components/action";
import { Sentence } from "../components/sentence";
import { withUnit } from "../format";
import { link } from "../router";
import type { User } from "../wallet";
import { type ActionRequest, type AgreementAction, type AgreementDetails, type Amount, type BillSummary, type Hex, isNonzero, isSetOff, money, nameOf, namesOf, sdk } from "./client";
import { Check, Input, NumberInput } from "./fields";
import { useCompany } from "./user";

interface StepProps {
  details: AgreementDetails;
  action: AgreementAction;
  user: User;
  /** The agreement's bills. */
  bills: BillSummary[];
  take(step: ActionRequest | AgreementAction): void;
}

const billsOf = (action: AgreementAction, bills: BillSummary[]) => bills.filter(({ period, version }) => version === action.version && (version !== null || period === action.period));

export function Steps({ details, user, actions, bills = [] }: { details: AgreementDetails; user: User; actions: AgreementAction[]; bills?: BillSummary[] }) {
  const { isRunning, run, outcome } = useAction();
  const take: StepProps["take"] = (step) =>
    run(async (report) => {
      const { waitsFor } = await sdk(user, report).actOnAgreement(step);
      // The page says whom the agreement waits for, for as long as that is true.
      return waitsFor.length > 0 ? "Signed." : "Done.";
    });
  // Nodes proceed by themselves, and the only credit from an agreement on account is a small deposit.
  const isRoutine = ({ kind, isAwaited }: AgreementAction) => !isAwaited && (kind === "proceed" || (kind === "withdraw" && details.summary.isOnAccount));
  const needsNoPayment = (action: AgreementAction) => action.kind === "recordPayment" && billsOf(action, bills).length > 0 && billsOf(action, bills).every(isSetOff);
  const isMinor = (action: AgreementAction) => isRoutine(action) || needsNoPayment(action);
  // Ending the agreement is always possible, and must not stand before the steps that are due.
  const ordered = actions.toSorted((one, other) => Number(one.kind === "giveNotice") - Number(other.kind === "giveNotice"));
  const steps = (minor: boolean) => ordered.filter((action) => isMinor(action) === minor).map((action) => <Step key={[action.kind, action.period, action.version, action.offerHash].join()} {...{ details, action, user, bills, take }} />);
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
  const label = <Sentence parts={action.labelParts} isExact />;
  if (kind === "share") return <Share {...props} />;
  if (kind === "acceptEstimate") return <Estimate {...props} />;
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

/** Accepting the estimate can settle a period for good, so the step first shows what that costs. */
function Estimate({ details: { summary, periods }, action, take }: StepProps) {
  const total = periods.find(({ index }) => index === action.period)?.estimate;
  return (
    <details>
      <summary><Sentence parts={action.labelParts} isExact /></summary>
      <p>
        {total && `The period then costs ${money(total, summary.currency)} in all. `}
        {action.waitsFor.length > 0 ? `It is final once ${namesOf(action.waitsFor)} agrees.` : "This cannot be undone."}{" "}
        <button type="button" onClick={() => take(action)}>Confirm</button>
      </p>
    </details>
  );
}

/** Returns a percentage of an amount. For a currency on account, it is rounded down to a whole minor unit, as on chain. */
function shareOf(amount: Amount, percent: string, isOnAccount: boolean): Amount {
  const places = amount.split(".")[1]?.length ?? 0;
  const scale = isOnAccount ? places : places + 4;
  const [whole, fraction = ""] = formatUnits((parseUnits(amount, scale) * parseUnits(percent, 2)) / 10_000n, scale).split(".");
  return [whole, fraction.padEnd(places, "0")].filter(Boolean).join(".");
}

/** Returns a percentage without its sign, which is optional. */
const numberOf = (share: string) => share.split("%")[0]?.trim() ?? "";

function Share({ details: { summary, periods, referee, payees }, action, user, take }: StepProps) {
  const clock = useClock();
  const company = useCompany();
  const [typed, setTyped] = useState("");
  const percent = numberOf(typed);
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
          {nameOf(account)} proposes {shares.map((share) => withUnit(numberOf(share), "%")).join("; ")} for {payee}{shares.length === 1 && worth(numberOf(shares.join()))}.
          {!isReferee && ![user.account, company].includes(account.address.toLowerCase() as Hex) && <button type="button" class="primary" onClick={() => share(shares)}>Agree and settle</button>}
        </p>
      ))}
      <div class="grid">
        <NumberInput
          place={{ value: typed, set: setTyped }}
          label={`Share for ${payee} (%)`}
          help={`The rest is not paid. ${isReferee ? "Your ruling is final." : "The share is final once the other party agrees."}`}
          required
          check={(number) => (isValid(numberOf(number)) ? undefined : "Write a share from 0 to 100, with up to two decimal places.")}
        />
      </div>
      <button type="submit" class="primary">{isReferee ? "Award" : "Propose"} {isValid(percent) ? withUnit(percent, "%") : "a share"}{worth(percent)}</button>
    </form>
  );
}

const unsigned = (amount: Amount | null) => amount && amount.replace("-", "");

/** Says what a bank statement should show for a bill. */
function Expected({ bill }: { bill: BillSummary }) {
  const { gross, payable, setOff, currency } = bill;
  const others = setOff?.startsWith("-") ? "invoices" : "credit notes";
  return (
    <p>
      {gross ? `The total is ${money(unsigned(gross), currency)} with VAT. ` : "There is no invoice, so this includes no VAT. "}
      {isNonzero(setOff) && `${money(unsigned(setOff), currency)} is set off against open ${others}. `}
      {isSetOff(bill) ? "Nothing is left to pay. Record a payment only if the money has been sent anyway." : payable !== gross && `That leaves ${money(unsigned(payable), currency)} to pay.`}
    </p>
  );
}

/** A bank statement has an invoice's number and its total with VAT, so the step names both. */
function Payment({ details: { summary }, action, bills, take }: StepProps) {
  const [reference, set] = useState<string>();
  const [reveal, setReveal] = useState(false);
  const company = useCompany();
  const all = billsOf(action, bills);
  const paidToUs = all.filter(({ supplier }) => supplier.address.toLowerCase() === company);
  const own = paidToUs.length > 0 ? paidToUs : all;
  const bill = own.length === 1 ? own[0] : undefined;
  const number = bill?.invoiceNumber;
  const isRefund = !!bill?.amount?.startsWith("-");
  const isReduced = own.some((one) => isNonzero(one.setOff) && !isSetOff(one));
  const record = (setOff: boolean) => take({ kind: "recordPayment", agreement: summary.id, period: action.period ?? undefined, version: action.version ?? undefined, reference, reveal, setOff });
  const others = `${isRefund ? "invoices" : "credit notes"} that are set off`;
  const verb = isRefund ? "has been refunded" : "has arrived";
  return (
    <details>
      <summary>{number ? `Record the ${isRefund ? "refund of credit note" : "payment of invoice"} ${number}` : <Sentence parts={action.labelParts} />}</summary>
      <form class="fields" onSubmit={(event) => { event.preventDefault(); record(isReduced); }}>
        {own.map((one) => <Expected key={one.payee} bill={one} />)}
        <div class="grid"><Input place={{ value: reference, set }} label="Bank reference" help="Optional" /></div>
        {reference && <Check place={{ value: reveal, set: setReveal }} label="Publish this reference. Every member can read it for good." isRequired />}
        <div class="actions">
          <button type="submit" class="primary">{isReduced ? `The rest ${verb}` : `The money ${verb}`}</button>
          {isReduced && <button type="button" onClick={(event) => event.currentTarget.form?.reportValidity() && record(false)}>The whole total {verb}</button>}
        </div>
        {isReduced && <small>Recording the rest also closes the {others}. If the whole total {verb}, they stay open, and you still have to pay them.</small>}
      </form>
    </details>
  );
}
