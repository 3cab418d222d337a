/** A new offer: the choice of terms, the form that fills an offer file, and its review. */
import { useState } from "preact/hooks";
import { pageOf, queryCatalog } from "../catalog";
import { Clock, ClockContext } from "../clock";
import { useAction } from "../components/action";
import { Panel, QueryView } from "../components/layout";
import { KeyPrompt } from "../components/private";
import { save } from "../download";
import { propertyName, timeZone } from "../format";
import { useQuery } from "../live";
import { go, link } from "../router";
import { useUser } from "../wallet";
import { type FormField, type OfferFile, type TermsForm, isInsurance, sdk } from "./client";
import { Input, Labeled, NumberInput, Parameter, type Place, Select, at, blank, listOf, unfold } from "./fields";
import { InvoiceFields, rememberCompanies } from "./invoice";
import { LABELS, leavesOf } from "./labels";
import { Review } from "./review";
import { type Attempt, Unconfirmed, sendOffer } from "./sending";
import { useStored } from "./stored";
import { UserChoice, useCompany, useKnownAccounts } from "./user";

const SUGGESTIONS = 10;
/** The longest text for which the catalog searches. */
const SEARCH_MAX = 64;
/** An offer expires at its start, so the suggested start leaves the other party this many hours. */
const HOURS_TO_ACCEPT = 24;

interface Draft {
  form: TermsForm;
  offer: OfferFile;
}

export function NewOffer() {
  const { user } = useUser();
  const company = useCompany();
  const [draft, setDraft] = useStored<Draft>("offer");
  const [attempt, keep] = useStored<Attempt>("offer.attempt");
  const [sending, setSending] = useState<{ isRunning: boolean; failure?: string }>();
  const [isReviewing, setReviewing] = useState(false);
  const show = (review: boolean) => {
    setReviewing(review);
    scrollTo(0, 0);
  };
  const finish = (agreement: number) => {
    go(link("agreement", agreement));
    if (draft) rememberCompanies(draft.offer);
    setDraft(undefined);
    keep(undefined);
  };
  if (attempt && !sending?.isRunning) {
    const change = (next?: Attempt) => {
      keep(next);
      setReviewing(false);
    };
    return <><header class="title"><h1>Your offer</h1><UserChoice /></header><Unconfirmed {...{ attempt, user }} failure={sending?.failure} keep={change} onMade={finish} /></>;
  }
  return (
    <ClockContext.Provider value={Clock.of(draft?.offer.timeZone ?? "UTC")}>
      <header class="title">
        <h1>{isReviewing ? "Review your offer" : draft ? `New offer: ${draft.form.title}` : "New offer"}</h1>
        {draft && <button type="button" onClick={() => (isReviewing ? show(false) : setDraft(undefined))}>{isReviewing ? "Back to the form" : "Start over"}</button>}
        <UserChoice />
      </header>
      {!isReviewing && <KeyPrompt />}
      {!draft ? <TermsChoice supplier={company} isReady={!user || !!company} onChoice={setDraft} /> : isReviewing && user ? (
        <Review
          key={user.account}
          label="Sign and send the offer"
          form={draft.form}
          load={(overrides) => sdk(user).draftAgreement({ offer: draft.offer, overrides })}
          sign={async (review, report) => {
            setSending({ isRunning: true });
            try {
              finish(await sendOffer(review, user, report, keep));
            } catch (error) {
              setSending({ isRunning: false, failure: (error as { message?: string } | undefined)?.message });
              throw error;
            }
          }}
        />
      ) : (
        <form class="fields" onInvalidCapture={unfold} onSubmit={(event) => { event.preventDefault(); show(true); }}>
          <OfferFields {...draft} onChange={(offer) => setDraft({ ...draft, offer })} />
          <div class="actions">
            <button type="submit" class="primary" disabled={!user}>Review the offer</button>
            <button type="button" onClick={() => save(draft.offer.title ?? "offer", "json", [JSON.stringify(draft.offer, null, 2)], "application/json")}>Save as a file</button>
            <small>{user ? "You sign nothing yet." : "Choose a wallet at the top first."}</small>
          </div>
        </form>
      )}
    </ClockContext.Provider>
  );
}

/** Keeps a bare number such as 25.000 as its text, which can mean twenty-five thousand. The node then checks it. */
const keepThreePlaces = (_: string, value: unknown, context?: { source?: string }) => (typeof value === "number" && /\.\d{3}$/.test(context?.source ?? "") ? context?.source : value);

