/** Formats decoded precompile errors. This module has no dependencies, so that the explorer can share it. */
import { errorMessages } from './error-messages.js';
/** Returns the name and English message of a precompile error, or `undefined` for any other error. */
export function formatError({ errorName, args = [], abiItem }) {
    const known = errorMessages[errorName];
    if (!known)
        return undefined;
    const { inputs } = abiItem;
    const message = known.message.replace(/\{(\w+)\}/g, (_, parameter) => {
        const value = args[inputs.findIndex(({ name }) => name === parameter)];
        return known.members[parameter]?.[Number(value)] ?? String(value);
    });
    return `${errorName}: ${message}`;
}
