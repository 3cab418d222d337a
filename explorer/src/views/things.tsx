/** The list of things with their latest values. */
import { useEffect, useState } from "preact/hooks";
import { observedAt } from "../format";
import { useQuery } from "../live";
import { call } from "../rpc";
import { Empty, Panel, ErrorMessage, QueryView, RelativeTime } from "../components/layout";
import { Account } from "../components/names";
import { ObservationValue, TrustLevel } from "../components/observations";
import { link } from "../router";
import type { Hex, ThingSummary } from "../types";

interface ThingPage {
  things: ThingSummary[];
  next: Hex | null;
}

const PAGE_SIZE = 50;

/** Lists things, filtered by ID. `text` is the initial filter. */
export function Things({ text: first }: { text: string }) {
  const [text, setText] = useState(first);
  const [searched, search] = useState(first);
  // Debounce the filter.
  useEffect(() => {
    const timer = setTimeout(() => search(text.trim()), 200);
    return () => clearTimeout(timer);
  }, [text]);
  return (
    <>
      <h1>Things</h1>
      <Panel
        title={searched ? <>Things matching <q>{searched}</q></> : "All things"}
        more={<input type="search" placeholder="Filter by ID" aria-label="Filter things by ID" value={text} onInput={(event) => setText(event.currentTarget.value)} />}
      >
        <ThingTable key={searched} text={searched} />
      </Panel>
    </>
  );
}

/** The table of things. The first page updates live. Later pages are loaded on request and are not refreshed. */
function ThingTable({ text }: { text: string }) {
  const filter = { ...(text && { text }), limit: `0x${PAGE_SIZE.toString(16)}` };
  const first = useQuery(`things ${text}`, () => call<ThingPage>("pervade_getThings", [filter]), true);
  const [more, setMore] = useState<ThingPage>();
  const [error, setError] = useState<Error>();
  const next = more ? more.next : first.value?.next;
  const load = () =>
    call<ThingPage>("pervade_getThings", [{ ...filter, cursor: next }]).then(
      // Keep a copy of the first page, because newly registered things push entries off it.
      (page) => setMore({ things: [...((more ?? first.value)?.things ?? []), ...page.things], next: page.next }),
      setError,
    );
  return (
    <QueryView query={first}>
      {({ things }) => {
        const fresh = new Set(things.map(({ thing }) => thing));
        const all = [...things, ...(more?.things.filter(({ thing }) => !fresh.has(thing)) ?? [])];
        if (all.length === 0 && !next) return text ? <Empty>No matching things.</Empty> : <NoThings />;
        return (
          <>
            <table class="things">
              <thead>
                <tr>
                  <th>Thing</th>
                  <th>Latest value</th>
                  <th>Updated</th>
                  <th class="wide">Owner</th>
                </tr>
              </thead>
              <tbody>
                {all.map((thing) => <Row key={thing.thing} thing={thing} />)}
              </tbody>
            </table>
            {error && <ErrorMessage error={error} />}
            {next && <button type="button" onClick={load}>Show more</button>}
          </>
        );
      }}
    </QueryView>
  );
}

function Row({ thing: { thing, id, title, owner, latest } }: { thing: ThingSummary }) {
  return (
    <tr>
      <td>
        <a href={link("thing", thing)}>{title || id}</a>
        {title && <small class="id">{id}</small>}
      </td>
      <td>{latest ? <><ObservationValue entry={latest} /><TrustLevel entry={latest} /></> : <span class="muted">no data</span>}</td>
      <td>{latest && <RelativeTime ms={observedAt(latest)} />}</td>
      <td class="wide"><Account address={owner} /></td>
    </tr>
  );
}

const NoThings = () => (
  <Empty>
    No things are registered yet. To register one, run <code>pervade thing add</code> or call <code>register</code> on the Things precompile
    with its ID, key and W3C Thing Description. The tutorials in the documentation explain each step.
  </Empty>
);
