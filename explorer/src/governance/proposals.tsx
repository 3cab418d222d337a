/** The lists of proposals, and one proposal with its votes. */
import { useState } from "preact/hooks";
import { Badge, Empty, Panel, QueryView, type Tone } from "../components/layout";
import { Account, BlockNumber } from "../components/names";
import { Phrase, type Proposal } from "../describe/proposals";
import { count } from "../format";
import { head, useQuery } from "../live";
import { go, link } from "../router";
import { call } from "../rpc";
import { Signing } from "./signing";

const PAGE_SIZE = 10;
/** The most proposals that the node returns at once. */
const LIMIT_MAX = 100;
const REFRESH_MS = 1_000;

const STAGES: Record<Proposal["stage"], [string, Tone]> = {
  voting: ["open", "wait"],
  awaitingKey: ["waiting for the new key", "wait"],
  queued: ["approved, queued", "wait"],
  enacted: ["enacted", "good"],
  rejected: ["rejected", "bad"],
  expired: ["expired", "plain"],
};

/** Returns the newest open or closed proposals, and one more than `wanted` if there is one. */
async function newest(open: boolean, wanted: number): Promise<Proposal[]> {
  const found: Proposal[] = [];
  for (let cursor: number | null | undefined; cursor !== null && found.length <= wanted; ) {
    const limit = Math.min(wanted + 1 - found.length, LIMIT_MAX);
    const page: { proposals: Proposal[]; next: number | null } = await call("pervade_getProposals", [{ open, cursor, limit }]);
    found.push(...page.proposals);
    cursor = page.next;
  }
  return found;
}

export function ProposalList({ open }: { open: boolean }) {
  const [wanted, setWanted] = useState(PAGE_SIZE);
  const query = useQuery(`proposals ${open} ${wanted}`, () => newest(open, wanted), REFRESH_MS);
  if (!open && query.value?.length === 0) return null;
  return (
    <Panel title={open ? "Open proposals" : "Closed proposals"}>
      <QueryView query={query}>
        {(found) => (
          <>
            {found.length === 0 && <Empty>Nothing waits for a vote.</Empty>}
            {found.slice(0, wanted).map((proposal) => <ProposalCard key={proposal.id} proposal={proposal} />)}
            {found.length > wanted && <button type="button" onClick={() => setWanted(2 * wanted)}>Show older {open ? "open" : "closed"} proposals</button>}
          </>
        )}
      </QueryView>
    </Panel>
  );
}

export function ProposalView({ id }: { id: number }) {
  const query = useQuery(`proposal ${id}`, async () => ({ proposal: await call<Proposal | null>("pervade_getProposal", [id]) }), REFRESH_MS);
  return (
    <>
      <h1>Proposal {id}</h1>
      <Panel title="Change and votes" more={<a href={link("governance")}>All proposals</a>}>
        <QueryView query={query}>{({ proposal }) => (proposal ? <ProposalCard proposal={proposal} /> : <Empty>No proposal has this number.</Empty>)}</QueryView>
      </Panel>
    </>
  );
}

function ProposalCard({ proposal }: { proposal: Proposal }) {
  const { id, summary, proposer, stage, progress, effectiveBlock, warnings, nextSteps } = proposal;
  const [support, setSupport] = useState<boolean>();
  const [label, tone] = STAGES[stage];
  const takesVotes = stage === "voting" || stage === "awaitingKey";
  const isReviewed = takesVotes && support !== undefined;
  const finish = () => {
    setSupport(undefined);
    // The vote may have closed the proposal, which then leaves the list of open ones.
    go(link("proposal", id));
  };
  return (
    <article class="proposal" aria-label={`Proposal ${id}`}>
      <p><a href={link("proposal", id)}>Proposal {id}</a> <Badge tone={tone}>{label}</Badge> <small>proposed by <Account address={proposer} /></small></p>
      <p class="change"><Phrase parts={summary} /></p>
      {!(isReviewed && support) && warnings.map(({ code, message }, index) => <p key={index} class="notice" data-warning={code}><Phrase parts={message} />.</p>)}
      {stage === "voting" && <p><Phrase parts={progress} />.</p>}
      {(stage === "rejected" || stage === "expired") && <p>This change was not made. A proposal needs more than two thirds of the voting power.</p>}
      {(stage === "awaitingKey" || stage === "queued") && nextSteps.map((step, index) => <p key={index}><Phrase parts={step} />.</p>)}
      {effectiveBlock !== null && <p>{effectiveBlock > head() ? `Takes effect in block ${count(effectiveBlock)}.` : <>In effect since block <BlockNumber number={effectiveBlock} />.</>}</p>}
      <Voters proposal={proposal} showsAbsent={takesVotes} />
      {isReviewed && <Signing method="pervade_prepareVote" request={{ proposal: id, support }} label="Sign the vote" onDone={finish} onCancel={() => setSupport(undefined)} />}
      {takesVotes && !isReviewed && (
        <p class="actions">
          <button type="button" onClick={() => setSupport(true)}>Vote for</button>
          <button type="button" onClick={() => setSupport(false)}>Vote against</button>
        </p>
      )}
    </article>
  );
}

function Voters({ proposal: { voters, powerFor, powerAgainst }, showsAbsent }: { proposal: Proposal; showsAbsent: boolean }) {
  const side = (label: string, support: boolean | null, counted?: number) => {
    const own = voters.filter((voter) => voter.support === support);
    const listed = own.reduce((sum, { power }) => sum + power, 0);
    const power = counted ?? listed;
    if (power === 0) return null;
    return (
      <p class="voters">
        <span class="muted">{label} (power {count(power)}):</span>
        {own.map(({ account }) => <Account key={account} address={account} />)}
        {listed < power && <span class="muted">{own.length > 0 && "and "}former validators</span>}
      </p>
    );
  };
  return <div>{side("For", true, powerFor)}{side("Against", false, powerAgainst)}{showsAbsent && side("Not voted", null)}</div>;
}
