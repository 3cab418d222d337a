import { ed25519 } from '@noble/curves/ed25519';
import { p256 } from '@noble/curves/nist';
import { secp256k1 } from '@noble/curves/secp256k1';
import { bytesToHex, hexToBytes, type Hex } from 'viem';

/** The members of `IThings.KeyType`, in order. */
export const keyTypes = ['secp256k1', 'p256', 'ed25519'] as const;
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
export function secp256k1Key(secret: Hex = bytesToHex(secp256k1.utils.randomPrivateKey())): Key {
  const key = hexToBytes(secret);
  return {
    type: 'secp256k1',
    publicKey: bytesToHex(secp256k1.getPublicKey(key, true)),
    sign: (digest) => bytesToHex(secp256k1.sign(hexToBytes(digest), key).toCompactRawBytes()),
  };
}

/** Returns a P-256 key, the type that most secure elements support. The secret is random by default. */
export function p256Key(secret: Hex = bytesToHex(p256.utils.randomPrivateKey())): Key {
  const key = hexToBytes(secret);
  return {
    type: 'p256',
    publicKey: bytesToHex(p256.getPublicKey(key, true)),
    sign: (digest) => bytesToHex(p256.sign(hexToBytes(digest), key).toCompactRawBytes()),
  };
}

/** Returns an Ed25519 key, the smallest and fastest type. The secret is random by default. */
export function ed25519Key(secret: Hex = bytesToHex(ed25519.utils.randomPrivateKey())): Key {
  const key = hexToBytes(secret);
  return {
    type: 'ed25519',
    publicKey: bytesToHex(ed25519.getPublicKey(key)),
    sign: (digest) => bytesToHex(ed25519.sign(hexToBytes(digest), key)),
  };
}

const constructors = { secp256k1: secp256k1Key, p256: p256Key, ed25519: ed25519Key };

/** Returns the key of the given type for a secret. */
export const keyOf = (type: KeyType, secret: Hex): Key => constructors[type](secret);
