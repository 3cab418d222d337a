/**
 * The requests and responses about agreements. docs/reference/json-rpc.md describes each field.
 *
 * Times in responses are Unix seconds. Any text can come from the other party, so escape it before you display it.
 */
export type Hex = `0x${string}`;

/** An exact decimal number in whole units of the currency, such as `'2.92'`. It is negative if the supplier pays. */
export type Amount = string;

/** One part of a sentence. Show its English `text`, unless you format values of its `type` yourself. The type `text` is what a user has written. */
export type Part = { text: string } & (
  | { type: 'words' | 'text' | 'hex' | 'field' | 'hint' }
  | { type: 'quote'; quote: string }
  | { type: 'property'; iri: string }
  | { type: 'amount'; amount: Amount; currency: string }
  | { type: 'number'; number: string; unit: string }
  | { type: 'time' | 'duration'; seconds: number }
  | { type: 'address'; address: Hex }
);

/** Terms that are no template. `units` gives the notation of integer parameters, such as `{ price: 'money' }`. */
export type CustomTerms = { abi: readonly unknown[]; bytecode?: Hex; address?: Hex; units?: Record<string, string> };

export type OfferSource = { device?: string; fleet?: string; property?: string; subject?: string; mapping?: Hex; trust?: 'gateway' | 'quorum' | 'device' };

export type InvoiceParty = { name: string; country: string; street?: string; postalCode?: string; city?: string; vatId?: string; iban?: string; contact?: string; phone?: string; email?: string; peppolId?: string };

/** Who bears missing readings if no one decides. */
export type GapBearer = 'supplier' | 'customer' | 'neither';

export type OfferItem = { name?: string; device?: string; sources?: OfferSource[]; parameters?: Record<string, unknown>; payee?: string };

/** The details of invoices. An amendment can change them. */
export type InvoiceSettings = {
  format?: 'en16931' | 'xrechnung' | 'peppol';
  vatPercent?: string;
  reverseCharge?: boolean;
  includesVat?: boolean;
  paymentDays?: number;
  currency?: string;
  tokenDecimals?: number;
  buyerReference?: string;
  seller?: InvoiceParty;
  buyer?: InvoiceParty;
  payees?: Record<string, InvoiceParty>;
};

/** An offer as a person writes it. See docs/reference/offer-files.md. */
export type OfferFile = {
  title?: string;
  orderReference?: string;
  terms: string | CustomTerms;
  supplier?: string;
  customer?: string;
  arbiter?: string;
  referee?: string;
  currency: string;
  confidential?: boolean;
  timeZone?: string;
  start?: string;
  expiry?: string;
  period: string;
  periods?: number;
  parameters?: Record<string, unknown>;
  sources?: OfferSource[];
  items?: OfferItem[];
  lowest?: Amount;
  highest?: Amount;
  tolerance?: string;
  gapsBorneBy?: GapBearer;
  gapCap?: Amount;
  minimumTerm?: string;
  notice?: string;
  correctionTime?: string;
  waitingTime?: string;
  responseTime?: string;
  rulingTime?: string;
  margin?: string;
  maxReadings?: number;
  invoice?: InvoiceSettings;
};

/** The name of an item, or its index from 0. */
export type ItemChoice = string | number;

/** The changes to an agreement. Whatever is left out stays as it is. See docs/reference/amendment-files.md. */
export type AmendmentFile = {
  reason?: string;
  from?: string;
  expiry?: string;
  items?: ItemChoice[];
  parameters?: Record<string, unknown>;
  lowest?: Amount;
  highest?: Amount;
  tolerance?: string;
  gapsBorneBy?: GapBearer;
  gapCap?: Amount;
  replace?: { item?: ItemChoice; source?: number; to: OfferSource; lastValue?: string; firstValue?: string }[];
  add?: OfferItem[];
  remove?: ItemChoice[];
  end?: string;
  cancel?: boolean;
  periods?: number;
  arbiter?: string;
  referee?: string;
  title?: string;
  orderReference?: string;
  invoice?: InvoiceSettings;
  corrects?: number;
  amount?: Amount;
  payee?: string;
  /** The ID of a correction of readings, from which the node works out `amount`, `corrects` and `payee`. */
  readings?: number;
};

