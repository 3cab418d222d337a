import { concatHex, encodeAbiParameters, hashTypedData, hexToBigInt, keccak256, numberToHex, sha256, sliceHex, stringToHex, toHex, zeroHash, } from 'viem';
import { keyOf } from './keys.js';
/** Thing Communication, whose domain is signed for. */
export const THINGS_ADDRESS = '0x0000000000000000000000000000000000007101';
const SECP256K1_ORDER = 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n;
const types = {
    Register: [{ name: 'id', type: 'string' }, { name: 'owner', type: 'address' }],
    DeviceMessage: [
        { name: 'thing', type: 'bytes32' }, { name: 'generation', type: 'uint64' }, { name: 'sequence', type: 'uint64' },
        { name: 'observedAtMs', type: 'uint64' }, { name: 'mappingId', type: 'bytes32' }, { name: 'payloadHash', type: 'bytes32' },
    ],
    Answer: [
        { name: 'requestId', type: 'uint256' }, { name: 'attempt', type: 'uint32' }, { name: 'code', type: 'uint16' },
        { name: 'resultHash', type: 'bytes32' }, { name: 'observedAtMs', type: 'uint64' },
    ],
};
/** The name of a thing on the chain. `owner` is that of a thing without a key, whose name is below its owner's. */
export function thingName(thing, owner) {
    if (thing instanceof Device)
        return thing.thing;
    if (/^0x[0-9a-fA-F]{64}$/.test(thing))
        return thing;
    if (owner)
        return keccak256(encodeAbiParameters([{ type: 'address' }, { type: 'string' }], [owner, thing]));
    return keccak256(stringToHex(thing));
}
/** A message as gateways take it from a broker. */
export function messageToJson({ thing, sequence, observedAtMs, mappingId, payload, signature }) {
    // Numbers of 64 bits stand in it as they are.
    return `{"thing":"${thing}","sequence":${sequence},"observedAtMs":${observedAtMs},"mappingId":"${mappingId}","payload":"${payload}","signature":"${signature}"}`;
}
/** Reads what `messageToJson` gave, as a server that takes messages from a broker does. */
export function messageFromJson(text) {
    // In lower case, as the chain's events have it.
    const { thing, mappingId, payload, signature } = JSON.parse(text, (_, value) => (typeof value === 'string' ? value.toLowerCase() : value));
    const number = (name) => BigInt(new RegExp(`"${name}"\\s*:\\s*"?(\\d+)`).exec(text)?.[1] ?? '0');
    return { thing, sequence: number('sequence'), observedAtMs: number('observedAtMs'), mappingId, payload, signature };
}
/** COSE's protected header {1: algorithm} as a byte string: ES256K (RFC 8812), ES256 and EdDSA (RFC 9053). */
const protectedHeaders = { secp256k1: '0x44a101382e', p256: '0x43a10126', ed25519: '0x43a10127' };
/** COSE_Sign1 (RFC 9052) of 32 bytes. Every field has a fixed length, so the CBOR around them is constant. */
async function coseSign1(key, payload) {
    const header = protectedHeaders[key.type];
    const signed = concatHex(['0x846a', stringToHex('Signature1'), header, '0x405820', payload]);
    const signature = await key.sign(key.type === 'ed25519' ? signed : sha256(signed));
    return concatHex(['0xd284', header, '0xa05820', payload, '0x5840', signature]);
}
/** A thing with its key, on a chain. Speaks to nobody. */
export class Device {
    id;
    key;
    chainId;
    /** 1, until the thing is retired and registered again. */
    generation;
    /** Whether its signatures are COSE_Sign1. */
    cose;
    #lastSequence = 0n;
    constructor({ id, key, chainId, generation = 1, cose = false }) {
        [this.id, this.key, this.chainId, this.generation, this.cose] = [id, key, chainId, generation, cose];
    }
    /** The device of a file that `pervade device new` wrote. */
    static fromJson(text, generation = 1, { cose = false } = {}) {
        const { id, keyType, key, chainId } = JSON.parse(text);
        return new Device({ id, key: keyOf(keyType, key), chainId, generation, cose });
    }
    /** Its name on the chain. */
    get thing() {
        return keccak256(stringToHex(this.id));
    }
    /** The signature with which the device agrees to its owner; `registerThing` asks for it. */
    possession(owner) {
        return this.#sign('Register', { id: this.id, owner });
    }
    /**
     * A message. `payload`: bytes, text, or what becomes JSON. `mapping` is the identifier of the mapping that reads it.
     *
     * `sequence` counts once. Without one it is the time in milliseconds: a device that loses its clock needs a counter that it keeps.
     */
    async sign(payload, { mapping = zeroHash, observedAtMs = Date.now(), sequence } = {}) {
        const bytes = payload instanceof Uint8Array ? toHex(payload) : stringToHex(typeof payload === 'string' ? payload : JSON.stringify(payload));
        const now = BigInt(Date.now());
        this.#lastSequence = sequence === undefined ? (now > this.#lastSequence ? now : this.#lastSequence + 1n) : BigInt(sequence);
        const said = { thing: this.thing, sequence: this.#lastSequence, observedAtMs: BigInt(observedAtMs), mappingId: mapping };
        const signed = { ...said, generation: BigInt(this.generation), payloadHash: keccak256(bytes) };
        return { ...said, payload: bytes, signature: await this.#sign('DeviceMessage', signed) };
    }
    /** The JSON with which a thing answers for itself (agreement Device). `code` 1 to 5 instead of a result: it failed. */
    async answer(requestId, { result = '0x', code = 0, observedAtMs = Date.now() } = {}) {
        const signed = { requestId, attempt: 0, code, resultHash: keccak256(result), observedAtMs: BigInt(observedAtMs) };
        const signature = await this.#sign('Answer', signed);
        return JSON.stringify({ ...(code === 0 ? { result } : { code }), observedAtMs, signature });
    }
    async #sign(primaryType, message) {
        const domain = { name: 'Pervade', version: '1', chainId: this.chainId, verifyingContract: THINGS_ADDRESS };
        const digest = hashTypedData({ domain, types, primaryType, message });
        if (this.cose)
            return coseSign1(this.key, digest);
        const signature = await this.key.sign(digest);
        if (this.key.type !== 'secp256k1')
            return signature;
        // The chain takes the lower s; secure elements give either.
        const s = hexToBigInt(sliceHex(signature, 32));
        const lower = s > SECP256K1_ORDER / 2n ? SECP256K1_ORDER - s : s;
        return `${sliceHex(signature, 0, 32)}${numberToHex(lower, { size: 32 }).slice(2)}`;
    }
}
