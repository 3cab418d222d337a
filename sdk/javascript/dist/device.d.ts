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
/** A device, a thing's URI, or its on-chain name as 32 bytes in hex. */
export type Thing = Device | string;
/** Returns a thing's on-chain name. Pass `owner` for a thing without a key, whose name is scoped to its owner. */
export declare function thingName(thing: Thing, owner?: Address): Hex;
/** Encodes a message as the JSON that gateways accept from a broker. */
export declare function messageToJson({ thing, sequence, observedAtMs, mappingId, payload, signature }: Message): string;
/** Parses the JSON that `messageToJson` produces. */
export declare function messageFromJson(text: string): Message;
/** A thing with its key, which signs messages for one chain. It performs no I/O. */
export declare class Device {
    #private;
    readonly id: string;
    readonly key: Key;
    readonly chainId: number;
    /** The generation, which starts at 1 and increases when a retired thing is registered again. */
    readonly generation: number;
    /** Whether signatures use COSE_Sign1. */
    readonly cose: boolean;
    constructor({ id, key, chainId, generation, cose }: {
        id: string;
        key: Key;
        chainId: number;
        generation?: number;
        cose?: boolean;
    });
    /** Loads a device from the contents of a file that `pervade device new` created. */
    static fromJson(text: string, generation?: number, { cose }?: {
        cose?: boolean | undefined;
    }): Device;
    /** The thing's on-chain name. */
    get thing(): Hex;
    /** Signs the proof of possession with which the device accepts an owner. `registerThing` calls this method. */
    possession(owner: Address): Promise<Hex>;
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
    signResponse(requestId: bigint, { result, code, observedAtMs }?: {
        code?: number | undefined;
        observedAtMs?: number | undefined;
        result?: `0x${string}` | undefined;
    }): Promise<string>;
}