/** One parameter. `fields` has the members of a group, or the one element of a list. */
export type FormField = {
  name: string;
  label: string;
  help: string;
  kind: 'text' | 'number' | 'money' | 'duration' | 'bool' | 'group' | 'list';
  unit: string | null;
  isOptional: boolean;
  default: string | null;
  isAssumption: boolean;
  fields: FormField[];
};

export type TermsForm = {
  name: string;
  title: string;
  description: string;
  sources: { label: string; help: string; isRepeated: boolean; isOptional: boolean }[];
  fields: FormField[];
  example: OfferFile | null;
};

export type PreparedTransaction = { description: string; descriptionParts: Part[]; to: Hex | null; data: Hex; value: Hex };

/** `label` is `group` and `nameParts` together. */
export type ReviewFact = { label: string; value: string; group: string | null; nameParts: Part[]; valueParts: Part[]; isUnset: boolean };

export type ReviewSection = { title: string; facts: ReviewFact[] };

/** A reason not to sign. One with the severity `override` is accepted by listing its `code` in `overrides`. */
export type ReviewFinding = { code: string; severity: 'error' | 'override' | 'note'; message: string; messageParts: Part[]; isOverridden: boolean; trust?: Hex };

/** What an offer pays in several cases. `transactions` is empty unless the review approves. */
export type AgreementReview = {
  title: string;
  /** The hash of exactly what the transactions sign. */
  offerHash: Hex;
  currency: string;
  summary: string[];
  summaryParts: Part[][];
  /** How an amendment differs from the version that it replaces. */
  changes: { label: string; before: string; after: string; labelParts: Part[]; beforeParts: Part[]; afterParts: Part[] }[];
  sections: ReviewSection[];
  rehearsals: { name: string; description: string; descriptionParts: Part[]; lines: BillLine[]; amounts: BillAmounts | null; failure: string | null }[];
  tolerance: Amount;
  largestGain: Amount | null;
  trust: string[];
  trustParts: Part[][];
  mappings: { id: Hex; name: string | null; document: string | null; model: string | null }[];
  findings: ReviewFinding[];
  isApproved: boolean;
  transactions: PreparedTransaction[];
  /** The accounts that must still sign after this one. */
  awaited: NamedAccount[];
};

export type NamedAccount = { address: Hex; member: string | null };

export type ActionKind = 'accept' | 'consent' | 'setAgent' | 'fund' | 'decline' | 'amend' | 'giveNotice' | 'proceed' | 'share' | 'acceptEstimate' | 'withdraw'
  | 'recordPayment' | 'setMandate' | 'trust';

export type PeriodStage = 'upcoming' | 'running' | 'open' | 'closed' | 'disputed' | 'held' | 'settled' | 'canceled';

export type AgreementStatus = 'offered' | 'active' | 'ended' | 'declined';

export type PaymentStatus = 'pending' | 'unpaid' | 'overdue' | 'paid';

/** The conditions and the order of a table of agreements or bills. `cursor` is the `next` of the previous page. */
export type AgreementFilter = {
  account?: Hex;
  role?: 'supplier' | 'customer';
  waiting?: boolean;
  agreement?: number;
  device?: Hex;
  search?: string;
  status?: AgreementStatus;
  payment?: PaymentStatus;
  isHeld?: boolean;
  sort?: 'newest' | 'start' | 'title' | 'party' | 'amount' | 'dueDate';
  descending?: boolean;
  cursor?: number;
  limit?: number;
};

/** `payable` is what is still to be transferred, with the invoices' VAT. `withoutInvoice` counts the bills in it that have no invoice. */
export type CurrencyTotals = { currency: string; due: Amount; held: Amount; unpaid: Amount; payable: Amount; overdue: Amount; withoutInvoice: number };

