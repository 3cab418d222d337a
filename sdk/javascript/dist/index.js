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
export { pervadeActions, PROTOCOL_VERSION } from './actions.js';
export { Device, messageFromJson, messageToJson, THINGS_ADDRESS, } from './device.js';
export { explainRevert } from './errors.js';
export { contractDatabaseAbi, governanceAbi, privateStreamsAbi, semanticsAbi, thingsAbi } from './interfaces.js';
export { ed25519Key, keyTypes, p256Key, secp256k1Key } from './keys.js';
export { observationsOfLog, OBSERVED_TOPIC, SEMANTICS_ADDRESS } from './observed.js';
