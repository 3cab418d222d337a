/** One-sentence descriptions of the calls and logs of the Agreements contract. */
import type { ComponentChildren } from "preact";
import type { Decoded } from "../chain";
import { Account } from "../components/names";
import { dateTime, plural, shorten } from "../format";
import { link } from "../router";

type Descriptions = Record<string, (args: Decoded["args"]) => ComponentChildren>;

/** The texts for each `IAgreements.Phase`, `Stage` and `Decider`. */
const PHASES = ["does not exist", "was offered", "is in force", "has ended", "was declined or has expired"];
const STAGES = ["waits for late readings", "waits for the parties’ bills", "is disputed", "has a held amount", "is settled"];
const DECIDERS = ["by both parties", "by the arbiter", "by the referee", "as the offer says for missing readings", "at the estimate"];

const agreement = (id: bigint) => <a href={link("agreement", id)}>agreement&nbsp;{String(id)}</a>;
const period = ({ id, period: index }: Decoded["args"]) => <>period {index + 1} of {agreement(id)}</>;
const hash = (value: string) => <span class="code">{shorten(value)}</span>;

/** A call has the whole offer, but only an amendment names its agreement. */
const proposal = ({ amendment, supplier, customer }: Decoded["args"]) =>
  amendment.agreement ? <>a change to {agreement(amendment.agreement)}</> : <>an offer between <Account address={supplier} /> and <Account address={customer} /></>;
const inForce = ({ amendment, supplier, customer }: Decoded["args"]) =>
  amendment.agreement ? agreement(amendment.agreement) : <>an agreement between <Account address={supplier} /> and <Account address={customer} /></>;

function rights({ canSign, canInvoice, limit }: Decoded["args"]): string {
  const signing = limit === 2n ** 128n - 1n ? "sign agreements" : "sign agreements up to a limit";
  return [canSign && signing, canInvoice && "record payments"].filter(Boolean).join(" and ");
}

export const AGREEMENT_CALLS: Descriptions = {
  setAgent: ({ agent }) => (BigInt(agent) ? <>Lets <Account address={agent} /> state its bills</> : <>Removes its agent</>),
  setPolicy: ({ parties }) => <>Sets its advance consent to offers of {plural(parties.length, "account")}</>,
  setMandate: ({ colleague, mandate }) => (rights(mandate) ? <>Lets <Account address={colleague} /> {rights(mandate)}</> : <>Takes back the rights of <Account address={colleague} /></>),
  setTrust: ({ subject, isTrusted }) => <>{isTrusted ? "Trusts" : "No longer trusts"} the token, terms or mapping {hash(subject)}</>,
  propose: ({ offer }) => <>Makes {proposal(offer)}</>,
  amend: ({ offer }) => <>Proposes {proposal(offer)}</>,
  publish: ({ offer }) => <>Publishes more of {proposal(offer)}</>,
  accept: ({ offer }) => <>Accepts {proposal(offer)}</>,
  consent: ({ offer }) => <>Consents to {proposal(offer)}</>,
  decline: ({ offer }) => <>Declines or withdraws {proposal(offer)}</>,
  fund: ({ offer, periods }) => <>Funds {plural(periods, "period")} of {inForce(offer)}</>,
  giveNotice: ({ offer }) => <>Gives notice on {inForce(offer)}</>,
  state: ({ offer, period }) => <>States the bill for period {period + 1} of {inForce(offer)}</>,
  rule: ({ offer, period }) => <>Rules on period {period + 1} of {inForce(offer)}</>,
  proceed: ({ offer }) => <>Moves {inForce(offer)} to its next stage</>,
  share: ({ offer, period }) => <>Divides the amount held in period {period + 1} of {inForce(offer)}</>,
  acceptEstimate: ({ offer, period }) => <>Accepts the estimate for period {period + 1} of {inForce(offer)}</>,
  settleByDefault: ({ offer, period }) => <>Settles period {period + 1} of {inForce(offer)} after its deadline</>,
  multicall: ({ steps }) => <>Takes {plural(steps.length, "step")} in agreements</>,
  recordPayment: ({ offer }) => <>Records a payment for {inForce(offer)}</>,
  withdraw: ({ account }) => <>Pays out the credit of <Account address={account} /></>,
};