/**
 * What a page says about all pages. `omitted` counts the agreements that the node could not search, `hidden` the rows whose amounts the
 * client may not see, and `loading` those whose VAT the node has not read again since its start.
 */
type Totals = { next: number | null; count: number; totals: CurrencyTotals[]; omitted: number; hidden: number; loading: number };

export type AgreementPage = Totals & { agreements: AgreementSummary[] };

export type BillPage = Totals & { bills: BillSummary[] };

/** What one payee gets for a period, or with a `version` as a correction or a fee. `supplier` is that payee's account. */
export type BillSummary = {
  agreement: number;
  title: string;
  orderReference: string | null;
  period: number | null;
  version: number | null;
  start: number;
  end: number;
  timeZone: string;
  payee: number;
  supplier: NamedAccount;
  customer: NamedAccount;
  currency: string;
  amount: Amount | null;
  held: Amount | null;
  /** The total of the invoice or the credit note, with VAT. */
  gross: Amount | null;
  /** What is still to be transferred, after `setOff` has been canceled by other open bills. */
  payable: Amount | null;
  setOff: Amount | null;
  invoiceNumber: string | null;
  earlierNumbers: string[];
  settledAt: number | null;
  /** A day, such as `'2027-03-31'`. */
  dueDate: string | null;
  payment: PaymentStatus;
};

/** An agreement as a row of a list. Its amounts are `null` if the client may not see them. */
export type AgreementSummary = {
  id: number;
  title: string;
  orderReference: string | null;
  template: string | null;
  status: AgreementStatus;
  /** The number of amendments that have come into force. */
  version: number;
  supplier: NamedAccount;
  customer: NamedAccount;
  currency: string;
  isOnAccount: boolean;
  isConfidential: boolean;
  start: number;
  end: number;
  timeZone: string;
  price: Amount | null;
  due: Amount | null;
  held: Amount | null;
  unpaid: Amount | null;
  /** What is still to be transferred with the invoices' VAT, and the part of that whose due date has passed. */
  payable: Amount | null;
  overdue: Amount | null;
  isOverdue: boolean;
  waitsFor: ActionKind[];
};

export type AgreementPeriod = {
  index: number;
  start: number;
  end: number;
  stage: PeriodStage;
  deadline: number | null;
  due: Amount | null;
  held: Amount | null;
  /** While an amount is held, what the period comes to if no one decides, and by the estimates. */
  byDefault: Amount | null;
  estimate: Amount | null;
  proposedShares: { account: NamedAccount; shares: string[] }[];
  estimateAcceptedBy: NamedAccount[];
  dueDate: string | null;
  isPaid: boolean;
};

/** A step that an account can take. `transactions` is empty if the step needs a review or further input. */
export type AgreementAction = {
  kind: ActionKind;
  label: string;
  labelParts: Part[];
  period: number | null;
  offerHash: Hex | null;
  version: number | null;
  isAwaited: boolean;
  /** The accounts that must still act after this step. */
  waitsFor: NamedAccount[];
  transactions: PreparedTransaction[];
};

/** A change that is in force as a `version`, or that is pending. */
export type AgreementAmendment = {
  offerHash: Hex;
  version: number | null;
  proposer: NamedAccount;
  reason: string | null;
  time: number | null;
  expiry: number;
  corrects: number | null;
  amount: Amount | null;
  isPending: boolean;
  hasObjection: boolean;
  awaited: NamedAccount[];
};

/** One step in an agreement's history. `by` is the colleague who took it for the account. */
export type AgreementStep = { time: number; text: string; textParts: Part[]; account: NamedAccount | null; by: Hex | null; transaction: Hex | null };

