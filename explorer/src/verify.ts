/**
 * Verifies the node's responses in the browser, as a light client does.
 *
 *   genesis hash ─► first validator set ─► certificates of the blocks where the set changes ─► set of a height
 *                                                                                                │
 *   log ◄─ receipt ◄─ trie nodes ◄─ receipts root ◄─ header ◄─ hash ◄─ signatures of more than two thirds of it
 *
 * Verification trusts the genesis hash or a checkpoint, and assumes that less than one third of the voting power of each validator set
 * is faulty.
 */
import { createMPT, verifyMPTWithMerkleProof } from "@ethereumjs/mpt";
import { bytesToHex, concatHex, fromRlp, hexToBytes, keccak256, numberToHex, recoverAddress, stringToHex } from "viem/utils";
import { addressOfKey, readCertificate, readHeader } from "./blocks";
import { SEMANTICS, decodeLog } from "./chain";
import { observed, signed } from "./format";
import { cached } from "./live";
import { call } from "./rpc";
import type { CertifiedHeader, Hex, Log, ObservationEntry, Validator } from "./types";
import { observationsOf } from "./describe/logs";

export interface Chain {
  chainId: number;
  genesisHash: Hex;
  /** Whether the node says that it runs without validators. Its blocks then count as unsigned, and never as verified. */
  isDevelopment: boolean;
}

export interface Verification {
  /** The accounts of the validators with a valid signature. `validators` is the size of the set, or 0 for an unsigned block. */
  signers: Hex[];
  validators: number;
}

interface ReceiptProof {
  header: Hex;
  key: Hex;
  receipt: Hex;
  proof: Hex[];
}

interface ValidatorChange extends CertifiedHeader {
  nextValidators: Validator[];
}

function fail(reason: string): never {
  throw new Error(`Proof verification failed: ${reason}.`);
}

const byAccount = (left: Validator, right: Validator): number => (BigInt(left.account) < BigInt(right.account) ? -1 : 1);

/** Returns the hash of a validator set as it appears in headers. See docs/specification/blocks.md. */
export function validatorSetHash(validators: Validator[]): Hex {
  const members = [...validators].sort(byAccount).map(({ account, publicKey, power }) => concatHex([account, publicKey, numberToHex(BigInt(power), { size: 8 })]));
  return keccak256(concatHex(["0x01", numberToHex(members.length, { size: 4 }), ...members]));
}

/** Verifies that more than two thirds of the voting power signed the header, and returns the signers. */
async function verifyCertificate({ header, certificate }: CertifiedHeader, validators: Validator[], { chainId, genesisHash }: Chain): Promise<Verification> {
  if (!certificate) fail("the node has no commit certificate for the block");
  const { height, round, blockHash, signatures } = readCertificate(certificate);
  if (blockHash !== keccak256(header) || height !== BigInt(readHeader(header).number)) fail("the certificate belongs to a different block");
  if (signatures.length === 0) fail(`block ${height} has no signatures; after a recovery from a lost quorum, add ?checkpoint=NUMBER:HASH to the address`);
  const tag = stringToHex("pervade:vote:v1", { size: 16 });
  const context = [numberToHex(chainId, { size: 8 }), genesisHash, numberToHex(height, { size: 8 }), numberToHex(round, { size: 4 })];
  const hash = keccak256(concatHex([tag, ...context, "0x02", blockHash]));
  const signed = new Set(await Promise.all(signatures.map(async ({ signature }) => (await recoverAddress({ hash, signature })).toLowerCase())));
  const signers = validators.filter(({ publicKey }) => signed.has(addressOfKey(publicKey).toLowerCase()));
  const power = (members: Validator[]) => members.reduce((sum, validator) => sum + BigInt(validator.power), 0n);
  if (3n * power(signers) <= 2n * power(validators)) fail("the block was not signed by a quorum of validators");
  return { signers: signers.map(({ account }) => account), validators: validators.length };
}

/** The maximum number of validator set changes that the node returns per call. */
const CHANGES_MAX = 256;

/** Returns the block from which a height is verified: `?checkpoint=NUMBER:HASH` unless that is too late, or else genesis. */
function anchorOf(height: number, chain: Chain): { number: number; hash: string; name: string } {
  const [number, hash] = new URLSearchParams(location.search).get("checkpoint")?.split(":") ?? [];
  return hash && Number(number) < height ? { number: Number(number), hash, name: "the checkpoint" } : { number: 0, hash: chain.genesisHash, name: "the genesis block" };
}

