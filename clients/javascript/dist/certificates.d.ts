import { type Hex } from 'viem';
export type ProofPart = 'header' | 'certificate' | 'account' | 'slot' | 'row' | 'transaction' | 'receipt' | 'log';
/** A node's answer is not proved. */
export declare class ProofError extends Error {
    readonly part: ProofPart;
    readonly name = "ProofError";
    constructor(part: ProofPart, reason: string);
}
/** Turns any failure into a `ProofError`: libraries throw many kinds of errors on forged bytes. */
export declare function checking<T>(part: ProofPart, check: () => T | Promise<T>): Promise<T>;
/** For use inside `checking`. */
export declare function ensure(condition: unknown, reason: string): asserts condition;
/** Whole bytes in lower-case hex, which can be compared and joined. */
export declare function hex(text: unknown): Hex;
/** A number in RLP, where zero has no bytes. */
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
/** An answer of `pervade_getCommitCertificate`, or an item of `pervade_getValidatorChanges`. */
export type CertifiedHeader = {
    header: Hex;
    certificate: Hex | null;
    nextValidators?: Validator[];
};
/** A proved header, and the validators that decide the blocks after it. */
export type LightState = {
    chainId: number;
    genesisHash: Hex;
    header: Header;
    powers: Map<Hex, bigint>;
};
/** Decodes the `header` of a node's answer. Proves nothing. */
export declare function headerOf(answer: {
    header: Hex;
}): Promise<Header>;
/** Voting power by public key, if `validators` is the set that the header names. */
export declare function namedPowers(header: Header, validators?: Validator[]): Promise<Map<Hex, bigint>>;
/** The state at a later block. */
export declare function advance(state: LightState, block: CertifiedHeader): Promise<LightState>;