/** The values with which a form for an amendment starts. `parameters` are those of one item now, and `scheduled` those that are signed for later. */
export type TermsInForce = {
  form: TermsForm;
  parameters: Record<string, unknown>;
  scheduled: { from: number; parameters: Record<string, unknown> }[];
  itemNames: string[];
  sources: number;
  invoice: InvoiceSettings | null;
};

export type AgreementDetails = {
  summary: AgreementSummary;
  nextStep: string;
  nextStepParts: Part[];
  arbiter: NamedAccount | null;
  referee: NamedAccount | null;
  payees: NamedAccount[];
  /** The indexes of the payees whose invoice details the offer has, or `null` if the client may not read the offer. */
  invoicingPayees: number[] | null;
  items: number;
  gapsBorneBy: GapBearer;
  devices: Hex[];
  sections: ReviewSection[];
  escrow: { supplier: Amount; customer: Amount; fundedPeriods: number } | null;
  periods: AgreementPeriod[];
  amendments: AgreementAmendment[];
  history: AgreementStep[];
  /** It is `null` unless the account can propose an amendment. */
  termsInForce: TermsInForce | null;
  actions: AgreementAction[];
};

/** What a colleague may do for a company. A `limit` needs a `currency`. A mandate without rights takes back an earlier one. */
export type ColleagueMandate = { colleague: Hex; canSign?: boolean; canInvoice?: boolean; limit?: Amount; currency?: string };

export type Mandates = { company: NamedAccount; granted: ColleagueMandate[]; needsAgent: boolean };

/** A step with its input. `shares` has a percentage such as `'70%'` for each payee, or one for all. */
export type ActionRequest =
  | { kind: 'giveNotice' | 'withdraw'; agreement: number }
  | { kind: 'consent' | 'decline'; agreement?: number; offerHash?: Hex; parties?: string[] }
  | { kind: 'setAgent'; agent?: Hex }
  | { kind: 'setMandate'; mandate: ColleagueMandate }
  | { kind: 'trust'; trust: { subject: Hex; isTrusted: boolean } }
  | { kind: 'fund'; agreement: number; amount?: Amount }
  | { kind: 'proceed'; agreement: number; period?: number; offerHash?: Hex }
  | { kind: 'share'; agreement: number; period?: number; shares: string[] }
  | { kind: 'acceptEstimate'; agreement: number; period?: number }
  | { kind: 'recordPayment'; agreement: number; period?: number; version?: number; reference?: string; reveal?: boolean; setOff?: boolean };

export type BillQuery = { agreement: number; period?: number; item?: number; device?: Hex; checkpoint?: number };

/** `from` and `until` are set if the parameters change within the period. */
export type BillLine = { label: string; quantity: string; unit: string; amount: Amount; from?: number | null; until?: number | null };

export type BillAmounts = Record<'least' | 'estimate' | 'most' | 'due' | 'held' | 'byDefault', Amount>;

export type BillSeries = {
  label: string;
  labelParts: Part[];
  device: Hex;
  kind: 'number' | 'counter' | 'bool' | 'text' | 'position';
  unit: string;
  count: number;
  points: { time: number; value: string }[];
  limits: { label: string; value: string }[];
  gaps: { from: number; to: number }[];
  leftOut: { reason: string; count: number; times: number[] }[];
};

/** The bill of one item for one period. While the period runs, the amounts are those up to `asOf`. */
export type AgreementBill = {
  period: number;
  item: number;
  items: number;
  start: number;
  end: number;
  asOf: number | null;
  stage: PeriodStage;
  currency: string;
  lines: BillLine[];
  amounts: BillAmounts;
  failure: string | null;
  series: BillSeries[];
  notes: string[];
  notesParts: Part[][];
};

/** A period's document, that of the amendment `version`, or any one by its `number`. */
export type InvoiceRequest = { agreement: number; period?: number; payee?: number; version?: number; number?: string };

export type InvoiceFiles = { number: string; isCreditNote: boolean; currency: string; net: Amount; vat: Amount; gross: Amount; ubl: string; html: string; csv: string };
