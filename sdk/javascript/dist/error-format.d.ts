/** The part of viem's `decodeErrorResult` that a message needs. */
export type DecodedError = {
    errorName: string;
    args?: readonly unknown[] | undefined;
    abiItem: object;
};
/** Returns the name and English message of a precompile error, or `undefined` for any other error. */
export declare function formatError({ errorName, args, abiItem }: DecodedError): string | undefined;