export const AGREEMENT_EVENTS: Descriptions = {
  AgentSet: ({ account, agent }) => <><Account address={agent} /> states the bills of <Account address={account} /></>,
  PolicySet: ({ account, party, roles }) => <><Account address={account} /> {roles ? "consents" : "no longer consents"} in advance to offers of <Account address={party} /></>,
  MandateSet: ({ party, colleague, mandate }) => <><Account address={colleague} /> may {rights(mandate) || "no longer act"} for <Account address={party} /></>,
  TrustSet: ({ account, subject, isTrusted }) => <><Account address={account} /> {isTrusted ? "trusts" : "no longer trusts"} the token, terms or mapping {hash(subject)}</>,
  Offered: ({ id, offer }) => <><Account address={offer.proposer} /> offered {agreement(id)}</>,
  Involved: ({ id, name }) => <>The account or device {hash(name)} takes part in {agreement(id)}</>,
  ActedFor: ({ id, party, colleague }) => <><Account address={colleague} /> acted for <Account address={party} /> in {agreement(id)}</>,
  AnnexPublished: ({ id }) => <>Items of {agreement(id)} were published</>,
  PeriodsFunded: ({ id, party, periods }) => <><Account address={party} /> committed to {plural(periods, "period")} of {agreement(id)}</>,
  Consented: ({ id, account }) => <><Account address={account} /> consented to {agreement(id)}</>,
  PhaseChanged: ({ id, phase }) => <>The {agreement(id)} {PHASES[phase]}</>,
  Declined: ({ id, offerHash, account }) => <><Account address={account} /> declined or withdrew proposal {hash(offerHash)} in {agreement(id)}</>,
  NoticeGiven: ({ id, party, periods }) => <><Account address={party} /> gave notice, so {agreement(id)} ends after {plural(periods, "period")}</>,
  AmendmentProposed: ({ id, offerHash, offer }) => <><Account address={offer.proposer} /> proposed change {hash(offerHash)} to {agreement(id)}</>,
  AmendmentSigned: ({ id, offerHash, account }) => <><Account address={account} /> signed change {hash(offerHash)} to {agreement(id)}</>,
  Amended: ({ id, offerHash, version }) => <>Change {hash(offerHash)} is in force as version {version} of {agreement(id)}</>,
  StageStarted: (args) => <>The {period(args)} {STAGES[args.stage]}, with a deadline of {dateTime(Number(args.earliestEnd) * 1000)}</>,
  Stated: (args) => <><Account address={args.account} /> stated its bill for {period(args)}</>,
  Ruled: (args) => <><Account address={args.account} /> ruled on {period(args)}</>,
  Decided: (args) => <>The bill for {period(args)} was decided {DECIDERS[args.decider]}</>,
  SharesProposed: (args) => <><Account address={args.party} /> {args.shares.length > 0 ? "proposed" : "took back"} a division of the amount held in {period(args)}</>,
  EstimateAccepted: (args) => <><Account address={args.party} /> accepted the estimate for {period(args)}</>,
  Settled: (args) => <>The {period(args)} was settled {DECIDERS[args.decider]}</>,
  Shortfall: ({ id, creditor }) => <>The escrow of {agreement(id)} could not pay <Account address={creditor} /> in full</>,
  PaymentRecorded: (args) => <>A payment for {args.version ? <>change {args.version} to {agreement(args.id)}</> : period(args)} was recorded{args.note && <>: <q>{args.note}</q></>}</>,
  CreditWithdrawn: ({ account, to }) => <>The credit of <Account address={account} /> was paid out{to !== account && <> to <Account address={to} /></>}</>,
};
