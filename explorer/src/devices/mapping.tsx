/** The parts of a form in which the user checks and adjusts the node's draft of a mapping. */
import { useState } from "preact/hooks";
import { SEMANTICS, readPrecompile, topic } from "../chain";
import { Badge, Empty } from "../components/layout";
import { dateTime, displayed, propertyName } from "../format";
import { useQuery } from "../live";
import { newestLogs } from "../queries";
import type { Observation } from "../types";
import type { Choices, Draft, DraftField, DraftState, MessagePreview } from "./draft";

const EXAMPLE = '{"temperature": 4.5, "humidity": 61}';
/** The number of models on chain that are offered at first, and that each request for older ones adds. */
const MODELS_STEP = 32;
/** The UCUM codes of common units, with the symbols that people know. The mapping document can have any other. */
const UNITS: Record<string, string> = {
  Cel: "°C", "[degF]": "°F", K: "K", "%": "%", Pa: "Pa", hPa: "hPa", kPa: "kPa", bar: "bar", "[psi]": "psi", "[ppm]": "ppm",
  "W.h": "Wh", "kW.h": "kWh", "MW.h": "MWh", W: "W", kW: "kW", V: "V", mV: "mV", A: "A", mA: "mA", Hz: "Hz",
  L: "liters", m3: "m³", kg: "kg", mm: "mm", m: "m", km: "km", "m/s": "m/s", "km/h": "km/h", "[mi_i]/h": "mph", lx: "lux", s: "seconds", "/min": "per minute", "1": "a plain count",
};
const DOUBTS = { assumed: "guessed: check it", name: "taken from its name", unknown: "unit unknown" };

interface FormProps {
  choices: Choices;
  state: DraftState;
  onChange(choices: Choices): void;
}

const nameOf = (iri: string): string => propertyName(iri, "0x");
const shortPath = (path: string): string => path.replace(/^\$\./, "");

export function Examples({ choices, onChange }: Omit<FormProps, "state">) {
  return (
    <label>
      Messages from the device
      <textarea rows={5} spellcheck={false} placeholder={EXAMPLE} value={choices.examples ?? ""} onInput={(event) => onChange({ ...choices, examples: event.currentTarget.value })} />
    </label>
  );
}

async function modelsOnChain(limit: number): Promise<{ models: [id: string, iri: string][]; hasOlder: boolean }> {
  const { logs, next } = await newestLogs({ address: SEMANTICS, topics: [topic(SEMANTICS, "ModelDefined")] }, limit);
  const named = logs.map(async ({ topics: [, id = "0x"] }): Promise<[string, string]> => [id, (await readPrecompile<[string]>(SEMANTICS, "modelOf", [id]))[0]]);
  return { models: await Promise.all(named), hasOlder: !!next };
}

function ModelChoice({ choices, state: { draft }, onChange }: FormProps) {
  const [limit, setLimit] = useState(MODELS_STEP);
  const { value: onChain } = useQuery(`${limit} models on chain`, () => modelsOnChain(limit));
  return (
    <>
      <label>
        Model
        <select value={choices.model ?? ""} onChange={(event) => onChange({ ...choices, model: event.currentTarget.value || undefined, properties: undefined })}>
          <option value="">automatic</option>
          <optgroup label="Bundled">{draft?.models.map((iri) => <option key={iri} value={iri}>{iri}</option>)}</optgroup>
          <optgroup label="On chain">{onChain?.models.map(([id, iri]) => <option key={id} value={id}>{iri} ({id.slice(0, 6)})</option>)}</optgroup>
        </select>
      </label>
      {onChain?.hasOlder && <p class="actions"><button type="button" class="small" onClick={() => setLimit(limit + MODELS_STEP)}>List older models too</button></p>}
    </>
  );
}

export function MappingFields({ choices, state, onChange }: FormProps) {
  const { draft } = state;
  const isDrafted = choices.document === undefined && !choices.mapping;
  const select = (label: string, value: string, options: [value: string, text: string][], set: (value: string) => Choices) => (
    <label>
      {label}
      <select value={value} onChange={(event) => onChange({ ...choices, ...set(event.currentTarget.value) })}>
        {options.map(([option, text]) => <option key={option} value={option}>{text}</option>)}
      </select>
    </label>
  );
  const paths = (all: string[]) => all.map((path): [string, string] => [path, shortPath(path)]);
  const zones = [...new Set([choices.zone ?? "UTC", "UTC", ...Intl.supportedValuesOf("timeZone")])].map((zone): [string, string] => [zone, zone]);
  return (
    <>
      <div class="fields">
        {draft?.fields.map((field) => <FieldRow key={field.field} field={field} draft={draft} choices={choices} onChange={onChange} />)}
        {draft && draft.totals.length > 0 && select("The meter’s lifetime total, by which agreements bill", choices.total ?? "", [["", "none"], ...paths(draft.totals)], (total) => ({ total: total || undefined }))}
        {draft && draft.times.length > 0 && select("Time of the reading", draft.time ?? "", [["", "when the message arrives"], ...paths(draft.times)], (time) => ({ time }))}
        {draft?.zone && select("Time zone of the device’s clock", choices.zone ?? "", choices.zone ? zones : [["", `as it is: ${draft.zone}`], ...zones], (zone) => ({ zone: zone || undefined }))}
        {draft?.notes.map((note) => <p key={note} class="notice">{note.charAt(0).toUpperCase() + note.slice(1)}.</p>)}
        {isDrafted && <ModelChoice choices={choices} state={state} onChange={onChange} />}
      </div>
      <details>
        <summary>Mapping document</summary>
        <textarea rows={12} spellcheck={false} aria-label="Mapping document" value={shownDocument(choices, draft)} onInput={(event) => onChange({ examples: choices.examples, mapping: choices.mapping, document: event.currentTarget.value })} />
        {choices.document !== undefined && <button type="button" onClick={() => onChange({ ...choices, document: undefined })}>Discard my edits</button>}
      </details>
    </>
  );
}

