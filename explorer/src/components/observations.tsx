/** Components that display observations. */
import { count, observed, observedBriefly, propertyName, observedAt } from "../format";
import { link } from "../router";
import type { ObservationEntry, RetainedHistory } from "../types";
import { Time } from "./layout";
import { Account, Source, Thing } from "./names";

/** Shows the time of an observation, and its marks. */
export function ObservationTime({ entry }: { entry: ObservationEntry }) {
  return (
    <>
      <Time ms={observedAt(entry)} />
      {entry.observation.timeSource === "fallback" && <small title="The device's time is ambiguous, missing or implausible."> (substitute time)</small>}
      {entry.observation.timeSource === "backlog" && <small title="The message has no timestamp, and may have waited at its source for five minutes or more."> (arrival of a backlog)</small>}
      {entry.decodedBy && <small title="The owner has had the stored message decoded with a corrected mapping."> (decoded again by correction {Number(entry.decodedBy)})</small>}
      {entry.correction && <small title="The owner says that this value is wrong."> (see correction {Number(entry.correction)})</small>}
      {entry.replayed && <small title="The owner had this message decoded again after correcting the mapping."> (replayed)</small>}
      {entry.possibleDuplicate && <small title="After a fault, the gateway could not rule out that this message had already been published."> (possible duplicate)</small>}
    </>
  );
}

/** Warns that a view lacks the observations that the node has pruned. */
export function PrunedHistory({ retained }: { retained: RetainedHistory | null }) {
  if (!retained) return null;
  return (
    <p class="problem" role="alert">
      This node has pruned the history before block {count(Number(retained.fromBlock))}, so earlier observations are missing here. Use a node that has the full chain.
    </p>
  );
}

/** Lists observations. If `showSubject` is set, a row names its subject when that differs from the source. */
export function ObservationList({ entries, showSubject = true }: { entries: ObservationEntry[]; showSubject?: boolean }) {
  return (
    <ul class="observations">
      {entries.map((entry) => (
        <li key={`${entry.transactionHash} ${entry.log?.logIndex ?? entry.transactionIndex} ${entry.observation.property} ${entry.observation.subject}`}>
          <span class="source">
            <Source word={entry.source} />
            <TrustLevel entry={entry} />
            {showSubject && entry.observation.subject !== entry.source && <> about <Subject entry={entry} /></>}
          </span>
          <ObservationValue entry={entry} />
          <a class="timestamp" href={link("transaction", entry.transactionHash)}>
            <ObservationTime entry={entry} />
          </a>
        </li>
      ))}
    </ul>
  );
}

/** The trust level of an observation. */
export function TrustLevel({ entry: { trustLevel, gateway } }: { entry: ObservationEntry }) {
  if (trustLevel === "device") return <small title="Signed with the device’s own key"> device-signed</small>;
  if (trustLevel === "quorum") return <small title="Attested by more than two thirds of the thing’s gateways"> attested by a quorum</small>;
  if (trustLevel === "gateway") return <small title="Attested by a single gateway"> attested by {gateway ? <>gateway <Account address={gateway} /></> : "a gateway"}</small>;
  return null;
}

/** A link to the asset history of an observation's subject. */
export const Subject = ({ entry }: { entry: ObservationEntry }) => (
  <a href={link("history", entry.observation.subject)}>
    <Thing id={entry.observation.subject} linked={false} />
  </a>
);

export const ObservationValue = ({ entry: { observation } }: { entry: ObservationEntry }) => (
  <span class={`observation is-${observation.kind}`}>
    <span class="property">{propertyName(observation.iri, observation.property)}</span> <strong title={observed(observation)}>{observedBriefly(observation)}</strong>
  </span>
);
