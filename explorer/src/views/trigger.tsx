/** The trigger list and the trigger view, which displays a trigger's condition and firings. */
import { toHex } from "viem";
import { THINGS, decodeLog, readPrecompile, topic, wordOf } from "../chain";
import { unlessReverted } from "../directory";
import { count, dateTime, ether, plural } from "../format";
import { converted, logsOf } from "../queries";
import { useQuery } from "../live";
import { Empty, DetailList, Panel, QueryView, Badge, Time } from "../components/layout";
import { Explanation, useTriggerProblem } from "../components/explanation";
import { Account, TransactionHash, TriggerNumber } from "../components/names";
import { PagedPanel } from "../components/paged";
import type { Hex, Log } from "../types";
import { RevertReason } from "../describe/errors";
import { FiringDescription, STATUS, type Trigger, condition, loadTrigger, suspensionReason } from "../describe/triggers";

const PAGE_SIZE = 20;
const EVENTS = ["TriggerCreated", "Triggered", "ActionFailed", "FiringRetried", "FiringSkipped", "TriggerSuspended", "TriggerResumed", "TriggerDeleted"];

/** The members of `IThings.DeliveryState` that the page shows. */
interface Delivery {
  failed: bigint;
  blocked: bigint;
  debt: bigint;
  creditUntil: bigint;
}

export function TriggerView({ id }: { id: bigint }) {
  const query = useQuery(`trigger ${id}`, async () => ({ found: await unlessReverted(loadTrigger(id)) }), true);
  return (
    <>
      <h1>Trigger {count(id)}</h1>
      <QueryView query={query}>
        {({ found }) => (found ? <Details id={id} trigger={found} /> : <Empty>Trigger {count(id)} does not exist.</Empty>)}
      </QueryView>
      {query.value?.found && <Explanation target={{ trigger: toHex(id) }} />}
    </>
  );
}

const TriggerStatus = ({ status }: { status: number }) =>
  status === STATUS.suspended ? <Badge tone="bad">suspended</Badge> : status === STATUS.active ? <Badge tone="good">active</Badge> : <Badge tone="plain">ended</Badge>;

function Details({ id, trigger: [owner, terms, status, firings, pending] }: { id: bigint; trigger: Trigger }) {
  const events = logsOf({ address: THINGS, topics: [EVENTS.map((event) => topic(THINGS, event)), wordOf(id)] });
  // A chain of protocol version 3 does not have this function.
  const delivery = useQuery(`delivery ${id}`, () => unlessReverted(readPrecompile<Delivery>(THINGS, "deliveryOf", [id])), true).value;
  const isSuspended = status === STATUS.suspended;
  return (
    <>
      <p class="lead">
        Calls <Account address={owner} /> {condition(terms)}. <TriggerStatus status={status} />
      </p>
      {isSuspended && <p class="problem">The contract lacks funds or a grant. Once it has both, run <code>pervade thing resume {id.toString()}</code>.</p>}
      <PagedPanel id={`events of trigger ${id}`} title="Firings" source={events} size={PAGE_SIZE} empty="No firings yet.">
        {(logs) => <ol class="timeline">{logs.map((log) => <TimelineItem key={log.transactionHash + log.logIndex} log={log} owner={owner} />)}</ol>}
      </PagedPanel>
      <Panel title="Details">
        <DetailList
          items={[
            ["Fired", `${plural(Number(firings), "time")}${terms.maxFirings ? ` of ${count(terms.maxFirings)}` : ""}`],
            ["Waiting for delivery", pending > 0 && plural(pending, "call")],
            ["Failed", delivery && delivery.failed > 0n && `${plural(Number(delivery.failed), "firing")} to retry or skip`],
            ["Held up by a failure", delivery && delivery.blocked > 0n && plural(Number(delivery.blocked), "message")],
            ["Unpaid", delivery && delivery.debt > 0n && `${ether(delivery.debt)}, with credit until ${dateTime(Number(delivery.creditUntil) * 1000)}`],
            ["Start", terms.startTime > 0n && dateTime(Number(terms.startTime) * 1000)],
            ["End", terms.endTime > 0n && dateTime(Number(terms.endTime) * 1000)],
            ["Action", `${terms.action} with up to ${count(terms.actionGas)} gas at ${ether(terms.maxFeePerGas)}`],
          ]}
        />
      </Panel>
    </>
  );
}

function TimelineItem({ log, owner }: { log: Log; owner: Hex }) {
  const { name, args } = decodeLog(log) ?? { name: "", args: {} };
  const isBad = name === "TriggerSuspended" || name === "ActionFailed" || args.succeeded === false;
  const title = {
    TriggerCreated: "Created",
    Triggered: <>The trigger <FiringDescription id={args.triggerId} firing={args.firing} />{args.succeeded ? "" : ", but the action failed"}</>,
    ActionFailed: <>The action failed: <RevertReason output={args.output} contract={owner} /></>,
    FiringRetried: `Firing ${args.number} was queued again`,
    FiringSkipped: `Firing ${args.number} was given up`,
    TriggerSuspended: `Suspended: ${suspensionReason(args.reason)}`,
    TriggerResumed: "Resumed",
    TriggerDeleted: "Deleted",
  }[name];
  return (
    <li class={isBad ? "bad" : ""}>
      <strong>{title}</strong>
      <span class="timestamp"><Time ms={Number(log.blockTimestamp) * 1000} /></span>
      <p><TransactionHash hash={log.transactionHash} /></p>
    </li>
  );
}

/** Lists all triggers, or those on a thing and on its fleet. */
export function Triggers({ thing, fleet }: { thing?: Hex; fleet?: Hex }) {
  const watched = thing ? (fleet ? [thing, fleet] : [thing]) : null;
  const source = converted(logsOf({ address: THINGS, topics: [topic(THINGS, "TriggerCreated"), null, watched] }), async ({ topics }) => {
    const id = BigInt(topics[1] ?? 0);
    return { id, trigger: await loadTrigger(id) };
  });
  return (
    <PagedPanel id={`triggers of ${thing}`} title="Triggers" source={source} size={PAGE_SIZE} empty={thing ? "No contract has a trigger here." : "No triggers yet."}>
      {(triggers) => <TriggerRows triggers={triggers} />}
    </PagedPanel>
  );
}

interface ListedTrigger {
  id: bigint;
  trigger: Trigger;
}

const TriggerRows = ({ triggers }: { triggers: ListedTrigger[] }) => (
  <ul class="rows">
    {triggers.map((listed) => (listed.trigger[2] === STATUS.active ? <ActiveTriggerRow key={listed.id} {...listed} /> : <TriggerRow key={listed.id} {...listed} />))}
  </ul>
);

/** The chain calls a trigger active even if it can never fire again, for example because its thing has another model. */
function ActiveTriggerRow({ id, trigger }: ListedTrigger) {
  const { text, isFaulty } = useTriggerProblem(id, trigger[3] > 0n);
  return <TriggerRow id={id} trigger={trigger} problem={text} isFaulty={isFaulty} />;
}

const TriggerRow = ({ id, trigger: [owner, terms, status, firings], problem, isFaulty }: ListedTrigger & { problem?: string; isFaulty?: boolean }) => (
  <li>
    <span><TriggerNumber id={id} /> of <Account address={owner as Hex} />: {condition(terms)}{problem && <small class="line diagnosis">{problem}</small>}</span>
    <span class="aside">{isFaulty ? <Badge tone="bad">needs attention</Badge> : <TriggerStatus status={status} />}<small class="line">fired {plural(Number(firings), "time")}</small></span>
  </li>
);
