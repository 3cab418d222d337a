/** The request list and the request view, which displays the lifecycle of one request. */
import { decodeAbiParameters, encodeFunctionData, hexToString, keccak256, toHex } from "viem/utils";
import type { ComponentChildren } from "preact";
import { useState } from "preact/hooks";
import { type Binding, type SignedResponse, signersOf, decodeGossipedResponses } from "../responses";
import { THINGS, readPrecompile, decodeCall, decodeLog, topic, wordOf } from "../chain";
import { count, dateTime, ether, plural, shorten } from "../format";
import { type Found, collect, logsOf } from "../queries";
import { useQuery } from "../live";
import { call, NodeError } from "../rpc";
import { Empty, DetailList, Panel, QueryView, RelativeTime, Time } from "../components/layout";
import { Explanation } from "../components/explanation";
import { LogRows } from "../components/logs";
import { Account, Thing, TransactionHash } from "../components/names";
import { PrunedBlocks } from "../components/paged";
import { Finished, RequestOperation, Requests, loggedRequest } from "../components/requests";
import { Reading } from "../components/properties";
import { Pages } from "../components/table";
import type { Hex, Log, Receipt, RequestRecord, Transaction } from "../types";
import { RevertReason } from "../describe/errors";
import { STATUSES, fromEvent } from "../describe/logs";
import { OutcomeBadge, describeCode, deviceOutcome, isCommand, isOpen, outcomeOf } from "../describe/outcomes";
import { Triggers } from "./trigger";

/** The number of the newest events in a timeline. Only repeated retries of a callback cause more. */
const EVENTS_MAX = 64;
const DEVICES_PAGE_SIZE = 25;

export const RequestList = () => (
  <>
    <h1>Requests and triggers</h1>
    <Requests size={25} />
    <Triggers />
  </>
);

interface CallbackSettings {
  onResult: Hex;
  onFailure: Hex;
  callbackGas: number;
  maxFeePerGas: bigint;
}

interface Step {
  log: Log;
  transaction: Transaction;
  receipt: Receipt;
  /** The signed responses that this step's transaction reported. */
  signers: SignedResponse[];
}

interface RequestLifecycle {
  request: RequestRecord | null;
  callback?: CallbackSettings;
  steps: Step[];
  /** The responses that are not on chain yet. */
  unreported: SignedResponse[];
  result?: Hex;
  events: Found<Log>;
  /** Whether the callback of a parked request would succeed now. */
  canRetry?: boolean;
}

async function loadLifecycle(id: bigint): Promise<RequestLifecycle> {
  const names = ["Requested", "StatusChanged", "CallbackFailed"].map((event) => topic(THINGS, event));
  const [request, events] = await Promise.all([
    call<RequestRecord | null>("pervade_getRequest", [toHex(id)]),
    collect(logsOf({ address: THINGS, topics: [names, wordOf(id)] }), EVENTS_MAX),
  ]);
  if (!request) return { request, events, steps: [], unreported: [] };
  const [stored, result, messages, domain] = await Promise.all([
    readPrecompile<[Hex, CallbackSettings, bigint]>(THINGS, "requestOf", [id]),
    readPrecompile<Hex>(THINGS, "resultOf", [id]).catch(() => undefined),
    call<Hex[]>("pervade_getResponses", [[toHex(id)]]).catch(() => []),
    call<Binding["domain"]>("pervade_signingDomain", []),
  ]);
  const binding = { domain, requestId: id, requestHash: request.requestHash };
  const steps = await Promise.all(events.items.toReversed().map((log) => step(log, binding)));
  const unreported = isOpen(request) ? await decodeGossipedResponses(binding, messages, keccak256) : [];
  const canRetry = request.status === "parked" && result && (await callbackSucceeds(request, stored[1], id, result));
  return { request, events, callback: stored[1], steps, unreported, result, canRetry };
}

async function step(log: Log, binding: Binding): Promise<Step> {
  const [transaction, receipt] = await Promise.all([
    call<Transaction>("eth_getTransactionByHash", [log.transactionHash]),
    call<Receipt>("eth_getTransactionReceipt", [log.transactionHash]),
  ]);
  const decoded = decodeCall(transaction.to, transaction.input);
  const signers = decoded?.name === "report" ? await signersOf(binding, decoded.args.proof).catch(() => []) : [];
  return { log, transaction, receipt, signers };
}

