/** The types of JSON-RPC results. Quantities are hex strings. See docs/reference/json-rpc.md. */
export type Hex = `0x${string}`;

export interface Peer {
  peerId: string;
  address: string;
  head: number;
  pingMs?: number;
}

export interface Cluster {
  role: string;
  validator?: Hex;
  height: number;
  round: number;
  step: string;
  missedBlocks: number;
  clockSkewMs?: number;
  /** The stalled height and the missing validators, if no block has been decided for a long time. */
  stall?: { height: number; missing: Hex[] };
  /** The proposers with missed slots or clock skew. */
  proposers: { address: Hex; missedSlots: number; clockSkewMs?: number }[];
  peers: Peer[];
}

export interface ProtocolStatus {
  /** The protocol version of the next block. */
  version: number;
  /** The highest version that this node supports. */
  supported: number;
  upgradeRequired: boolean;
  /** The upgrade that has passed its vote. `time` is in Unix seconds. */
  scheduled?: { version: number; time: number; readiness: "allValidators" | "twoThirds"; readyPower: number; power: number };
}

export interface NodeStatus {
  clientVersion: string;
  chainId: Hex;
  genesisHash: Hex;
  number: Hex;
  hash: Hex;
  timestamp: Hex;
  lag: Hex;
  validators: number;
  validatorSet?: { account: Hex; supportedVersion: number }[];
  protocol: ProtocolStatus;
  cluster?: Cluster;
}

export interface Validator {
  account: Hex;
  publicKey: Hex;
  power: number | Hex;
}

export interface CertifiedHeader {
  number: Hex;
  hash: Hex;
  header: Hex;
  certificate: Hex | null;
}

export interface WaitingDevice {
  fleet: Hex;
  id: string;
  /** The values of the fleet's placeholders. */
  values: Record<string, string>;
  messages: number;
}

export interface GatewayStatus {
  waiting?: Record<string, WaitingDevice>;
  account: Hex;
  balance: Hex;
  openRequests: number;
  attempts: number;
  subscriptions: number;
  messages: number;
  unfunded: boolean;
  problem: string;
  failures: { requestId: Hex; attempt: number; code: number; reason: string }[];
}

export interface Observation {
  subject: Hex;
  property: Hex;
  iri: string | null;
  kind: "number" | "text" | "bool" | "bytes" | "position";
  value: unknown;
  unit: string;
  number: Hex;
  exponent: number;
  data: Hex;
  timeMs: Hex;
  timeSource: "payload" | "message" | "fallback" | "backlog";
}

/** An observation with its provenance. */
export interface ObservationEntry {
  blockNumber: Hex;
  blockHash: Hex;
  blockTimestamp: Hex;
  transactionHash: Hex;
  transactionIndex: Hex;
  from: Hex;
  to: Hex | null;
  origin: "observed" | "event" | "call" | "translation" | "redecoded";
  source: Hex;
  fleet?: Hex;
  /** Whether the gateway could not rule out that the message had already been published. */
  possibleDuplicate: boolean;
  replayed?: boolean;
  /** A correction that covers the observation, and that the query has not applied. */
  correction?: Hex;
  /** The correction that has decoded the observation again. */
  decodedBy?: Hex;
  /** The strength of the proof that the observation came from the thing. */
  trustLevel?: "none" | "gateway" | "quorum" | "device";
  gateway?: Hex;
  mappingId: Hex;
  observation: Observation;
  log?: { address: Hex; topics: Hex[]; data: Hex; logIndex: Hex };
}

/** The block and the event time from which a pruned node has all observations. */
export interface RetainedHistory {
  fromBlock: Hex;
  fromTimeMs: Hex;
}

/** A period in which the node lacks readings of a private stream. */
export interface HistoryGap {
  reason: "fetching" | "disputed" | "notReader" | "erased" | "notSearched" | "undecodable" | "badSignature" | "misdated";
  fromTimeMs: Hex;
  toTimeMs: Hex;
}

export interface ObservationPage {
  gaps?: HistoryGap[];
  fromBlock: Hex;
  toBlock: Hex;
  retained: RetainedHistory | null;
  observations: ObservationEntry[];
  next: Hex | null;
}

export interface ThingRecord {
  thing: Hex;
  id: string;
  owner: Hex;
  generation: Hex;
  keyType: string;
  key: Hex;
  description: string;
  gateways: Hex[];
  trustLevel: "none" | "gateway" | "quorum" | "device";
  fleet?: Hex;
  /** Whether this is a private stream or one of its devices. */
  private?: boolean;
  privateFleet?: boolean;
}

export interface RequestRecord {
  requestId: Hex;
  requestHash: Hex;
  requester: Hex;
  thing: Hex;
  operation: "readProperty" | "writeProperty" | "invokeAction";
  affordance: string;
  input: Hex;
  mappingId: Hex;
  aggregation: string;
  created: Hex;
  deadline: Hex;
  maxAttempts: number;
  status: string;
  code: number;
  resultHash: Hex;
  gateways: Hex[];
  /** The devices of a fleet command. */
  devices?: { device: Hex; status: string }[];
}

export interface Log {
  address: Hex;
  topics: Hex[];
  data: Hex;
  blockNumber: Hex;
  blockTimestamp: Hex;
  transactionHash: Hex;
  transactionIndex: Hex;
  logIndex: Hex;
}

export interface Transaction {
  hash: Hex;
  blockNumber: Hex | null;
  blockTimestamp: Hex | null;
  transactionIndex: Hex | null;
  from: Hex;
  to: Hex | null;
  input: Hex;
  value: Hex;
  nonce: Hex;
  gas: Hex;
  type: Hex;
}

export interface Receipt {
  status: Hex;
  gasUsed: Hex;
  effectiveGasPrice: Hex;
  contractAddress: Hex | null;
  blockNumber: Hex;
  logs: Log[];
}

export interface Block {
  number: Hex;
  hash: Hex;
  parentHash: Hex;
  miner: Hex;
  timestamp: Hex;
  gasUsed: Hex;
  gasLimit: Hex;
  baseFeePerGas?: Hex;
  stateRoot: Hex;
  extraData: Hex;
  size: Hex;
  /** The transaction hashes. */
  transactions: Hex[];
}
