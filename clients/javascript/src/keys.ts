import { ed25519 } from '@noble/curves/ed25519';
import { p256 } from '@noble/curves/nist';
import { secp256k1 } from '@noble/curves/secp256k1';
import { bytesToHex, hexToBytes, type Hex } from 'viem';

/** `IThings.KeyType`, in order. */
export const keyTypes = ['secp256k1', 'p256', 'ed25519'] as const;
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
export function secp256k1Key(secret: Hex = bytesToHex(secp256k1.utils.randomPrivateKey())): Key {
  const key = hexToBytes(secret);
  return {
    type: 'secp256k1',
    publicKey: bytesToHex(secp256k1.getPublicKey(key, true)),
    sign: (digest) => bytesToHex(secp256k1.sign(hexToBytes(digest), key).toCompactRawBytes()),
  };
}

/** The curve of most secure elements. A new key if no secret is given. */
export function p256Key(secret: Hex = bytesToHex(p256.utils.randomPrivateKey())): Key {
  const key = hexToBytes(secret);
  return {
    type: 'p256',
    publicKey: bytesToHex(p256.getPublicKey(key, true)),
    sign: (digest) => bytesToHex(p256.sign(hexToBytes(digest), key).toCompactRawBytes()),
  };
}

/** The shortest and fastest. A new key if no secret is given. */
export function ed25519Key(secret: Hex = bytesToHex(ed25519.utils.randomPrivateKey())): Key {
  const key = hexToBytes(secret);
  return {
    type: 'ed25519',
    publicKey: bytesToHex(ed25519.getPublicKey(key)),
    sign: (digest) => bytesToHex(ed25519.sign(hexToBytes(digest), key)),
  };
}

const ofType = { secp256k1: secp256k1Key, p256: p256Key, ed25519: ed25519Key };

/** The key of a type with this secret. */
export const keyOf = (type: KeyType, secret: Hex): Key => ofType[type](secret);
