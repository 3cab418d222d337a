import { type Hex } from 'viem';
export type ProofPart = 'header' | 'certificate' | 'account' | 'slot' | 'row' | 'transaction' | 'receipt' | 'log';
/** The error thrown when a node's response fails verification. */
export declare class ProofError extends Error {
    readonly part: ProofPart;
    readonly name = "ProofError";
    constructor(part: ProofPart, reason: string);
}
/**
 * Runs a check and converts any failure into a `ProofError`, because libraries throw many kinds of errors on forged
 * input.
 */
export declare function checking<T>(part: ProofPart, check: () => T | Promise<T>): Promise<T>;
/** Throws if the condition is false. Use it inside `checking`. */
export declare function ensure(condition: unknown, reason: string): asserts condition;
/** Validates a hex byte string and converts it to lowercase, so that it can be compared and concatenated. */
export declare function hex(text: unknown): Hex;
/** Decodes an RLP integer, in which zero is the empty string. */
export declare const integer: (bytes: unknown) => bigint;
/** A block header. `timestamp` is in Unix seconds; `extraData` is the hash of the next block's validator set. */
export type Header = {
    hash: Hex;
    number: bigint;
    timestamp: bigint;
    stateRoot: Hex;
    transactionsRoot: Hex;
    receiptsRoot: Hex;
    extraData: Hex;
};
export type Validator = {
    account: Hex;
    publicKey: Hex;
    power: number;
};
/** The result of `pervade_getCommitCertificate`, or an element of `pervade_getValidatorChanges`. */
export type CertifiedHeader = {
    header: Hex;
    certificate: Hex | null;
    nextValidators?: Validator[];
};
/** A verified header and the validator set of the blocks after it. */
export type LightState = {
    chainId: number;
    genesisHash: Hex;
    header: Header;
    powers: Map<Hex, bigint>;
};
/** Decodes the `header` field of a response without verifying it. */
export declare function decodeHeader(response: {
    header: Hex;
}): Promise<Header>;
/** Verifies that `validators` is the set that the header commits to, and returns the voting power by public key. */
export declare function verifyValidatorSet(header: Header, validators?: Validator[]): Promise<Map<Hex, bigint>>;
/** Verifies a later block and returns the state at that block. */
export declare function advance(state: LightState, block: CertifiedHeader): Promise<LightState>;
