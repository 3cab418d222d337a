/** The governance view: proposals, members, validators, gateways and parameters. */
import { useState } from "preact/hooks";
import { encodeFunctionData, stringToHex } from "viem/utils";
import { GOVERNANCE, PRECOMPILES, readPrecompile } from "../chain";
import { count, shorten, span } from "../format";
import { useQuery, useLive } from "../live";
import { call } from "../rpc";
import { Empty, Panel, ErrorMessage, QueryView, Badge, type Tone, RelativeTime } from "../components/layout";
import { Account, TransactionHash } from "../components/names";
import type { Hex, Validator } from "../types";
import { send, wallet } from "../wallet";
import { peerId, permissionList, proposal } from "../describe/proposals";

/** The number of proposals per call. */
const PAGE_SIZE = 50n;

/** The result of `proposalOf`: proposer, action, arguments, expiry, power for, power against and status. */
type ProposalRecord = [Hex, number, Hex, bigint, bigint, bigint, number];

const STATUSES: [string, Tone][] = [["unknown", "plain"], ["open", "wait"], ["approved, queued", "wait"], ["enacted", "good"], ["rejected", "bad"], ["expired", "plain"]];
const OPEN = 1;

export const Governance = () => (
  <>
    <h1>Governance</h1>
    <Proposals />
    <Members />
    <div class="columns">
      <Validators />
      <Parameters />
    </div>
  </>
);

async function proposals(): Promise<{ id: bigint; record: ProposalRecord }[]> {
  const ids: bigint[] = [];
  // `proposals` returns IDs in ascending order, so all pages are needed to find the newest.
  for (let cursor = 0n, more = true; more; ) {
    const [page, next] = await readPrecompile<[readonly bigint[], bigint]>(GOVERNANCE, "proposals", [cursor, PAGE_SIZE]);
    ids.push(...page);
    cursor = next;
    more = next > 0n;
  }
  const newest = ids.slice(-Number(PAGE_SIZE)).reverse();
  const record = await Promise.all(newest.map((id) => readPrecompile<ProposalRecord>(GOVERNANCE, "proposalOf", [id])));
  return newest.map((id, index) => ({ id, record: record[index] as ProposalRecord }));
}

function Proposals() {
  const query = useQuery("proposals", proposals, true);
  return (
    <Panel title="Proposals">
      <QueryView query={query}>
        {(found) =>
          found.length === 0 ? <Empty>No proposals yet. Validators create them by calling <code>propose</code> on the Governance precompile. An enacted proposal takes effect two blocks later.</Empty> : (
            <ul class="rows">{found.map(({ id, record }) => <Proposal key={id} id={id} record={record} />)}</ul>
          )
        }
      </QueryView>
    </Panel>
  );
}

function Proposal({ id, record: [proposer, action, encodedArguments, expiry, powerFor, powerAgainst, status] }: { id: bigint; record: ProposalRecord }) {
  const [name, tone] = STATUSES[status] ?? ["unknown", "plain"];
  return (
    <li>
      <span>
        {count(id)}: {proposal(action, encodedArguments)}
        <small> proposed by <MemberAccount address={proposer} />{status === OPEN && <>, voting ends <RelativeTime ms={Number(expiry) * 1000} /></>}</small>
      </span>
      <span>
        <Badge tone={tone}>{name}</Badge> <small>{count(powerFor)} for, {count(powerAgainst)} against</small>
      </span>
      {status === OPEN && <Vote id={id} />}
    </li>
  );
}

/** Buttons that vote through the browser's wallet. Only votes from validator accounts count. */
function Vote({ id }: { id: bigint }) {
  const { status } = useLive();
  const [sent, setSent] = useState<Hex>();
  const [error, setError] = useState<Error>();
  const provider = wallet();
  if (!provider || !status) return <small>To vote, open this page in a browser with a wallet that holds a validator account.</small>;
  const vote = (support: boolean) => {
    const data = encodeFunctionData({ abi: PRECOMPILES[GOVERNANCE]?.abi ?? [], functionName: "vote", args: [id, support] });
    send(provider, Number(status.chainId), GOVERNANCE, data).then(setSent, setError);
  };
  return (
    <span class="choices">
      <button type="button" onClick={() => vote(true)}>Vote for</button>
      <button type="button" onClick={() => vote(false)}>Vote against</button>
      {sent && <small>Sent: <TransactionHash hash={sent} /></small>}
      {error && <ErrorMessage error={error} />}
    </span>
  );
}

/** The result of `member`. */
type Member = { id: number; name: string; admin: Hex; permissions: number; expelled: boolean; accounts: readonly Hex[]; nodes: readonly Hex[] };

