/** The review before an offer or an acceptance. The user signs exactly the transactions of the review on the screen. */
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { useClock } from "../clock";
import { useAction } from "../components/action";
import { Panel } from "../components/layout";
import { Account } from "../components/names";
import { PriceKeyForm, needsKey } from "../components/private";
import { FieldLabels, type Part, Sentence } from "../components/sentence";
import { ether, plural, shorten } from "../format";
import { useQuery } from "../live";
import { useUser } from "../wallet";
import { Lines } from "./bill";
import { type AgreementReview, type Hex, type ReviewFact, type ReviewSection, type TermsForm, isNonzero, money, sdk } from "./client";
import { explain, labelOf } from "./labels";

const CASES: Record<string, string> = {
  recent: "With the recent readings", perfect: "If all goes well", lossy: "If a few readings are lost", outage: "If the connection fails for a while",
  withheld: "If bad readings are withheld", bad: "If it goes badly", silent: "If no readings arrive",
};

/** Addresses and hashes stay complete, because an abbreviation can be forged. */
const show = (parts: Part[]) => <Sentence parts={parts} isExact />;

/** Lists facts. The path that nested parameters share, such as "Registers / Counter", becomes their heading. */
function Facts({ facts }: { facts: ReviewFact[] }) {
  const groups = new Map<string, [ComponentChildren, ComponentChildren][]>([["", []]]);
  const unset = new Set<string>();
  for (const { group, nameParts, valueParts, isUnset } of facts) {
    if (isUnset && group) unset.add(group);
    else groups.set(group ?? "", [...(groups.get(group ?? "") ?? []), [show(nameParts), show(valueParts)]]);
  }
  for (const group of unset) groups.get("")?.push([group, "none"]);
  return <>{[...groups].map(([path, own]) => <div key={path}>{path && <h3 class="group">{path}</h3>}<dl class="facts">{own.map(([name, value], index) => <div key={index}><dt>{name}</dt><dd>{value}</dd></div>)}</dl></div>)}</>;
}

export const Sections = ({ sections }: { sections: ReviewSection[] }) => (
  <div class="flow">{sections.map(({ title, facts }, index) => <Panel key={index} title={title}><Facts facts={facts} /></Panel>)}</div>
);

interface ReviewProps {
  load(overrides: string[]): Promise<AgreementReview>;
  sign(review: AgreementReview, report: (progress: string) => void): Promise<unknown>;
  /** The text of the button that signs. Without it, the user has nothing to sign. */
  label?: string;
  /** The form of the terms, whose labels name the parameters. The default is those of all templates. */
  form?: TermsForm;
  /** The other steps that the user can take instead. */
  children?: ComponentChildren;
}

export function Review(props: ReviewProps) {
  const { value: templates = [] } = useQuery("forms", () => sdk().getTermsForms());
  const forms = props.form ? [props.form] : templates;
  return <FieldLabels.Provider value={(path) => labelOf(path, forms)}><Decision {...props} forms={forms} /></FieldLabels.Provider>;
}

