/** Components that display observations. */
import { observed, propertyName, observedAt } from "../format";
import { link } from "../router";
import type { ObservationEntry } from "../types";
import { RelativeTime } from "./layout";
import { Account, Source, Thing } from "./names";

/** Shows the time of an observation, and marks a time that replaces the device's own. */
export function ObservationTime({ entry }: { entry: ObservationEntry }) {
  return (
    <>
      <RelativeTime ms={observedAt(entry)} />
      {entry.observation.timeSource === "fallback" && <small title="The device's time is missing or implausible."> (arrival time)</small>}
    </>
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
    <span class="property">{propertyName(observation.iri, observation.property)}</span> <strong>{observed(observation)}</strong>
  </span>
);
