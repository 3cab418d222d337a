import { type Address, type Hex } from 'viem';
import { type Key } from './keys.js';
/** Thing Communication, whose domain is signed for. */
export declare const THINGS_ADDRESS = "0x0000000000000000000000000000000000007101";
/** A signed message: `IThings.Message`. */
export type Message = {
    thing: Hex;
    sequence: bigint;
    observedAtMs: bigint;
    mappingId: Hex;
    payload: Hex;
    signature: Hex;
};
/** A device, a thing's id, or its name on the chain: 0x and 64 digits. */
export type Thing = Device | string;
/** The name of a thing on the chain. `owner` is that of a thing without a key, whose name is below its owner's. */
export declare function thingName(thing: Thing, owner?: Address): Hex;
/** A message as gateways take it from a broker. */
export declare function messageToJson({ thing, sequence, observedAtMs, mappingId, payload, signature }: Message): string;
/** Reads what `messageToJson` gave, as a server that takes messages from a broker does. */
export declare function messageFromJson(text: string): Message;
/** A thing with its key, on a chain. Speaks to nobody. */
export declare class Device {
    #private;
    readonly id: string;
    readonly key: Key;
    readonly chainId: number;
    /** 1, until the thing is retired and registered again. */
    readonly generation: number;
    /** Whether its signatures are COSE_Sign1. */
    readonly cose: boolean;
    constructor({ id, key, chainId, generation, cose }: {
        id: string;
        key: Key;
        chainId: number;
        generation?: number;
        cose?: boolean;
    });
    /** The device of a file that `pervade device new` wrote. */
    static fromJson(text: string, generation?: number, { cose }?: {
        cose?: boolean | undefined;
    }): Device;
    /** Its name on the chain. */
    get thing(): Hex;
    /** The signature with which the device agrees to its owner; `registerThing` asks for it. */
    possession(owner: Address): Promise<Hex>;
    /**
     * A message. `payload`: bytes, text, or what becomes JSON. `mapping` is the identifier of the mapping that reads it.
     *
     * `sequence` counts once. Without one it is the time in milliseconds: a device that loses its clock needs a counter that it keeps.
     */
    sign(payload: Uint8Array | string | object, { mapping, observedAtMs, sequence }?: {
        mapping?: Hex;
        observedAtMs?: number | bigint;
        sequence?: number | bigint;
    }): Promise<Message>;
    /** The JSON with which a thing answers for itself (agreement Device). `code` 1 to 5 instead of a result: it failed. */
    answer(requestId: bigint, { result, code, observedAtMs }?: {
        code?: number | undefined;
        observedAtMs?: number | undefined;
        result?: `0x${string}` | undefined;
    }): Promise<string>;
}
