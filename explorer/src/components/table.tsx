/** The parts of large lists: sortable headers, pages, a filter field, and state that survives navigation. */
import type { ComponentChildren } from "preact";
import { useEffect, useState } from "preact/hooks";
import type { CatalogState } from "../catalog";
import { count } from "../format";

const FILTER_DELAY_MS = 150;
const remembered = new Map<string, unknown>();

/** Like `useState`, but the value is restored when the user returns to the view. */
export function useRemembered<T>(key: string, initial: T): [T, (value: T) => void] {
  const [value, setValue] = useState(() => (remembered.get(key) as T | undefined) ?? initial);
  const set = (next: T) => {
    remembered.set(key, next);
    setValue(next);
  };
  return [value, set];
}

/** A container that scrolls sideways if its table is too wide. */
export const Scroll = ({ label, isBusy, children }: { label: string; isBusy?: boolean; children: ComponentChildren }) => (
  <div class="scroll" role="region" aria-label={label} aria-busy={isBusy} tabIndex={0}>{children}</div>
);

export function SortHeader({ order, onSort, class: name, children }: { order?: "ascending" | "descending"; onSort: () => void; class?: string; children: ComponentChildren }) {
  return (
    <th class={name} aria-sort={order}>
      <button type="button" class="sort" onClick={onSort}>{children}</button>
    </th>
  );
}

export function Pages({ label, page, size, total, onPage }: { label: string; page: number; size: number; total: number; onPage: (page: number) => void }) {
  const last = Math.max(0, Math.ceil(total / size) - 1);
  // A live list can shrink below the current page.
  useEffect(() => void (page > last && onPage(last)), [page, last]);
  if (last === 0) return null;
  return (
    <nav class="pages" aria-label={label}>
      <span class="note">{size > 1 ? `${count(page * size + 1)}–` : `${label}: `}{count(Math.min(total, (page + 1) * size))} of {count(total)}</span>
      <button type="button" disabled={page === 0} onClick={() => onPage(page - 1)}>Previous</button>
      <button type="button" disabled={page >= last} onClick={() => onPage(page + 1)}>Next</button>
    </nav>
  );
}

/** A search field that reports its text once the user pauses. */
export function FilterField({ label, placeholder = "Name or ID", value, onChange }: { label: string; placeholder?: string; value: string; onChange: (text: string) => void }) {
  const [text, setText] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => text.trim() !== value && onChange(text.trim()), FILTER_DELAY_MS);
    return () => clearTimeout(timer);
  }, [text]);
  return <input type="search" placeholder={placeholder} aria-label={label} maxLength={64} value={text} onInput={(event) => setText(event.currentTarget.value)} />;
}

/** Warns that the node's catalog lacks some things or alarms. */
export function Incomplete({ state }: { state: CatalogState }) {
  if (state.isLoading) return <p class="notice" role="status">The node is still reading the chain into its catalog, so this list may be incomplete.</p>;
  return state.isTruncated ? <p class="notice" role="status">There are more things or alarms than the node’s catalog holds, so this list is incomplete.</p> : null;
}