function Decision({ load, sign, label, forms, children }: ReviewProps & { forms: TermsForm[] }) {
  const { user } = useUser();
  const [{ review, error }, setResult] = useState<{ review?: AgreementReview; error?: Error }>({});
  const clock = useClock();
  const [accepted, setAccepted] = useState<string[]>([]);
  const [isBusy, setBusy] = useState(true);
  const { isRunning, run, outcome } = useAction();
  const reload = async (overrides: string[]) => {
    setBusy(true);
    setResult(await load(overrides).then((review) => ({ review }), (error) => ({ error })));
    setBusy(false);
  };
  useEffect(() => void reload([]), []);
  const again = <p><button type="button" disabled={isBusy} onClick={() => reload(accepted)}>Review again</button></p>;
  if (needsKey(error)) return <PriceKeyForm />;
  if (error) return <><p class="problem" role="alert">{explain(error, clock, user?.account, forms)}</p>{again}{children}</>;
  if (!review) return <div class="loading" role="status" aria-label="Rehearsing the offer" />;

  const findings = (severity: string) => review.findings.filter((finding) => finding.severity === severity);
  const risks = [...new Set(findings("override").map(({ code }) => code))];
  const covers = (codes: string[]) => risks.every((code) => codes.includes(code));
  const toggle = (code: string) => {
    const next = accepted.includes(code) ? accepted.filter((other) => other !== code) : [...accepted, code];
    setAccepted(next);
    if (covers(next) && !review.isApproved) void reload(next);
  };
  const finish = () => {
    setBusy(true);
    scrollTo(0, 0);
  };
  // Some transactions may have succeeded before a failure, so the next attempt needs a new list.
  const submit = () => run((report) => sign(review, report).then(finish, (reason) => reload(accepted).then(() => Promise.reject(reason))));
  const trust = (subject: Hex) => run((report) => sdk(user, report).actOnAgreement({ kind: "trust", trust: { subject, isTrusted: true } }).then(() => reload(accepted)));
  // The table has all changes, so the sentences that list the first ones for the command line are left out.
  const summary = review.summaryParts.filter((parts) => parts.some(({ type }) => type !== "hint"));
  const decision = (
    <div class="fields" aria-busy={isBusy}>
      {risks.length > 0 && <p>To sign, check each risk that you accept.</p>}
      {risks.map((code) => {
        const own = findings("override").filter((finding) => finding.code === code);
        return (
          <div key={code} class="stack">
            <label class="check notice">
              <input type="checkbox" name={code} checked={accepted.includes(code)} disabled={isBusy || isRunning} onChange={() => toggle(code)} />
              <span>{own.map(({ message, messageParts }) => <span key={message} class="line">{show(messageParts)}</span>)}</span>
            </label>
            {code === "unknown-mapping" && <small>A mapping turns a device’s messages into readings. You can read it below, under “Whom you must trust”.</small>}
            {[...new Set(own.flatMap((finding) => finding.trust ?? []))].map((subject) => (
              <p key={subject} class="actions">
                <button type="button" class="small" disabled={isBusy || isRunning} onClick={() => trust(subject)}>Trust {shorten(subject)} from now on</button>
                <small>Once you have checked it, no later review asks again.</small>
              </p>
            ))}
          </div>
        );
      })}
      {findings("error").length > 0 && <><p>The errors at the top prevent signing.</p>{again}</>}
      <button type="button" class="primary" disabled={isBusy || isRunning || !review.isApproved || !covers(accepted)} onClick={submit}>{label}</button>
      {review.awaited.length > 0 && <p class="note">It then waits for {review.awaited.map(({ address }, index) => <span key={address}>{index > 0 && " and "}<Account address={address} /></span>)}.</p>}
    </div>
  );
  return (
    <>
      {label && findings("error").map(({ message, messageParts }) => <p key={message} class="problem" role="alert">{show(messageParts)}</p>)}
      <Panel title="Summary" more={<small>Times in {clock.zone}</small>}>
        <ul class="summary-list">{summary.map((sentence, index) => <li key={index}>{show(sentence)}</li>)}</ul>
        {review.changes.length > 0 && (
          <table class="changes">
            <thead><tr><th>What changes</th><th>Before</th><th>After</th></tr></thead>
            <tbody>{review.changes.map(({ labelParts, beforeParts, afterParts }, index) => <tr key={index}><td>{show(labelParts)}</td><td>{show(beforeParts)}</td><td>{show(afterParts)}</td></tr>)}</tbody>
          </table>
        )}
      </Panel>
      {label ? <Panel title="Your decision">{decision}{outcome}{children}</Panel> : children}
      <Details review={label ? review : { ...review, transactions: [] }} notes={findings("note").map(({ messageParts }) => messageParts)} />
    </>
  );
}

function Details({ review, notes }: { review: AgreementReview; notes: Part[][] }) {
  const { rehearsals, sections, trustParts, mappings, transactions, offerHash } = review;
  const fold = (title: string, content: ComponentChildren) => <details class="fold"><summary>{title}</summary>{content}</details>;
  const sentences = (all: Part[][]) => <ul class="steps">{all.map((sentence, index) => <li key={index}>{show(sentence)}</li>)}</ul>;
  return (
    <>
      {notes.length > 0 && fold(`${plural(notes.length, "thing")} to know`, <div class="panel">{sentences(notes)}</div>)}
      {rehearsals.length > 0 && fold("What one period would pay", <Rehearsals review={review} />)}
      {fold("All terms", <Sections sections={sections} />)}
      {fold("Whom you must trust", (
        <div class="panel">
          {sentences(trustParts)}
          {mappings.map(({ id, name, document, model }) => name ? <p key={id} class="note">Messages are decoded with the bundled mapping {name}.</p> : (
            <details key={id}><summary>How messages are decoded (mapping {shorten(id)})</summary><pre tabIndex={0}>{document}{"\n\n"}{model}</pre></details>
          ))}
        </div>
      ))}
      {transactions.length > 0 && fold("What your wallet will sign", (
        <div class="panel">
          <ol class="steps">{transactions.map(({ descriptionParts, value }, index) => <li key={index}>{show(descriptionParts)}{BigInt(value) > 0n && <small> (sends {ether(value, 18)})</small>}</li>)}</ol>
          <p class="note">The text that you sign has the hash <span class="hash">{offerHash}</span>.</p>
        </div>
      ))}
    </>
  );
}

function Rehearsals({ review: { rehearsals, currency, tolerance, largestGain } }: { review: AgreementReview }) {
  return (
    <div class="panel">
      {rehearsals.map(({ name, descriptionParts, lines, amounts, failure }, index) => (
        <details key={index} class="case">
          <summary>
            <span>{CASES[name] ?? name}<small class="line">{failure ?? show(descriptionParts)}</small></span>
            <span class="aside">{amounts ? <><strong>{money(amounts.due, currency)}</strong>{isNonzero(amounts.held) && <small class="line">plus {money(amounts.held, currency)} held; {money(amounts.byDefault, currency)} in all if no one decides</small>}</> : <small>Not rehearsed</small>}</span>
          </summary>
          {amounts ? <Lines lines={lines} amounts={amounts} currency={currency} /> : <p>{show(descriptionParts)}</p>}
        </details>
      ))}
      <p class="note">
        If missing readings make the bill uncertain by up to {money(tolerance, currency)}, the estimate is paid. A larger uncertain amount is held until people divide it.
        {largestGain !== null && ` In a search, withholding readings gained up to ${money(largestGain, currency)}. These terms may allow more.`}
      </p>
    </div>
  );
}
