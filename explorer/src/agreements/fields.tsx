/** Inputs that edit a part of a JSON document, and the form that is generated from the parameters of terms. */
import type { ComponentChildren } from "preact";
import { useId, useState } from "preact/hooks";
import { Notation } from "../notation";
import type { FormField } from "./client";

/** A place in a document that is being edited. */
export interface Place {
  value: unknown;
  set(value: unknown): void;
}

export const listOf = ({ value }: Place): unknown[] => (Array.isArray(value) ? value : []);

/** Returns a member of an object or a list. An object loses its empty members, so that their defaults apply. */
export function at(place: Place, key: string | number): Place {
  if (typeof key === "number") return { value: listOf(place)[key], set: (value) => place.set(Object.assign([...listOf(place)], { [key]: value })) };
  const members = new Map(Object.entries(place.value ?? {}));
  return {
    value: members.get(key),
    set(value) {
      const kept = [...members.set(key, value)].filter(([, member]) => member !== undefined && member !== "");
      place.set(kept.length > 0 ? Object.fromEntries(kept) : undefined);
    },
  };
}

/** A label and a help text around the control that `children` makes from its attributes. */
export function Labeled({ label, help, children }: { label: string; help?: string; children: (attributes: { id: string }) => ComponentChildren }) {
  const id = useId();
  return (
    <div>
      <label for={id}>{label}</label>
      {children({ id, ...(help && { "aria-describedby": `${id}-help` }) })}
      {help && <small class="line" id={`${id}-help`}>{help}</small>}
    </div>
  );
}

interface InputProps {
  place: Place;
  label: string;
  help?: string;
  placeholder?: string;
  required?: boolean;
  /** A count is a text of digits. An input of the type `number` would read 1,5 as 15. */
  type?: "count" | "datetime-local";
  suggestions?: [value: string, label?: string][];
}

export function Input({ place, label, help, suggestions, type, ...rest }: InputProps) {
  const set = (text: string) => place.set(type === "count" && /^\d{1,9}$/.test(text) ? Number(text) : text);
  const kind = type === "count" ? { inputmode: "numeric", pattern: "[0-9]*", title: "A whole number without separators" } : { type };
  return (
    <Labeled label={label} help={help}>
      {(attributes) => (
        <>
          <input {...attributes} {...rest} {...({ ...kind, list: suggestions && `${attributes.id}-list` } as object)} autocomplete="off" value={String(place.value ?? "")} onInput={(event) => set(event.currentTarget.value)} />
          {suggestions && <datalist id={`${attributes.id}-list`}>{suggestions.map(([value, text]) => <option key={value} value={value}>{text}</option>)}</datalist>}
        </>
      )}
    </Labeled>
  );
}

const NOTATION = new Notation();

interface NumberProps extends Omit<InputProps, "type" | "suggestions"> {
  isAngle?: boolean;
  /** Returns what else is wrong with a number, which is in the node's notation. */
  check?(number: string): string | undefined;
}

/** An amount, a percentage or a quantity in the browser's notation. A text that has no clear value keeps the form from being submitted. */
export function NumberInput({ place, label, help, placeholder, required, isAngle, check }: NumberProps) {
  const [typed, setTyped] = useState("");
  const read = (text: string) => (isAngle ? NOTATION.readAngle(text) : NOTATION.read(text));
  // The question mark keeps a saved file from passing a refused text as a number.
  const stored = (text: string) => (text.trim() ? read(text).amount ?? `${text}?` : "");
  const value = String(place.value ?? "");
  const text = stored(typed) === value ? typed : NOTATION.write(value);
  const problem = text.trim() ? (read(text).problem ?? check?.(value)) : undefined;
  const edit = (next: string) => {
    setTyped(next);
    place.set(stored(next));
  };
  return (
    <Labeled label={label} help={help}>
      {(attributes) => (
        <>
          <input
            {...attributes}
            ref={(input) => input?.setCustomValidity(problem ?? "")}
            required={required}
            placeholder={placeholder && NOTATION.write(placeholder)}
            autocomplete="off"
            aria-invalid={!!problem}
            value={text}
            onInput={(event) => edit(event.currentTarget.value)}
          />
          {problem && <small class="line problem" role="status">{problem}</small>}
        </>
      )}
    </Labeled>
  );
}

