import { type Hex } from 'viem';
/** `IThings.KeyType`, in order. */
export declare const keyTypes: readonly ['secp256k1', 'p256', 'ed25519'];
export type KeyType = (typeof keyTypes)[number];
/** What signs for a device: in memory, or in a secure element. */
export type Key = {
    type: KeyType;
    /** 33 bytes of a compressed point, or 32 of Ed25519. */
    publicKey: Hex;
    /**
     * 64 bytes over 32. ECDSA: r and s, over the digest itself, with either value of s. Ed25519: the digest is the message;
     * for COSE_Sign1 it gets the whole Sig_structure instead.
     */
    sign(digest: Hex): Hex | Promise<Hex>;
};
/** The curve of Ethereum's accounts. A new key if no secret is given. */
export declare function secp256k1Key(secret?: Hex): Key;
/** The curve of most secure elements. A new key if no secret is given. */
export declare function p256Key(secret?: Hex): Key;
/** The shortest and fastest. A new key if no secret is given. */
export declare function ed25519Key(secret?: Hex): Key;
/** The key of a type with this secret. */
export declare const keyOf: (type: KeyType, secret: Hex) => Key;