/** Simulates the callback with `eth_call` on the latest state. */
async function callbackSucceeds({ requester }: RequestRecord, { onResult, callbackGas }: CallbackSettings, id: bigint, result: Hex): Promise<boolean> {
  const inputs = [{ type: "uint256" }, { type: "bytes" }];
  const abi = [{ type: "function", name: "f", inputs, outputs: [], stateMutability: "nonpayable" }];
  const data = onResult + encodeFunctionData({ abi, functionName: "f", args: [id, result] }).slice(10);
  try {
    await call("eth_call", [{ from: THINGS, to: requester, data, gas: toHex(callbackGas) }, "latest"]);
    return true;
  } catch (error) {
    if (error instanceof NodeError) return false;
    throw error;
  }
}

export function RequestView({ id }: { id: bigint }) {
  const query = useQuery(`request ${id}`, () => loadLifecycle(id), true);
  return (
    <>
      <h1>Request {count(id)}</h1>
      <QueryView query={query}>
        {(found) => (found.request ? <Details {...found} request={found.request} /> : <FormerRequest id={id} events={found.events} />)}
      </QueryView>
      {query.value?.request && <Explanation target={{ request: toHex(id) }} />}
    </>
  );
}

/** A request that is not in the state. Its logs remain if it has finished and been removed. */
function FormerRequest({ id, events: { items, prunedBefore } }: { id: bigint; events: Found<Log> }) {
  const created = items.find((log) => decodeLog(log)?.name === "Requested");
  if (!created) return <><Empty>This node knows no request {count(id)}.</Empty><PrunedBlocks before={prunedBefore} /></>;
  const request = loggedRequest(created);
  return (
    <>
      <p class="lead"><Account address={request.requester} /> requested to <RequestOperation request={request} /> on <Thing id={request.thing} />. <Finished /></p>
      <Panel title="Timeline"><LogRows logs={items.toReversed()} /></Panel>
    </>
  );
}

const AGGREGATIONS: Record<string, string> = {
  gateway: "Gateway: the response of one gateway is accepted",
  identical: "Identical: more than two thirds of the gateways must sign the same response",
  median: "Median: the lower median of the numbers signed by more than two thirds of the gateways",
  device: "Device: the response must be signed by the device",
  attested: "Attested: the response must be an attestation token from the device",
};

function Details({ request, callback, steps, unreported, result, events, canRetry }: RequestLifecycle & { request: RequestRecord }) {
  return (
    <>
      <p class="lead">
        <Account address={request.requester} /> requested to <RequestOperation request={request} /> on <Thing id={request.thing} />.
        <span class="line"><OutcomeBadge outcome={outcomeOf(request)} /></span>
      </p>
      <Panel title="Timeline">
        {events.next && <p class="note">These are only the newest events.</p>}
        {!steps.some(({ log }) => decodeLog(log)?.name === "Requested") && <PrunedBlocks before={events.prunedBefore} />}
        <ol class="timeline">
          {steps.map((step) => <TimelineItem key={step.log.logIndex + step.log.transactionHash} step={step} request={request} />)}
          {unreported.map((response) => (
            <li class="open" key={`${response.signer} ${response.attempt}`}>
              <strong>Gateway response: {response.code === 0 ? "success" : describeCode(request, response.code)}</strong>
              <p>Attempt {response.attempt} by <Account address={response.signer} />, not on chain yet</p>
            </li>
          ))}
          {isOpen(request) && (
            <li class="open">
              <strong>{request.status === "queued" ? "Queued for the device" : "Pending"}</strong>
              <p>Deadline: {dateTime(Number(request.deadline) * 1000)}, <RelativeTime ms={Number(request.deadline) * 1000} /></p>
            </li>
          )}
        </ol>
        {canRetry && <p class="notice">The callback would now succeed. Any account can call <code>retryCallback</code>.</p>}
      </Panel>
      {request.devices && <Devices devices={request.devices} />}
      <Panel title="Details">
        <DetailList
          items={[
            ["Input", request.input !== "0x" && <code>{hexToString(request.input)}</code>],
            ["Result", result && result !== "0x" && <Result result={result} mapping={request.mappingId} />],
            ["Aggregation", AGGREGATIONS[request.aggregation]],
            ["Gateways", request.gateways.map((gateway) => <span key={gateway}><Account address={gateway} /> </span>)],
            ["Attempts", `up to ${request.maxAttempts}`],
            ["Callback", callback && `up to ${count(callback.callbackGas)} gas at ${ether(callback.maxFeePerGas)}`],
          ]}
        />
      </Panel>
    </>
  );
}