function TermsChoice({ supplier, isReady, onChoice }: { supplier?: string; isReady: boolean; onChoice: (draft: Draft) => void }) {
  const query = useQuery("forms", () => sdk().getTermsForms());
  const { run, outcome } = useAction();
  const begin = (form: TermsForm, terms: OfferFile["terms"]) => {
    const { currency = "EUR", period = "1 month", periods, parameters = blank({ ...form, kind: "group" }) as OfferFile["parameters"], sources = [{}] } = form.example ?? {};
    const start = Clock.of().input(Math.ceil(Date.now() / 3_600_000 + HOURS_TO_ACCEPT) * 3_600);
    onChoice({ form, offer: { terms, title: form.title, supplier: isInsurance(terms) ? undefined : supplier, currency, timeZone, start, period, periods, parameters, sources: sources.map(() => ({})) } });
  };
  const open = async (file: File) => {
    const json = JSON.parse(await file.text(), keepThreePlaces);
    // Foundry puts the code into an object, and Hardhat does not.
    const terms = json.terms ?? { abi: json.abi, bytecode: json.bytecode?.object ?? json.bytecode, units: json.units };
    const form = typeof terms === "string" ? (await sdk().getTermsForms()).find(({ name }) => name === terms) : terms.abi && (await sdk().getTermsForms(terms))[0];
    if (!form) throw new Error("The file must be a compiled contract, or an offer whose terms are a template or have an abi.");
    if (json.terms) onChoice({ form, offer: json });
    else begin(form, terms);
  };
  return (
    <>
      <p class="lead">What is the payment for?</p>
      <QueryView query={query}>
        {(forms) => <div class="templates">{forms.map((form) => <button key={form.name} type="button" disabled={!isReady} onClick={() => begin(form, form.name)}><strong>{form.title}</strong><span class="muted">{form.description}</span></button>)}</div>}
      </QueryView>
      <Panel title="A saved offer, or your own terms">
        <div class="fields">
          <Labeled label="Open a file" help="An offer file, or terms that were compiled with Foundry or Hardhat.">
            {(attributes) => <input {...attributes} type="file" accept=".json" onChange={({ currentTarget: { files } }) => files?.[0] && run(() => open(files[0] as File))} />}
          </Labeled>
        </div>
        {outcome}
      </Panel>
    </>
  );
}

/** Asks for the meaning of the integers of custom terms, which an ABI does not have. */
function Units({ form, place, sources }: { form: TermsForm; place: Place; sources: number }) {
  const readings = Array.from({ length: sources }, (_, index) => [`source ${index}`, `a reading of device ${index + 1}`]);
  const choices = [["", "a whole number"], ["money", "an amount of money"], ["duration", "a duration"], ...readings];
  return (
    <>
      {leavesOf(form.fields).filter(([, { kind, unit }]) => kind === "number" && !unit).map(([path, { label }]) => (
        <Labeled key={path} label={`${label} is`} help="A whole number reaches the terms unchanged. Terms count money in its smallest unit, so 250 would be 250 cents.">
          {(attributes) => <select {...attributes} value={String(at(place, path).value ?? "")} onChange={(event) => at(place, path).set(event.currentTarget.value)}>{choices.map(([value, text]) => <option key={value} value={value}>{text}</option>)}</select>}
        </Labeled>
      ))}
    </>
  );
}

/** Returns whether a form shows a parameter without folding it away. A customer's review objects to a shipment without an origin. */
export const isMain = (form: TermsForm, { name, isOptional }: FormField): boolean => !isOptional || name === "origin" || name in (form.example?.parameters ?? {});

/** `unset` is the text for leaving the choice open. */
export function BearerFields({ bearer, cap, currency, unset }: { bearer: Place; cap: Place; currency: string; unset: string }) {
  const choices: [string, string][] = [["", unset], ["supplier", "The supplier: the least is paid"], ["customer", "The customer: the most is paid"], ["neither", "Neither: the estimate is paid"]];
  return (
    <>
      <Select place={bearer} label={LABELS.gapsBorneBy} choices={choices} help="This applies if a gap leaves the amount open, and no one decides. The review shows what it can cost." />
      <NumberInput place={cap} label={`${LABELS.gapCap} (${currency})`} help="Optional. It limits that party’s loss per period, compared with the estimate." />
    </>
  );
}

/** The choice is text in the form, and a boolean or absent in the offer. */
function ConfidentialField({ place }: { place: Place }) {
  const choices: [string, string][] = [["", "If a device is private"], ["true", "Yes"], ["false", "No, all members see them"]];
  const set = (choice: unknown) => place.set(choice === "" ? undefined : choice === "true");
  return <Select place={{ value: place.value, set }} label={LABELS.confidential} choices={choices} help="Amounts can give private readings away. An escrow cannot hide them, so with a private device it needs a no." />;
}

