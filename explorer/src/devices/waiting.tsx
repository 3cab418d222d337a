/** The devices that the node's gateway has seen and that wait for their fleet's owner to enroll them. */
import { useState } from "preact/hooks";
import { Panel } from "../components/layout";
import { plural } from "../format";
import { useQuery } from "../live";
import { call } from "../rpc";
import type { GatewayStatus, ThingRecord, WaitingDevice } from "../types";
import { useOwner, useReview } from "./owner";

const REFRESH_MS = 2_000;
/** The number of devices that are listed, which one call of `enroll` accepts. */
const LISTED_MAX = 96;

/** Returns the waiting devices of all fleets. They do not reach the chain, so they are polled. */
export function useWaiting(): WaitingDevice[] {
  const { value } = useQuery("waiting", () => call<GatewayStatus | null>("pervade_gatewayStatus"), false, REFRESH_MS);
  return Object.values(value?.waiting ?? {});
}

/** Returns the advice for the diagnosis of a fleet whose waiting devices can be approved in the page. */
export function useApprovalFix(fleet: ThingRecord): Record<string, string> {
  const hasWaiting = useWaiting().some((device) => device.fleet === fleet.thing);
  return hasWaiting && !fleet.private ? { committed: "the fleet’s owner selects “Approve” at the top of this page" } : {};
}

export function Waiting({ fleet }: { fleet: ThingRecord }) {
  const all = useWaiting().filter((device) => device.fleet === fleet.thing);
  const [replays, setReplays] = useState(true);
  const owner = useOwner(fleet);
  const canApprove = owner && !fleet.private;
  const review = useReview(owner);
  // The devices stop waiting with the first of the transactions, and the review must outlast the others.
  if (all.length === 0 && !review.isOpen) return null;

  const listed = all.sort((one, other) => one.id.localeCompare(other.id)).slice(0, LISTED_MAX);
  const approve = (chosen: WaitingDevice[]) => {
    const devices = chosen.map(({ values }) => Object.keys(values).sort().map((name) => values[name]));
    const label = `Sign the approval of ${chosen.length === 1 ? chosen[0]?.id : plural(chosen.length, "device")}`;
    review.open({ action: { enroll: { fleet: fleet.thing, devices, replays } }, label, done: `${plural(chosen.length, "device")} approved.` });
  };
  const approveAll = canApprove && !review.isOpen && listed.length > 1 && <button type="button" onClick={() => approve(listed)}>Approve {listed.length < all.length ? `these ${listed.length}` : "all"}</button>;
  return (
    <Panel title={`${plural(all.length, "device")} waiting for approval`} more={approveAll}>
      <p class="note">The gateway keeps their messages, but publishes none until the fleet’s owner approves them. Anyone who can publish to the broker can appear here.</p>
      <ul class="rows">
        {listed.map((device) => (
          <li key={device.id}>
            <span><span class="code">{device.id}</span> <small>has sent {plural(device.messages, "message")}</small></span>
            {canApprove && <button type="button" class="small" aria-label={`Approve ${device.id}`} disabled={review.isOpen} onClick={() => approve([device])}>Approve</button>}
          </li>
        ))}
      </ul>
      {canApprove ? (
        <>
          <div class="fields"><label class="check"><input type="checkbox" checked={replays} disabled={review.isOpen} onChange={() => setReplays(!replays)} /> Also publish the messages that they have sent so far</label></div>
          {review.view}
        </>
      ) : <p class="note">{fleet.private ? <>The owner approves the devices of a private fleet with <code>pervade fleet enroll --waiting</code>.</> : "To approve them, act as the owner under “Manage”."}</p>}
    </Panel>
  );
}
