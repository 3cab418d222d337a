/** The account view, for externally owned accounts, contracts and precompiles. */
import { PRECOMPILES, THINGS, readPrecompile, isSystem, topic } from "../chain";
import { count, ether } from "../format";
import { newestLogs } from "../queries";
import { useQuery } from "../live";
import { call } from "../rpc";
import { Empty, DetailList, Panel, QueryView, RelativeTime } from "../components/layout";
import { TransactionHash } from "../components/names";
import { Requests } from "../components/requests";
import { link } from "../router";
import type { Hex, ThingSummary } from "../types";
import { LogDescription } from "../describe/logs";

const ROLES: Record<string, string> = {
  Things: "Registers things, stores their messages and handles requests and triggers.",
  "Contract Database": "Stores data independently of the contracts that write it.",
  Semantics: "Decodes payloads of different formats into observations.",
  Governance: "Handles the proposals and votes of validators.",
};

const wordOf = (address: Hex): Hex => `0x${"0".repeat(24)}${address.slice(2).toLowerCase()}`;

export function AccountView({ address }: { address: Hex }) {
  const precompile = PRECOMPILES[address.toLowerCase()]?.name;
  const query = useQuery(
    `account ${address}`,
    async () => {
      const state = ["eth_getBalance", "eth_getTransactionCount", "eth_getCode"].map((method) => call<Hex>(method, [address, "latest"]));
      const [balance = "0x0", nonce = "0x0", code = "0x"] = await Promise.all(state);
      const [free, reserved] = await readPrecompile<[bigint, bigint]>(THINGS, "balanceOf", [address]).catch(() => [0n, 0n] as const);
      const { things } = await call<{ things: ThingSummary[] }>("pervade_getThings", [{ owner: address, limit: "0x14" }]);
      return { balance, nonce, code, free, reserved, things };
    },
    true,
  );
  const bytes = (query.value?.code.length ?? 2) / 2 - 1;
  return (
    <>
      <h1>{precompile ?? (isSystem(address) ? "System account" : bytes > 0 ? "Contract" : "Account")}</h1>
      {precompile && <p class="lead">{ROLES[precompile]}</p>}
      {isSystem(address) && <p class="lead">This account sends the system transactions that run callbacks, trigger actions and approved proposals. Its key is public, and a block that contains any other transaction from it is invalid.</p>}
      <QueryView query={query}>
        {({ balance, nonce, free, reserved, things }) => (
          <>
            <Panel title="Overview">
              <DetailList
                items={[
                  ["Address", <span class="code">{address}</span>],
                  ["Balance", ether(balance, 18)],
                  ["Callback funds", free + reserved > 0n && `${ether(free)} available, ${ether(reserved)} reserved by open requests`],
                  [bytes > 0 ? "Contracts created" : "Transactions sent", count(nonce)],
                  ["Code", bytes > 0 && `${count(bytes)} bytes`],
                ]}
              />
            </Panel>
            {things.length > 0 && (
              <Panel title="Owned things">
                <ul class="plain">{things.map(({ thing, title, id }) => <li key={thing}><a href={link("thing", thing)}>{title || id}</a></li>)}</ul>
              </Panel>
            )}
          </>
        )}
      </QueryView>
      {bytes > 0 && !precompile && <Requests title="Requests" query={{ address: THINGS, topics: [topic(THINGS, "Requested"), null, null, wordOf(address)] }} />}
      {bytes > 0 && <Logs address={address} />}
    </>
  );
}

function Logs({ address }: { address: Hex }) {
  const query = useQuery(`logs of ${address}`, () => newestLogs({ address }, 20), true);
  return (
    <Panel title="Recent logs">
      <QueryView query={query}>
        {({ logs }) =>
          logs.length === 0 ? <Empty>No logs yet.</Empty> : (
            <ul class="rows">
              {logs.map((log) => (
                <li key={log.transactionHash + log.logIndex}>
                  <span><LogDescription log={log} /></span>
                  <span class="timestamp"><RelativeTime ms={Number(log.blockTimestamp) * 1000} /> <TransactionHash hash={log.transactionHash} /></span>
                </li>
              ))}
            </ul>
          )
        }
      </QueryView>
    </Panel>
  );
}