function OfferFields({ form: initial, offer, onChange }: Draft & { onChange: (offer: OfferFile) => void }) {
  const custom = typeof offer.terms === "string" ? undefined : { abi: offer.terms.abi, units: offer.terms.units };
  const form = useQuery(`form ${JSON.stringify(custom)}`, async () => custom && sdk().getTermsForms(custom)).value?.[0] ?? initial;
  const field = (name: keyof OfferFile) => at({ value: offer, set: onChange }, name);
  const currency = offer.currency?.startsWith("0x") ? "tokens" : offer.currency;
  const labeled = (name: keyof OfferFile & keyof typeof LABELS) => ({ place: field(name), label: LABELS[name] });
  const parameters = (main: boolean) => form.fields.filter((one) => isMain(form, one) === main).map((one) => <Parameter key={one.name} field={one} place={at(field("parameters"), one.name)} currency={currency} />);
  return (
    <>
      <Panel title="Parties">
        <div class="grid">
          <AccountField place={field("supplier")} label="Supplier" help={isInsurance(offer.terms) ? "The insured, who gets the payout." : "Is paid."} />
          <AccountField place={field("customer")} label="Customer" help={isInsurance(offer.terms) ? "The insurer, who pays." : "Pays."} />
          <AccountField place={field("referee")} label="Referee" none="No one" help="A person who divides an amount that the readings leave open." />
          <AccountField place={field("arbiter")} label="Arbiter" none="The validators" help="Recomputes a disputed bill. Private devices and confidential prices need a third member." />
        </div>
      </Panel>
      <Panel title="Order">
        <div class="grid">
          <Input place={field("title")} label="Title" help="Include the ID of a private device, so that the other party can verify it. A title cannot be erased." />
          <Input {...labeled("orderReference")} />
          <Input place={field("start")} label="Start" type={/^(\d{4}-..-..T..:..(:..)?)?$/.test(offer.start ?? "") ? "datetime-local" : undefined} help={`Time in ${offer.timeZone ?? "UTC"}. The other party must accept before then. Without a start, it starts now and leaves 15 minutes for that.`} />
          <Input place={field("period")} label="Length of a period" required help="Such as 24h or 1 month. Each period has its own bill." />
          <Input place={field("periods")} label="Number of periods" type="count" placeholder="1" />
          {(offer.periods ?? 1) > 1 && <Input {...labeled("minimumTerm")} placeholder="none" help="Such as 12 months. Until then, no party can end the agreement alone." />}
          {(offer.periods ?? 1) > 1 && <Input {...labeled("notice")} placeholder="none" help="Such as 30d, before the end of a period." />}
          <Input place={field("currency")} label="Currency" required help="A code such as EUR is paid by invoice. With ether or a token’s address, the customer pays into an escrow first." />
          <ConfidentialField place={field("confidential")} />
        </div>
      </Panel>
      <Sources form={form} place={field("sources")} items={offer.items?.length ?? 0} />
      <Panel title="Terms">
        {form.example && <p class="note">Replace the example values with your own.</p>}
        <div class="grid">
          {custom && <Units form={initial} place={at(field("terms"), "units")} sources={offer.sources?.length ?? 0} />}
          {parameters(true)}
          <BearerFields bearer={field("gapsBorneBy")} cap={field("gapCap")} currency={currency} unset="As usual for these terms" />
        </div>
        {!form.fields.every((one) => isMain(form, one)) && <details><summary>More terms and assumptions</summary><div class="grid">{parameters(false)}</div></details>}
        <details>
          <summary>Deadlines and limits</summary>
          <div class="grid">
            <Input {...labeled("expiry")} placeholder="the start" help="A date such as 2027-03-01, or a delay such as +2h." />
            <Input {...labeled("waitingTime")} placeholder="4d" />
            <Input {...labeled("responseTime")} placeholder="1h" />
            <Input {...labeled("rulingTime")} placeholder="30d" />
            <Input {...labeled("correctionTime")} placeholder="365d" />
            <NumberInput place={field("tolerance")} label="Tolerance" placeholder="0.5%" help="The largest uncertainty at which the estimate is paid." />
            <NumberInput place={field("lowest")} label={`Lowest amount per period (${currency})`} />
            <NumberInput place={field("highest")} label={`Highest amount per period (${currency})`} />
            <Input {...labeled("timeZone")} placeholder="UTC" />
          </div>
        </details>
        <details hidden={isInsurance(offer.terms)}>
          <summary>Invoice details</summary>
          <InvoiceFields offer={offer} place={field("invoice")} />
        </details>
      </Panel>
    </>
  );
}