/** Lists the devices of a fleet command. Those that have not confirmed come first. */
function Devices({ devices }: Required<Pick<RequestRecord, "devices">>) {
  const [page, setPage] = useState(0);
  const statuses = [...new Set(devices.map(({ status }) => status))].sort((one, other) => Number(one === "confirmed") - Number(other === "confirmed"));
  const groups = statuses.map((status) => devices.filter((listed) => listed.status === status));
  return (
    <Panel title="Devices">
      <p class="note">{statuses.map((status, index) => `${count(groups[index]?.length ?? 0)} ${deviceOutcome(status).label}`).join(". ")}.</p>
      <ul class="rows">
        {groups.flat().slice(page * DEVICES_PAGE_SIZE, (page + 1) * DEVICES_PAGE_SIZE).map(({ device, status }) => (
          <li key={device}><Thing id={device} /><OutcomeBadge outcome={deviceOutcome(status)} /></li>
        ))}
      </ul>
      <Pages label="Pages of devices" page={page} size={DEVICES_PAGE_SIZE} total={devices.length} onPage={setPage} />
    </Panel>
  );
}

function TimelineItem({ step: { log, transaction, receipt, signers }, request }: { step: Step; request: RequestRecord }) {
  const decoded = decodeLog(log);
  const timeMs = Number(log.blockTimestamp) * 1000;
  const status: number = decoded?.args.status ?? 1;
  const isCallbackError = decoded?.name === "CallbackFailed";
  const title = decoded?.name === "Requested" ? "Requested" : isCallbackError ? "The contract rejected the callback" : { 2: "Queued by a gateway", 3: "Response reported", 4: "Delivered to the contract", 5: isCommand(request) ? "Outcome delivered to the contract" : "Failed", 6: "Expired", 7: "Canceled", 8: "Callback failed" }[status];
  const details: ComponentChildren[] = [];
  if (status === 3 && signers.length > 0) {
    details.push(<>{request.aggregation === "gateway" ? "signed by" : `${plural(signers.length, "gateway")} of ${request.gateways.length} agreed:`} {signers.map(({ signer }, index) => <span key={signer}>{index > 0 && ", "}<Account address={signer} /></span>)}</>);
    const times = signers.map(({ observedAtMs }) => observedAtMs);
    details.push(<>observed at {dateTime(Math.min(...times))}</>);
  }
  if (decoded?.args.code > 0) details.push(describeCode(request, decoded?.args.code));
  if (isCallbackError) details.push(<RevertReason output={decoded.args.output} contract={request.requester} />);
  return (
    <li class={isCallbackError || status === 8 || ([5, 6].includes(status) && !isCommand(request)) ? "bad" : ""}>
      <strong>{title ?? STATUSES[status]}</strong>
      <span class="timestamp"><Time ms={timeMs} /></span>
      <p>
        {details.map((part, index) => <span key={index}>{part}, </span>)}
        {count(receipt.gasUsed)} gas, <TransactionHash hash={transaction.hash} />
      </p>
    </li>
  );
}

const OBSERVATIONS = [
  {
    type: "tuple[]",
    components: [
      { name: "subject", type: "bytes32" },
      { name: "property", type: "bytes32" },
      { name: "kind", type: "uint8" },
      { name: "number", type: "int256" },
      { name: "exponent", type: "int8" },
      { name: "data", type: "bytes" },
      { name: "unit", type: "string" },
      { name: "timeMs", type: "uint64" },
      { name: "timeSource", type: "uint8" },
    ],
  },
] as const;

function Result({ result, mapping }: { result: Hex; mapping: Hex }) {
  if (BigInt(mapping) !== 0n) {
    try {
      const [observations] = decodeAbiParameters(OBSERVATIONS, result);
      return (
        <>
          {observations.map(fromEvent).map((observation) => <span class="part" key={observation.property}><Reading observation={observation} mapping={mapping} /></span>)}
        </>
      );
    } catch {
      // Fall back to displaying the raw result.
    }
  }
  const text = hexToString(result);
  const isText = !/[\u0000-\u0008\u000e-\u001f\ufffd]/.test(text);
  return <code>{isText ? text : shorten(result, 32)}</code>;
}
