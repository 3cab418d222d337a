import { type Hex } from 'viem';
/** The members of `IThings.KeyType`, in order. */
export declare const keyTypes: readonly ['secp256k1', 'p256', 'ed25519'];
export type KeyType = (typeof keyTypes)[number];
/** A device's signing key, in memory or in a secure element. */
export type Key = {
    type: KeyType;
    /** A 33-byte compressed point, or 32 bytes for Ed25519. */
    publicKey: Hex;
    /**
     * Signs a 32-byte digest and returns 64 bytes. For ECDSA, these are r and s over the digest itself, and s may be high
     * or low. For Ed25519, the digest is the message, and COSE_Sign1 passes the whole Sig_structure instead.
     */
    sign(digest: Hex): Hex | Promise<Hex>;
};
/** Returns a secp256k1 key, the type that Ethereum accounts use. The secret is random by default. */
export declare function secp256k1Key(secret?: Hex): Key;
/** Returns a P-256 key, the type that most secure elements support. The secret is random by default. */
export declare function p256Key(secret?: Hex): Key;
/** Returns an Ed25519 key, the smallest and fastest type. The secret is random by default. */
export declare function ed25519Key(secret?: Hex): Key;
/** Returns the key of the given type for a secret. */
export declare const keyOf: (type: KeyType, secret: Hex) => Key;
