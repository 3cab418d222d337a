import {
  concatHex, encodeAbiParameters, hashStruct, hashTypedData, hexToBigInt, keccak256, numberToHex, sha256, sliceHex, stringToHex, toHex, zeroHash,
  type Address, type Hex,
} from 'viem';
import { keyOf, type Key, type KeyType } from './keys.js';

/** The address of the Things precompile, which is the verifying contract of the EIP-712 domain. */
export const THINGS_ADDRESS = '0x0000000000000000000000000000000000007101';

const SECP256K1_ORDER = 0xfffffffffffffffffffffffffffffffebaaedce6af48a03bbfd25e8cd0364141n;

const types = {
  Register: [{ name: 'id', type: 'string' }, { name: 'owner', type: 'address' }],
  DeviceMessage: [
    { name: 'thing', type: 'bytes32' }, { name: 'generation', type: 'uint64' }, { name: 'sequence', type: 'uint64' },
    { name: 'observedAtMs', type: 'uint64' }, { name: 'mappingId', type: 'bytes32' }, { name: 'payloadHash', type: 'bytes32' },
  ],
  RequestContent: [
    { name: 'thing', type: 'bytes32' }, { name: 'operation', type: 'uint8' }, { name: 'affordance', type: 'string' },
    { name: 'input', type: 'bytes' }, { name: 'challenge', type: 'bytes32' },
  ],
  DeviceResponse: [
    { name: 'requestHash', type: 'bytes32' }, { name: 'code', type: 'uint16' }, { name: 'resultHash', type: 'bytes32' },
    { name: 'observedAtMs', type: 'uint64' },
  ],
} as const;

/** A signed message (`IThings.Message`). */
export type Message = { thing: Hex; sequence: bigint; observedAtMs: bigint; mappingId: Hex; payload: Hex; signature: Hex };

/** The network on which signatures are valid. `client.getSigningDomain` returns it. */
export type SigningDomain = { chainId: number; genesisHash: Hex };

/**
 * A request as a device has understood it. Fill it in from what the device has actually done. The signature is then
 * valid only if that is what the contract asked for. Gateways pass the exact `input` in the URI variable `requestInput`,
 * and the challenge in `challenge`.
 */
export type DeviceRequest = { operation: 'read' | 'write' | 'invoke'; affordance: string; input?: string; challenge: Hex };

/** The arguments of a `Device`. */
export type DeviceOptions = {
  /** The account that registers the device. */
  owner: Address;
  id: string;
  key: Key;
  domain: SigningDomain;
  /** The on-chain identifier, which is needed for a transferred thing and for an instance of a fleet. */
  thing?: Hex | undefined;
  generation?: number;
  cose?: boolean;
  /**
   * A stored number that grows with each start, for a device without a reliable clock. Messages then count from
   * `boot << 32`. By default, the first number follows from the clock.
   */
  boot?: number | undefined;
};

/** Encodes a message as the JSON that gateways accept from a broker. */
export function messageToJson({ thing, sequence, observedAtMs, mappingId, payload, signature }: Message): string {
  // The JSON is built by hand, because JSON.stringify cannot write 64-bit integers.
  return `{"thing":"${thing}","sequence":${sequence},"observedAtMs":${observedAtMs},"mappingId":"${mappingId}","payload":"${payload}","signature":"${signature}"}`;
}

/** Parses the JSON that `messageToJson` produces. */
export function messageFromJson(text: string): Message {
  // Convert hex to lowercase, so that it can be compared with event arguments.
  const { thing, mappingId, payload, signature } = JSON.parse(text, (_, value) => (typeof value === 'string' ? value.toLowerCase() : value));
  const number = (name: string) => BigInt(new RegExp(`"${name}"\\s*:\\s*"?(\\d+)`).exec(text)?.[1] ?? '0');
  return { thing, sequence: number('sequence'), observedAtMs: number('observedAtMs'), mappingId, payload, signature };
}

/** COSE's protected header {1: algorithm} as a byte string: ES256K (RFC 8812), ES256 and EdDSA (RFC 9053). */
const protectedHeaders = { secp256k1: '0x44a101382e', p256: '0x43a10126', ed25519: '0x43a10127' } as const;

/**
 * Signs a 32-byte payload as COSE_Sign1 (RFC 9052). Every field has a fixed length, so the CBOR framing is constant.
 */
async function coseSign1(key: Key, payload: Hex): Promise<Hex> {
  const header = protectedHeaders[key.type];
  const signed = concatHex(['0x846a', stringToHex('Signature1'), header, '0x405820', payload]);
  const signature = await key.sign(key.type === 'ed25519' ? signed : sha256(signed));
  return concatHex(['0xd284', header, '0xa05820', payload, '0x5840', signature]);
}

