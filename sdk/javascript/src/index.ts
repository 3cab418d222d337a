/**
 * A client for devices and backends on a Pervade chain.
 *
 *     Device ── sign ──► Message ──► MQTT broker or client.publishMessage ──► client.getLatest, getObservations
 *                           '──► Outbox ('pervade-client/outbox'): stored on disk until it is on chain
 *
 * `createPublicClient({ transport }).extend(pervadeActions)` returns a viem client with the Pervade actions. These
 * actions trust the node. Use your own node, or use `LightClient` ('pervade-client/light'), which verifies certificates
 * and proofs.
 */
export { pervadeActions, PROTOCOL_VERSION, type HistoryRange, type ObservationFilter, type RequestResult, type Row, type SeriesEntry, type ThingDescription } from './actions.js';
export type { Aggregate } from './aggregates.js';
export type * from './agreement-types.js';
export { AGREEMENTS_ADDRESS, ReviewError } from './agreements.js';
export {
  Device, messageFromJson, messageToJson, THINGS_ADDRESS, type DeviceOptions, type DeviceRequest, type Message, type SigningDomain,
} from './device.js';
export type { Thing } from './names.js';
export { explainRevert } from './errors.js';
export { agreementsAbi, contractDatabaseAbi, governanceAbi, privateStreamsAbi, semanticsAbi, settlementAbi, thingsAbi } from './interfaces.js';
export { ed25519Key, keyTypes, p256Key, secp256k1Key, type Key, type KeyType } from './keys.js';
export type { Observation, ObservedValue, Position, TimeSource } from './observations.js';
export { observationsOfLog, OBSERVED_TOPIC, SEMANTICS_ADDRESS, type RawLog } from './observed.js';
export { ResendBuffer } from './resend.js';
