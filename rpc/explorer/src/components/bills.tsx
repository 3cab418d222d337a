/** The bills of a meter or a fleet, each with a proof that can be checked offline. */
import { useState } from "preact/hooks";
import { saveBill } from "../download";
import { localized, shortDateTime } from "../format";
import { useQuery } from "../live";
import { link } from "../router";
import { call } from "../rpc";
import type { Hex } from "../types";
import { useAction } from "./action";
import type { Meters } from "./consumption";
import { Badge, Panel } from "./layout";
import { Thing } from "./names";
import { Pages, Scroll } from "./table";

const TONES = { measured: "good", estimated: "wait", doubtful: "bad", corrected: "plain" } as const;
const REFRESH_MS = 10_000;
const PAGE_ROWS = 12;
/** The number of bills after which no older ones are loaded. */
const BILLS_MAX = 1_000;

interface BillPage {
  bills: { measurement: Hex; contract: Hex; device: Hex; fromTimeMs: Hex; toTimeMs: Hex; amount: string; currency: string; quality: keyof typeof TONES }[];
  next: Hex | null;
}

async function load(meters: Meters): Promise<BillPage> {
  const all: BillPage = { bills: [], next: null };
  do {
    const { bills, next } = await call<BillPage>("pervade_getBills", [{ ...meters, cursor: all.next }]);
    all.bills.push(...bills);
    all.next = next;
  } while (all.next && all.bills.length < BILLS_MAX);
  return all;
}

/** Displays nothing unless there are bills. A customer cannot open their agreements, so `isLinked` is false for one. */
export function Bills({ meters, isLinked = true }: { meters: Meters; isLinked?: boolean }) {
  const { value } = useQuery(`bills ${JSON.stringify(meters)}`, () => load(meters), REFRESH_MS);
  const [page, setPage] = useState(0);
  const { isRunning, run, outcome } = useAction();
  if (!value?.bills.length) return null;
  return (
    <Panel title="Bills">
      <Scroll label="Bills">
        <table>
          <thead><tr><th>Bill</th>{"fleet" in meters && <th>Meter</th>}<th class="number">Amount</th><th>Basis</th><th>Period</th><th>Proof</th></tr></thead>
          <tbody>
            {value.bills.slice(page * PAGE_ROWS, (page + 1) * PAGE_ROWS).map(({ measurement, contract, device, fromTimeMs, toTimeMs, amount, currency, quality }) => (
              <tr key={measurement + device}>
                <td>{isLinked ? <a href={link("account", contract)}>Bill {Number(measurement)}</a> : `Bill ${Number(measurement)}`}</td>
                {"fleet" in meters && <td><Thing id={device} /></td>}
                <td class="number">{localized(amount)} {currency}</td>
                <td><Badge tone={TONES[quality]}>{quality}</Badge></td>
                <td>{shortDateTime(Number(fromTimeMs))} to {shortDateTime(Number(toTimeMs))}</td>
                <td><button type="button" class="small" disabled={isRunning} onClick={() => run(() => saveBill(device, measurement).then(() => "Check the file offline with pervade verify."))}>Download</button></td>
              </tr>
            ))}
          </tbody>
        </table>
      </Scroll>
      <Pages label="Pages of bills" page={page} size={PAGE_ROWS} total={value.bills.length} onPage={setPage} />
      {value.next && <p class="note">Open a meter to see its older bills.</p>}
      {outcome}
    </Panel>
  );
}
