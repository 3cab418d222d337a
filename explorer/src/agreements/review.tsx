/** The review before an offer or an acceptance. The user signs exactly the transactions of the review on the screen. */
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import { useClock } from "../clock";
import { useAction } from "../components/action";
import { DetailList, Panel } from "../components/layout";
import { PriceKeyForm, needsKey } from "../components/private";
import { ether, plural, shorten } from "../format";
import { useQuery } from "../live";
import { useUser } from "../wallet";
import { Lines } from "./bill";
import { type AgreementReview, type Hex, type ReviewSection, isNonzero, money, namesOf, sdk, useSpelling } from "./client";
import { labeled } from "./labels";

const CASES: Record<string, string> = {
  recent: "With the recent readings", perfect: "If all goes well", lossy: "If a few readings are lost", outage: "If the connection fails for a while",
  withheld: "If bad readings are withheld", bad: "If it goes badly", silent: "If no readings arrive",
};

/** The last sentence of a finding that trust can remove. A button takes its place. */
const COMMAND_HINT = / To accept it in all offers[^]*$/;

/** Sets addresses and hashes in small print. They stay complete, because an abbreviation can be forged. */
function readable(text: string, spell: (text: string) => string) {
  return text.split(/(\(?0x[0-9a-f]{40,}\)?)/i).map((part, index) => (index % 2 ? <small key={index} class="hash">{part}</small> : spell(part)));
}

/** Lists facts. The path that nested parameters share, such as "Registers / Counter", becomes their heading. */
function Facts({ facts, currency }: { facts: ReviewSection["facts"]; currency: string }) {
  const spell = useSpelling(currency);
  const groups = new Map<string, ReviewSection["facts"]>([["", []]]);
  for (const { label, value } of facts) {
    const [, path = "", name = label] = /^(.+) \/ (.+)$/.exec(label) ?? [];
    groups.set(path, [...(groups.get(path) ?? []), { label: name, value: value === '""' ? "none" : value }]);
  }
  // A trip without an origin has the coordinates zero, which would read as a place.
  if (groups.get("Origin")?.filter(({ value }) => value === "0 °").length === 2) {
    groups.delete("Origin");
    groups.get("")?.push({ label: "Origin", value: "none" });
  }
  return <>{[...groups].map(([path, own]) => <div key={path}>{path && <h3 class="group">{path}</h3>}<DetailList items={own.map(({ label, value }) => [label, readable(value, spell)])} /></div>)}</>;
}

export const Sections = ({ sections, currency }: { sections: ReviewSection[]; currency: string }) => (
  <div class="flow">{sections.map(({ title, facts }, index) => <Panel key={index} title={title}><Facts facts={facts} currency={currency} /></Panel>)}</div>
);

interface ReviewProps {
  load(overrides: string[]): Promise<AgreementReview>;
  sign(review: AgreementReview, report: (progress: string) => void): Promise<unknown>;
  /** The text of the button that signs. Without it, the user has nothing to sign. */
  label?: string;
  /** The other steps that the user can take instead. */
  children?: ComponentChildren;
}

