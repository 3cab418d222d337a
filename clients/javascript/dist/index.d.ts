/**
 * Devices and backends on a Pervade chain.
 *
 *     Device ── sign ──► Message ──► an MQTT broker, or client.publishMessage ──► client.getLatest, getObservations
 *                           '──► Outbox ('pervade-client/outbox'): kept on disk until it is on the chain
 *
 * `createPublicClient({ transport }).extend(pervadeActions)` gives a viem client with all of it. What it answers is the node's word:
 * ask one of your own, or use `LightClient` ('pervade-client/light'), which checks certificates and proofs.
 */
export { pervadeActions, type Answer, type Entry, type ObservationFilter, type Row, type ThingDescription } from './actions.js';
export { Device, messageFromJson, messageToJson, thingName, THINGS_ADDRESS, type Message, type Thing } from './device.js';
export { contractDatabaseAbi, governanceAbi, semanticsAbi, thingsAbi } from './interfaces.js';
export { ed25519Key, keyTypes, p256Key, secp256k1Key, type Key, type KeyType } from './keys.js';
export type { Observation, ObservedValue, Position } from './observations.js';