/** Returns what the user has typed, unless a later choice of a unit or a zone has changed it. */
function shownDocument({ document, units, zone }: Choices, draft?: Draft): string {
  if (document !== undefined && !units && !zone) return document;
  return draft?.document ? JSON.stringify(JSON.parse(draft.document), null, 2) : "";
}

function FieldRow({ field: { field, example, property, unit, unitBasis }, draft, choices, onChange }: Omit<FormProps, "state"> & { field: DraftField; draft: Draft }) {
  const name = shortPath(field);
  const chosen = choices.properties?.[field];
  const set = (member: "units" | "properties", value: string | undefined) => {
    const { [field]: _, ...others } = choices[member] ?? {};
    onChange({ ...choices, [member]: value === undefined ? others : { ...others, [field]: value } });
  };
  const doubt = chosen !== "" && DOUBTS[unitBasis as keyof typeof DOUBTS];
  const automatic = chosen === undefined ? (property ? nameOf(property) : "not recorded") : "automatic";
  const shownUnit = choices.units?.[field] ?? (unitBasis === "payload" ? "" : (unit ?? ""));
  return (
    <fieldset class="field">
      <legend><strong class="code">{name}</strong>{example && <> = <span class="code">{example.slice(0, 24)}</span></>} {doubt && <Badge tone="wait">{doubt}</Badge>}</legend>
      <div class="pair">
        <label>
          Recorded as
          <select aria-label={`${name} is recorded as`} disabled={draft.properties.length === 0} value={chosen ?? "automatic"} onChange={({ currentTarget: { value } }) => set("properties", value === "automatic" ? undefined : value)}>
            <option value="automatic">{automatic}</option>
            <option value="">leave it out</option>
            {draft.properties.map((iri) => <option key={iri} value={iri}>{nameOf(iri)}</option>)}
          </select>
        </label>
        {unitBasis && chosen !== "" && (
          <label>
            Unit in the message
            <select aria-label={`Unit of ${name}`} value={shownUnit} onChange={({ currentTarget: { value } }) => set("units", value || undefined)}>
              <option value="">{unitBasis === "payload" ? `as it says${unit ? `: ${UNITS[unit] ?? unit}` : ""}` : unit ? "automatic" : "choose one"}</option>
              {shownUnit && !UNITS[shownUnit] && <option value={shownUnit}>{shownUnit}</option>}
              {Object.entries(UNITS).map(([code, symbol]) => <option key={code} value={code}>{symbol}</option>)}
            </select>
          </label>
        )}
      </div>
      {chosen && !property && <p class="problem">{unit || !unitBasis ? `This value cannot be recorded as ${nameOf(chosen)}.` : "Choose its unit."}</p>}
    </fieldset>
  );
}

export function Preview({ choices, state: { draft, error, isCurrent } }: Omit<FormProps, "onChange">) {
  const hasExamples = !!choices.examples?.trim();
  const problem = error ?? (hasExamples || choices.document || choices.mapping ? draft?.problem : undefined);
  return (
    <div aria-live="polite" aria-busy={!isCurrent}>
      {problem && <p class="problem">{problem.charAt(0).toUpperCase() + problem.slice(1)}.</p>}
      {!hasExamples && !problem && <Empty>Paste a message to see how it is decoded.</Empty>}
      {!problem && draft?.previews.map((preview, index, all) => <Decoded key={index} preview={preview} title={all.length > 1 ? `Message ${index + 1}` : undefined} />)}
      {hasExamples && !problem && <p class="note">This is what the chain would record if the message arrived now.</p>}
    </div>
  );
}

function Decoded({ preview: { readings, rejections }, title }: { preview: MessagePreview; title?: string }) {
  const [first] = readings;
  const time = first && { payload: dateTime(first.timeMs), message: "when the message arrives", backlog: "when the message arrives", fallback: "when the message arrives, because its own time is missing or implausible" }[first.timeSource];
  return (
    <>
      {title && <h3>{title}</h3>}
      {first && (
        <dl class="facts preview">
          {readings.map(({ iri, kind, value, unit }, index) => <div key={index}><dt>{nameOf(iri)}</dt><dd><strong>{displayed({ kind: kind.toLowerCase() as Observation["kind"], value: JSON.parse(value), unit }, 5)}</strong></dd></div>)}
          <div><dt>time</dt><dd>{time}</dd></div>
        </dl>
      )}
      {rejections.map((reason) => <p key={reason} class="problem">The chain would reject {first ? "a value" : "this message"}: {reason.replaceAll("`", "")}.</p>)}
      {!first && rejections.length === 0 && <p class="problem">The mapping finds no value in this message.</p>}
    </>
  );
}
