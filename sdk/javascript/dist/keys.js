import { ed25519 } from '@noble/curves/ed25519';
import { p256 } from '@noble/curves/nist';
import { secp256k1 } from '@noble/curves/secp256k1';
import { bytesToHex, hexToBytes } from 'viem';
/** The members of `IThings.KeyType`, in order. */
export const keyTypes = ['secp256k1', 'p256', 'ed25519'];
/** Returns a secp256k1 key, the type that Ethereum accounts use. The secret is random by default. */
export function secp256k1Key(secret = bytesToHex(secp256k1.utils.randomPrivateKey())) {
    const key = hexToBytes(secret);
    return {
        type: 'secp256k1',
        publicKey: bytesToHex(secp256k1.getPublicKey(key, true)),
        sign: (digest) => bytesToHex(secp256k1.sign(hexToBytes(digest), key).toCompactRawBytes()),
    };
}
/** Returns a P-256 key, the type that most secure elements support. The secret is random by default. */
export function p256Key(secret = bytesToHex(p256.utils.randomPrivateKey())) {
    const key = hexToBytes(secret);
    return {
        type: 'p256',
        publicKey: bytesToHex(p256.getPublicKey(key, true)),
        sign: (digest) => bytesToHex(p256.sign(hexToBytes(digest), key).toCompactRawBytes()),
    };
}
/** Returns an Ed25519 key, the smallest and fastest type. The secret is random by default. */
export function ed25519Key(secret = bytesToHex(ed25519.utils.randomPrivateKey())) {
    const key = hexToBytes(secret);
    return {
        type: 'ed25519',
        publicKey: bytesToHex(ed25519.getPublicKey(key)),
        sign: (digest) => bytesToHex(ed25519.sign(hexToBytes(digest), key)),
    };
}
const constructors = { secp256k1: secp256k1Key, p256: p256Key, ed25519: ed25519Key };
/** Returns the key of the given type for a secret. */
export const keyOf = (type, secret) => constructors[type](secret);