export function Select({ place, label, help, required, choices }: Pick<InputProps, "place" | "label" | "help" | "required"> & { choices: [value: string, text: string][] }) {
  return (
    <Labeled label={label} help={help}>
      {(attributes) => (
        <select {...attributes} required={required} value={String(place.value ?? choices[0]?.[0])} onChange={(event) => place.set(event.currentTarget.value)}>
          {choices.map(([value, text]) => <option key={value} value={value}>{text}</option>)}
        </select>
      )}
    </Labeled>
  );
}

/** Opens the section around an invalid field. A browser refuses the form without a word if it cannot show that field. */
export const unfold = ({ target }: Event) => (target as Element).closest("details")?.setAttribute("open", "");

export const Check = ({ place, label, isRequired }: { place: Place; label: string; isRequired?: boolean }) => (
  <label class="check"><input type="checkbox" required={isRequired} checked={place.value === true} onChange={(event) => place.set(event.currentTarget.checked)} />{label}</label>
);

/** Returns the value of a field that the user has not touched. */
export function blank({ kind, fields }: Pick<FormField, "kind" | "fields">): unknown {
  if (kind === "group") return Object.fromEntries(fields.filter(({ isOptional }) => !isOptional).map((field) => [field.name, blank(field)]));
  return kind === "list" ? [] : kind === "bool" ? false : "";
}

/** Writes the durations in a value, which the node returns in seconds, as people do: 1350 becomes `22m 30s`. */
export function withUnits({ kind, fields }: Pick<FormField, "kind" | "fields">, value: unknown): unknown {
  const [element] = fields;
  if (kind === "list" && element && Array.isArray(value)) return value.map((one) => withUnits(element, one));
  if (kind === "group" && value) return Object.fromEntries(Object.entries(value).map(([name, member]) => [name, withUnits(fields.find((field) => field.name === name) ?? { kind: "text", fields: [] }, member)]));
  if (kind !== "duration" || !/^[1-9]\d{0,11}$/.test(String(value))) return value;
  const seconds = Number(value);
  const parts = { d: seconds / 86_400, h: (seconds / 3_600) % 24, m: (seconds / 60) % 60, s: seconds % 60 };
  return Object.entries(parts).filter(([, count]) => count >= 1).map(([unit, count]) => `${Math.floor(count)}${unit}`).join(" ");
}

export function Parameter({ field, place, currency, isNeeded = true }: { field: FormField; place: Place; currency: string; isNeeded?: boolean }) {
  const { kind, label, fields } = field;
  const help = `${field.help}${field.isAssumption ? " The guarantee holds only if this is true." : ""}`.trim();
  const required = isNeeded && !field.isOptional;
  if (kind === "bool") return <Check place={place} label={label} />;
  if (kind !== "group" && kind !== "list") {
    const unit = [kind === "money" && currency, field.unit].filter(Boolean).join(" ");
    const props = { place, label: unit ? `${label} (${unit})` : label, help, required, placeholder: field.default ?? (kind === "duration" ? "such as 30m or 2h" : undefined) };
    return kind === "money" || kind === "number" ? <NumberInput {...props} isAngle={unit === "°"} /> : <Input {...props} />;
  }
  const [element, values] = [fields[0], listOf(place)];
  // Users come for the prices, so the assumptions about the device come last.
  const members = fields.toSorted((one, other) => Number(one.isAssumption) - Number(other.isAssumption));
  return (
    <fieldset class="grid">
      <legend>{label}</legend>
      {help && <small class="whole">{help}</small>}
      {kind === "group" ? members.map((member) => <Parameter key={member.name} field={{ ...member, isAssumption: member.isAssumption && !field.isAssumption }} place={at(place, member.name)} currency={currency} isNeeded={required} />) : element && (
        <>
          {values.map((_, index) => (
            <div key={index} class="whole entry">
              <Parameter field={{ ...element, help: "", label: `${label}: no. ${index + 1}` }} place={at(place, index)} currency={currency} />
              <button type="button" class="small" onClick={() => place.set(values.filter((_, other) => other !== index))}>Remove</button>
            </div>
          ))}
          <p class="whole"><button type="button" class="small" onClick={() => place.set([...values, blank(element)])}>Add to {label.toLowerCase()}</button></p>
        </>
      )}
    </fieldset>
  );
}