export function Review({ load, sign, label, children }: ReviewProps) {
  const { user } = useUser();
  const [{ review, error }, setResult] = useState<{ review?: AgreementReview; error?: Error }>({});
  const { zone } = useClock();
  const { value: forms = [] } = useQuery("forms", () => sdk().getTermsForms());
  const spell = useSpelling(review?.currency ?? "");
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
  if (error) return <><p class="problem" role="alert">{spell(error.message.replace(/^account: 0x\w+ may /, "You may "))}</p>{again}{children}</>;
  if (!review) return <div class="loading" role="status" aria-label="Rehearsing the offer" />;

  const findings = (severity: string) => review.findings.filter((finding) => finding.severity === severity).map((finding) => ({ ...finding, message: labeled(finding.message, forms) }));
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
  const show = (text: string) => readable(text, spell);
  // The table has all changes, so the sentences that list the first ones are left out.
  const summary = review.summary.filter((sentence) => !sentence.startsWith("Read the other ") && !review.changes.some(({ label }) => sentence.startsWith(`${label}: `)));
  const decision = (
    <div class="fields" aria-busy={isBusy}>
      {risks.length > 0 && <p>To sign, check each risk that you accept.</p>}
      {risks.map((code) => {
        const own = findings("override").filter((finding) => finding.code === code);
        return (
          <div key={code} class="stack">
            <label class="check notice">
              <input type="checkbox" name={code} checked={accepted.includes(code)} disabled={isBusy || isRunning} onChange={() => toggle(code)} />
              <span>{own.map(({ message }) => <span key={message} class="line">{show(message.replace(COMMAND_HINT, ""))}</span>)}</span>
            </label>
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
      {review.awaited.length > 0 && <p class="note">It then waits for {namesOf(review.awaited)}.</p>}
    </div>
  );
  return (
    <>
      {label && findings("error").map(({ message }) => <p key={message} class="problem" role="alert">{show(message)}</p>)}
      <Panel title="Summary" more={<small>Times in {zone}</small>}>
        <ul class="summary-list">{summary.map((sentence) => <li key={sentence}>{show(sentence)}</li>)}</ul>
        {review.changes.length > 0 && (
          <table class="changes">
            <thead><tr><th>What changes</th><th>Before</th><th>After</th></tr></thead>
            <tbody>{review.changes.map(({ label, before, after }, index) => <tr key={index}><td>{show(label)}</td><td>{show(before)}</td><td>{show(after)}</td></tr>)}</tbody>
          </table>
        )}
      </Panel>
      {label ? <Panel title="Your decision">{decision}{outcome}{children}</Panel> : children}
      <Details review={label ? review : { ...review, transactions: [] }} notes={findings("note").map(({ message }) => message)} />
    </>
  );
}

function Details({ review, notes }: { review: AgreementReview; notes: string[] }) {
  const { rehearsals, sections, trust, mappings, transactions, offerHash, currency } = review;
  const spell = useSpelling(currency);
  const fold = (title: string, content: ComponentChildren) => <details class="fold"><summary>{title}</summary>{content}</details>;
  const sentences = (all: string[]) => <ul class="steps">{all.map((sentence) => <li key={sentence}>{readable(sentence, spell)}</li>)}</ul>;
  return (
    <>
      {notes.length > 0 && fold(`${plural(notes.length, "thing")} to know`, <div class="panel">{sentences(notes)}</div>)}
      {rehearsals.length > 0 && fold("What one period would pay", <Rehearsals review={review} />)}
      {fold("All terms", <Sections sections={sections} currency={currency} />)}
      {fold("Whom you must trust", (
        <div class="panel">
          {sentences(trust)}
          {mappings.map(({ id, name, document, model }) => name ? <p key={id} class="note">Messages are decoded with the bundled mapping {name}.</p> : (
            <details key={id}><summary>How messages are decoded (mapping {shorten(id)})</summary><pre tabIndex={0}>{document}{"\n\n"}{model}</pre></details>
          ))}
        </div>
      ))}
      {transactions.length > 0 && fold("What your wallet will sign", (
        <div class="panel">
          <ol class="steps">{transactions.map(({ description, value }, index) => <li key={index}>{readable(description, spell)}{BigInt(value) > 0n && <small> (sends {ether(value, 18)})</small>}</li>)}</ol>
          <p class="note">The text that you sign has the hash <span class="hash">{offerHash}</span>.</p>
        </div>
      ))}
    </>
  );
}

function Rehearsals({ review: { rehearsals, currency, tolerance, largestGain } }: { review: AgreementReview }) {
  const spell = useSpelling(currency);
  return (
    <div class="panel">
      {rehearsals.map(({ name, description, lines, amounts, failure }, index) => (
        <details key={index} class="case">
          <summary>
            <span>{CASES[name] ?? name}<small class="line">{failure ?? spell(description)}</small></span>
            <span class="aside">{amounts ? <><strong>{money(amounts.due, currency)}</strong>{isNonzero(amounts.held) && <small class="line">plus {money(amounts.held, currency)} held; {money(amounts.byDefault, currency)} in all if no one decides</small>}</> : <small>Not rehearsed</small>}</span>
          </summary>
          {amounts ? <Lines lines={lines} amounts={amounts} currency={currency} /> : <p>{description}</p>}
        </details>
      ))}
      <p class="note">
        If missing readings make the bill uncertain by up to {money(tolerance, currency)}, the estimate is paid. A larger uncertain amount is held until people divide it.
        {largestGain !== null && ` In a search, withholding readings gained up to ${money(largestGain, currency)}. These terms may allow more.`}
      </p>
    </div>
  );
}
