import { keccak256, stringToHex } from 'viem';
import { Device } from './device.js';
const isIdentifier = (text) => /^0x[0-9a-fA-F]{64}$/.test(text);
/** Returns a thing's on-chain identifier. It throws if no thing or several things have the ID. */
export async function resolveThing(client, thing) {
    if (thing instanceof Device)
        return thing.thing;
    if (typeof thing === 'string' && isIdentifier(thing))
        return thing;
    const { id, owner } = typeof thing === 'string' ? { id: thing, owner: undefined } : thing;
    return client.request({ method: 'pervade_resolveThing', params: owner ? [id, owner] : [id] });
}
/**
 * Returns the identifier of an observation's subject. A string is the URI of an asset, which mappings hash and which is
 * not registered. To refer to a thing, pass a device or `{ id, owner }`.
 */
export async function resolveSubject(client, subject) {
    return typeof subject === 'string' && !isIdentifier(subject) ? keccak256(stringToHex(subject)) : resolveThing(client, subject);
}
