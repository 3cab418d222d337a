import { type Address, type Hex } from 'viem';
import { type Key } from './keys.js';
/** The address of the Things precompile, which is the verifying contract of the EIP-712 domain. */
export declare const THINGS_ADDRESS = "0x0000000000000000000000000000000000007101";
/** A signed message (`IThings.Message`). */
export type Message = {
    thing: Hex;
    sequence: bigint;
    observedAtMs: bigint;
    mappingId: Hex;
    payload: Hex;
    signature: Hex;
};
/** The network on which signatures are valid. `client.getSigningDomain` returns it. */
export type SigningDomain = {
    chainId: number;
    genesisHash: Hex;
};
/**
 * A request as a device has understood it. Fill it in from what the device has actually done. The signature is then
 * valid only if that is what the contract asked for. Gateways pass the exact `input` in the URI variable `requestInput`,
 * and the challenge in `challenge`.
 */
export type DeviceRequest = {
    operation: 'read' | 'write' | 'invoke';
    affordance: string;
    input?: string;
    challenge: Hex;
};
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
};
/** Encodes a message as the JSON that gateways accept from a broker. */
export declare function messageToJson({ thing, sequence, observedAtMs, mappingId, payload, signature }: Message): string;
/** Parses the JSON that `messageToJson` produces. */
export declare function messageFromJson(text: string): Message;
/** A thing with its key, which signs messages for one chain. It performs no I/O. */
export declare class Device {
    #private;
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
    constructor({ owner, id, key, domain, thing, generation, cose }: DeviceOptions);
    /** Loads a device from the contents of a file that `pervade device new` created. */
    static fromJson(text: string, generation?: number, { cose }?: {
        cose?: boolean | undefined;
    }): Device;
    /** Signs the proof of possession with which the device accepts its owner. `registerThing` calls this method. */
    possession(): Promise<Hex>;
    /**
     * Signs a message. `payload` is bytes, a string, or an object to encode as JSON. `mapping` is the ID of the mapping
     * that decodes it.
     *
     * The chain accepts each `sequence` once. It defaults to the time in milliseconds, so a device without a reliable
     * clock must pass a persistent counter.
     */
    sign(payload: Uint8Array | string | object, { mapping, observedAtMs, sequence }?: {
        mapping?: Hex;
        observedAtMs?: number | bigint;
        sequence?: number | bigint;
    }): Promise<Message>;
    /**
     * Signs the response to a request with `Device` aggregation, and returns it as JSON. To report a failure, pass a
     * `code` from 1 to 5 instead of a result.
     */
    signResponse(request: DeviceRequest, { result, code, observedAtMs }?: {
        code?: number | undefined;
        observedAtMs?: number | undefined;
        result?: `0x${string}` | undefined;
    }): Promise<string>;
}
