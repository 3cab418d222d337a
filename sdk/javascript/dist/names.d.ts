import { type Address, type Client, type Hex } from 'viem';
import { Device } from './device.js';
/**
 * A device, a thing's ID with its owner, or its on-chain identifier as 32 bytes in hex. An ID alone works while only one
 * thing on the chain has it. Any account can change that, so programs should specify the owner.
 */
export type Thing = Device | {
    id: string;
    owner?: Address | undefined;
} | string;
/** Returns a thing's on-chain identifier. It throws if no thing or several things have the ID. */
export declare function resolveThing(client: Pick<Client, 'request'>, thing: Thing): Promise<Hex>;
/**
 * Returns the identifier of an observation's subject. A string is the URI of an asset, which mappings hash and which is
 * not registered. To refer to a thing, pass a device or `{ id, owner }`.
 */
export declare function resolveSubject(client: Pick<Client, 'request'>, subject: Thing): Promise<Hex>;