/** Returns the validator set of a height by verifying every set change since the trusted block. */
async function validatorSetAt(height: number, chain: Chain): Promise<Validator[]> {
  const anchor = anchorOf(height, chain);
  const setOf = (number: number) => call<{ validators: Validator[] }>("pervade_getValidators", [numberToHex(number)]);
  const [trusted, first] = await Promise.all([
    call<CertifiedHeader>("pervade_getCommitCertificate", [numberToHex(anchor.number)]),
    setOf(anchor.number + 1).catch(() => setOf(anchor.number)),
  ]);
  if (keccak256(trusted.header) !== anchor.hash) fail(`${anchor.name} belongs to a different chain`);
  let validators = first.validators;
  if (validatorSetHash(validators) !== readHeader(trusted.header).extraData) fail(`the initial validator set does not match ${anchor.name}`);
  for (let from = anchor.number + 1; from < height; ) {
    const changes = await call<ValidatorChange[]>("pervade_getValidatorChanges", [numberToHex(from), numberToHex(height - 1)]);
    for (const change of changes) {
      await verifyCertificate(change, validators, chain);
      if (validatorSetHash(change.nextValidators) !== readHeader(change.header).extraData) fail("a validator set change does not match its block header");
      validators = change.nextValidators;
      from = Number(change.number) + 1;
    }
    if (changes.length < CHANGES_MAX) break;
  }
  return validators;
}

/** Verifies a block header against its commit certificate. */
export function verifyBlock(number: number, chain: Chain): Promise<Verification & { header: Hex }> {
  return cached(`verified ${chain.genesisHash} ${number}`, async () => {
    const certified = await call<CertifiedHeader>("pervade_getCommitCertificate", [numberToHex(number)]);
    if (chain.isDevelopment && !certified.certificate) return { signers: [], validators: 0, header: certified.header };
    const verified = await verifyCertificate(certified, await validatorSetAt(number, chain), chain);
    return { ...verified, header: certified.header };
  });
}

/** Verifies that the log behind an observation is included in a finalized block. */
export async function verifyObservation(entry: ObservationEntry, chain: Chain): Promise<Verification> {
  const { log } = entry;
  if (!log) fail("the observation comes from a call, and only logs can be verified");
  const [block, claimed] = await Promise.all([
    verifyBlock(Number(entry.blockNumber), chain),
    cached(`receipt ${entry.transactionHash}`, () => call<ReceiptProof>("pervade_getReceiptProof", [entry.transactionHash])),
  ]);
  const trie = await createMPT({ useKeyHashing: false });
  const root = hexToBytes(readHeader(block.header).receiptsRoot);
  const leaf = await verifyMPTWithMerkleProof(trie, root, hexToBytes(claimed.key), claimed.proof.map((node) => hexToBytes(node)));
  if (!leaf) fail("the receipt is not in the block");
  const receipt = bytesToHex(leaf);
  // A typed receipt (EIP-2718) has a type byte before its RLP list.
  const [, , , logs] = fromRlp(Number.parseInt(receipt.slice(2, 4), 16) < 0x80 ? `0x${receipt.slice(4)}` : receipt, "hex") as [Hex, Hex, Hex, [Hex, Hex[], Hex][]];
  const isIncluded = logs.some(([address, topics, data]) => address === log.address.toLowerCase() && topics.join() === log.topics.join() && data === log.data);
  if (!isIncluded) fail("the receipt does not contain the log");
  const { iri, property } = entry.observation;
  if (iri !== null && keccak256(stringToHex(iri)) !== property) fail("the property IRI does not match its hash");
  if (isObserved(entry)) verifyDecodedValue(entry, log);
  else if (entry.origin === "redecoded") verifySource(entry, log);
  else if (BigInt(entry.source) !== BigInt(log.address)) fail("the log was emitted by a different contract");
  return block;
}

/**
 * Returns whether the log contains the decoded value itself. The node decodes all other logs with a mapping, and that
 * step is not verified.
 */
export const isObserved = ({ log, origin }: ObservationEntry): boolean => origin !== "redecoded" && log?.address.toLowerCase() === SEMANTICS;

/** Verifies that a log has original readings of the source whose message a correction has decoded again. */
function verifySource(entry: ObservationEntry, log: Pick<Log, "address" | "topics" | "data">): void {
  const decoded = log.address.toLowerCase() === SEMANTICS ? decodeLog(log) : undefined;
  if (decoded?.name !== "Observed" || decoded.args.source !== entry.source) fail("the log holds no values of this source");
}

/** The members of `ISemantics.TrustLevel`, in order. */
const TRUST_LEVELS = ["none", "gateway", "quorum", "device"];

/** Verifies that the observation reported by the node is one of those in the `Observed` log, with the same provenance. */
function verifyDecodedValue(entry: ObservationEntry, log: Pick<Log, "address" | "topics" | "data">): void {
  const decoded = decodeLog(log);
  if (decoded?.name !== "Observed") fail("the log holds no values");
  const { args } = decoded;
  // The formatted value is compared too, because it depends on the `kind` and `value` fields that the node reported.
  // Only the node's index marks a backlog.
  const fields = (value: ObservationEntry["observation"]) =>
    JSON.stringify([value.subject, value.property, value.unit, value.exponent, value.data, `${signed(value.number)}`, `${BigInt(value.timeMs)}`, value.timeSource.replace("backlog", "message"), observed(value)]);
  if (!observationsOf(args).map(fields).includes(fields(entry.observation))) fail("the value does not match the log");
  const reported = [entry.source, entry.mappingId, entry.trustLevel ?? "none", Boolean(entry.possibleDuplicate)].join();
  if (reported !== [args.source, args.mappingId, TRUST_LEVELS[args.trustLevel], args.possibleDuplicate].join()) fail("the source or trust level does not match the log");
}