/** A choice among the members' accounts, or any address. `none` is the text for no account, if that is allowed, and `special` is a further choice. */
export function AccountField({ place, label, help, none, special }: { place: Place; label: string; help: string; none?: string; special?: [string, string] }) {
  const { companies, others } = useKnownAccounts();
  const known = special ? [special, ...companies] : companies;
  const options = (accounts: [string, string][]) => accounts.map(([account, name]) => <option key={account} value={account}>{name}</option>);
  const value = String(place.value ?? "").toLowerCase();
  const isOther = value !== "" && ![...known, ...others].some(([account]) => account === value);
  return (
    <div>
      <Labeled label={label} help={help}>
        {(attributes) => (
          <select {...attributes} required={!none} value={isOther ? "0x" : value} onChange={(event) => place.set(event.currentTarget.value)}>
            <option value="">{none ?? "Choose"}</option>
            {options(known)}
            {others.length > 0 && <optgroup label="Single accounts of members">{options(others)}</optgroup>}
            <option value="0x">Another account</option>
          </select>
        )}
      </Labeled>
      {isOther && <Input place={place} label={`${label}’s address`} />}
    </div>
  );
}

/** Returns what the source at an index can be. After a repeated source, it is either another one of those or one of the following kinds. */
function kindsOf({ sources }: TermsForm, index: number): TermsForm["sources"] {
  const repeated = sources.findIndex(({ isRepeated }) => isRepeated);
  return repeated >= 0 && index > repeated ? sources.slice(repeated) : sources.slice(index, index + 1);
}

export const sourceLabel = (form: TermsForm, index: number): string => kindsOf(form, index).map(({ label }) => label).join(" or ") || "Source";

function Sources({ form, place, items }: { form: TermsForm; place: Place; items: number }) {
  const sources = listOf(place);
  return (
    <Panel title="Devices">
      {items > 0 && <p class="note">The file lists separately billed items, which can name their own devices and prices. The review shows them.</p>}
      <div class="grid">
        {sources.map((_, index) => (
          <fieldset key={index} class="grid">
            <legend>{index + 1}. {sourceLabel(form, index)}</legend>
            <small class="whole">{kindsOf(form, index).map(({ help }) => help).join(" ")}</small>
            <SourceFields place={at(place, index)} required={items === 0} />
          </fieldset>
        ))}
      </div>
      <div class="actions">
        {(form.sources.length === 0 || kindsOf(form, sources.length).length > 0) && <button type="button" class="small" onClick={() => place.set([...sources, {}])}>Add a device</button>}
        {sources.length > Math.max(1, form.sources.filter(({ isOptional }) => !isOptional).length) && <button type="button" class="small" onClick={() => place.set(sources.slice(0, -1))}>Remove the last device</button>}
      </div>
    </Panel>
  );
}

export function SourceFields({ place, required }: { place: Place; required: boolean }) {
  const text = String(at(place, "device").value ?? "");
  const things = useQuery(`devices ${text}`, () => queryCatalog("pervade_getCatalog", { text: text.slice(0, SEARCH_MAX), ...pageOf(0, SUGGESTIONS) })).value?.things ?? [];
  const chosen = things.find(({ id }) => id === text);
  const values = chosen?.values ?? [];
  // An offer needs the ID. Anyone can give a device any name, so the user chooses among the namesakes.
  const namesakes = chosen ? [] : things.filter(({ title }) => title && title.toLowerCase() === text.trim().toLowerCase());
  return (
    <>
      <Input place={at(place, "device")} label="Device" required={required} placeholder="Search by name or ID" suggestions={things.map(({ id, title }) => [id, title ?? undefined])} />
      <Input place={at(place, "property")} label="Reading" placeholder="The only one that fits" suggestions={values.map(({ iri, property }) => [iri ?? property, propertyName(iri, property)])} />
      <Input place={at(place, "subject")} label="Sensor" placeholder="Only if it has several" />
      {namesakes.length > 0 && <p class="whole actions"><small>That is a name. Choose the device by its ID:</small>{namesakes.map(({ thing, id }) => <button key={thing} type="button" class="small" onClick={() => at(place, "device").set(id)}>{id}</button>)}</p>}
    </>
  );
}