async function members(): Promise<Member[]> {
  const length = await readPrecompile<number>(GOVERNANCE, "memberCount");
  return Promise.all(Array.from({ length }, (_, index) => readPrecompile<Member>(GOVERNANCE, "member", [index + 1])));
}

/** An account, followed by the name of its member if it has one. */
function MemberAccount({ address }: { address: Hex }) {
  const { value } = useQuery(`member of ${address}`, async () => {
    const [id, active] = await readPrecompile<[number, boolean]>(GOVERNANCE, "memberOf", [address]);
    return active ? (await readPrecompile<Member>(GOVERNANCE, "member", [id])).name : "";
  });
  return <><Account address={address} />{value && <small> {value}</small>}</>;
}

function Members() {
  const query = useQuery("members", members, true);
  return (
    <Panel title="Members">
      <QueryView query={query}>
        {(found) =>
          found.length === 0 ? <Empty>No members yet. Validators admit them with <code>pervade member admit</code>.</Empty> : (
            <ul class="rows">
              {found.map(({ id, name, admin, permissions, expelled, accounts, nodes }) => (
                <li key={id}>
                  <span>
                    {name} <small>admin <Account address={admin} />, accounts: {count(accounts.length)}, nodes: {nodes.map((node) => shorten(peerId(node), 8)).join(", ") || "none"}</small>
                  </span>
                  <span title={`Permissions: ${permissionList(permissions)}`}>
                    <Badge tone={expelled ? "bad" : "good"}>{expelled ? "expelled" : "active"}</Badge>
                  </span>
                </li>
              ))}
            </ul>
          )
        }
      </QueryView>
    </Panel>
  );
}

function Validators() {
  const query = useQuery("validators and gateways", async () => ({ ...(await call<{ validators: Validator[] }>("pervade_getValidators")), gateways: await readPrecompile<readonly Hex[]>(GOVERNANCE, "gateways") }), true);
  return (
    <QueryView query={query}>
      {({ validators, gateways }) => {
        const totalPower = validators.reduce((sum, { power }) => sum + BigInt(power), 0n);
        return (
          <div>
            <Panel title="Validators">
              <table>
                <thead>
                  <tr>
                    <th>Account</th>
                    <th class="number">Voting power</th>
                  </tr>
                </thead>
                <tbody>
                  {validators.map(({ account, power }) => (
                    <tr key={account}>
                      <td><MemberAccount address={account} /></td>
                      <td class="number">{count(Math.round(Number((1000n * BigInt(power)) / totalPower)) / 10)}%</td>
                    </tr>
                  ))}
                </tbody>
              </table>
            </Panel>
            <Panel title="Default gateways">
              {gateways.length === 0 ? <Empty>None. Each thing must be assigned its own gateways.</Empty> : <ul class="plain">{gateways.map((gateway) => <li key={gateway}><MemberAccount address={gateway} /></li>)}</ul>}
            </Panel>
          </div>
        );
      }}
    </QueryView>
  );
}

const PARAMETERS: [name: string, label: string, format: (value: bigint) => string][] = [
  ["gasLimit", "Block gas limit", count],
  ["transactionGasLimit", "Transaction gas limit", count],
  ["blockPeriodMs", "Minimum block interval", (value) => `${count(value)} ms`],
  ["emptyBlockPeriodMs", "Empty block interval", (value) => (value === 0n ? "none" : `${count(value)} ms`)],
  ["systemGasSharePercent", "Gas share for scheduled calls", (value) => `${value}%`],
  ["fetchFee", "Request fee", (value) => (value === 0n ? "none" : `${count(value)} wei`)],
  ["parkedSeconds", "Retention of parked requests", (value) => span(Number(value))],
  ["quotaGas", "Callback quota per member if gas is free", (value) => `${count(value)} gas per hour`],
];

function Parameters() {
  const query = useQuery(
    "parameters",
    () => Promise.all(PARAMETERS.map(([name]) => readPrecompile<[bigint, bigint, bigint]>(GOVERNANCE, "parameter", [stringToHex(name, { size: 32 })]))),
    true,
  );
  return (
    <Panel title="Parameters">
      <QueryView query={query}>
        {(values) => (
          <table>
            <thead>
              <tr>
                <th>Parameter</th>
                <th class="number">Value</th>
              </tr>
            </thead>
            <tbody>
              {PARAMETERS.map(([name, label, format], index) => (
                <tr key={name}>
                  <td title={name}>{label}</td>
                  <td class="number">{format(values[index]?.[0] ?? 0n)}</td>
                </tr>
              ))}
            </tbody>
          </table>
        )}
      </QueryView>
    </Panel>
  );
}