/** A thing with its key, which signs messages for one chain. It performs no I/O. */
export class Device {
  readonly owner: Address;
  readonly id: string;
  /** The thing's on-chain identifier. */
  readonly thing: Hex;
  readonly key: Key;
  readonly domain: SigningDomain;
  /** The generation, which starts at 1 and increases when the thing is transferred or registered again. */
  readonly generation: number;
  /** Whether signatures use COSE_Sign1. */
  readonly cose: boolean;
  #nextSequence: bigint;

  constructor({ owner, id, key, domain, thing, generation = 1, cose = false, boot }: DeviceOptions) {
    if (boot !== undefined && boot >>> 0 !== boot) throw new RangeError(`boot must be from 0 to 2**32 - 1, but is ${boot}`);
    this.#nextSequence = boot === undefined ? BigInt(Date.now()) << 10n : BigInt(boot) << 32n;
    [this.owner, this.id, this.key, this.domain, this.generation, this.cose] = [owner, id, key, domain, generation, cose];
    this.thing = thing ?? keccak256(encodeAbiParameters([{ type: 'address' }, { type: 'string' }], [owner, id]));
  }

  /** Loads a device from the contents of a file that `pervade device new` created. */
  static fromJson(text: string, generation = 1, options: Pick<DeviceOptions, 'cose' | 'boot'> = {}): Device {
    const { owner, id, thing, keyType, key, chainId, genesisHash } =
      JSON.parse(text) as SigningDomain & { owner: Address; id: string; thing?: Hex; keyType: KeyType; key: Hex };
    return new Device({ owner, id, thing, key: keyOf(keyType, key), domain: { chainId, genesisHash }, generation, ...options });
  }

  /** Signs the proof of possession with which the device accepts its owner. `registerThing` calls this method. */
  possession(): Promise<Hex> {
    return this.#sign('Register', { id: this.id, owner: this.owner });
  }

  /**
   * Signs a message. `payload` is bytes, a string, or an object to encode as JSON. `mapping` is the ID of the mapping
   * that decodes it.
   *
   * The chain accepts each `sequence` once. It defaults to the next number, so keep one `Device` while the program runs.
   */
  async sign(
    payload: Uint8Array | string | object,
    { mapping = zeroHash, observedAtMs = Date.now(), sequence }: { mapping?: Hex; observedAtMs?: number | bigint; sequence?: number | bigint } = {},
  ): Promise<Message> {
    const bytes = payload instanceof Uint8Array ? toHex(payload) : stringToHex(typeof payload === 'string' ? payload : JSON.stringify(payload));
    const time = BigInt(observedAtMs);
    const fields = { thing: this.thing, sequence: BigInt(sequence ?? this.#nextSequence++), observedAtMs: time, mappingId: mapping };
    const signed = { ...fields, generation: BigInt(this.generation), payloadHash: keccak256(bytes) };
    try {
      return { ...fields, payload: bytes, signature: await this.#sign('DeviceMessage', signed) };
    } catch (error) {
      // Take the number back unless a later one is in use, because a bill would see a lost message.
      if (sequence === undefined && this.#nextSequence === fields.sequence + 1n) this.#nextSequence = fields.sequence;
      throw error;
    }
  }

  /**
   * Signs the response to a request with `Device` aggregation, and returns it as JSON. To report a failure, pass a
   * `code` from 1 to 5 instead of a result.
   */
  async signResponse(request: DeviceRequest, { result = '0x' as Hex, code = 0, observedAtMs = Date.now() } = {}): Promise<string> {
    const { affordance, input = '', challenge } = request;
    const operation = ['read', 'write', 'invoke'].indexOf(request.operation);
    const data = { thing: this.thing, operation, affordance, input: stringToHex(input), challenge };
    const requestHash = hashStruct({ types, primaryType: 'RequestContent', data });
    const signed = { requestHash, code, resultHash: keccak256(result), observedAtMs: BigInt(observedAtMs) };
    const signature = await this.#sign('DeviceResponse', signed);
    return JSON.stringify({ ...(code === 0 ? { result } : { code }), observedAtMs, signature });
  }

  async #sign(primaryType: keyof typeof types, message: Record<string, unknown>): Promise<Hex> {
    const { chainId, genesisHash } = this.domain;
    const domain = { name: 'Pervade', version: '1', chainId, verifyingContract: THINGS_ADDRESS, salt: genesisHash } as const;
    const digest = hashTypedData({ domain, types, primaryType, message } as Parameters<typeof hashTypedData>[0]);
    if (this.cose) return coseSign1(this.key, digest);
    const signature = await this.key.sign(digest);
    if (this.key.type !== 'secp256k1') return signature;
    // The chain requires a low s, but secure elements may return a high one.
    const s = hexToBigInt(sliceHex(signature, 32));
    const lower = s > SECP256K1_ORDER / 2n ? SECP256K1_ORDER - s : s;
    return `${sliceHex(signature, 0, 32)}${numberToHex(lower, { size: 32 }).slice(2)}` as Hex;
  }
}
