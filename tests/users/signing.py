"""Keys, transactions and calldata."""
import rlp
from Crypto.Hash import keccak as sponge
from eth_abi import encode

CHAIN_ID, GAS_PRICE, GAS_LIMIT = 1337, 10**10, 16_000_000
THINGS = f"0x{0x7101:040x}"
# The key type, the prime, the coefficient a, the order and the generator of each curve.
CURVES = {
    "secp256k1": (0, 2**256 - 2**32 - 977, 0, 0xFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFFEBAAEDCE6AF48A03BBFD25E8CD0364141,
                  (0x79BE667EF9DCBBAC55A06295CE870B07029BFCDB2DCE28D959F2815B16F81798,
                   0x483ADA7726A3C4655DA4FBFC0E1108A8FD17B448A68554199C47D08FFB10D4B8)),
    "p256": (1, 2**256 - 2**224 + 2**192 + 2**96 - 1, -3,
             0xFFFFFFFF00000000FFFFFFFFFFFFFFFFBCE6FAADA7179E84F3B9CAC2FC632551,
             (0x6B17D1F2E12C4247F8BCE6E563A440F277037D812DEB33A0F4A13945D898C296,
              0x4FE342E2FE1A7F9B8EE7EB4A7C0F9E162BCE33576B315ECECBB6406837BF51F5)),
}


def keccak(data):
    return sponge.new(digest_bits=256, data=data.encode() if isinstance(data, str) else data).digest()


def word(number):
    return number.to_bytes(32, "big")


def raw(text):
    return bytes.fromhex(text[2:])


def calldata(name, types=(), *values):
    return keccak(f"{name}({','.join(types)})")[:4] + encode(types, values)


class InsecureSigner:
    """ECDSA with consecutive keys and nonces, which reveals the keys. It leaves the CPU to the measured programs."""

    def __init__(self, curve):
        self.key_type, self.prime, self.a, self.order, self.generator = CURVES[curve]
        self.scalar, self.point = 1, self.generator

    def next_key(self):
        """Returns the next secret and its compressed public key."""
        (x, y), (u, v), prime = self.point, self.generator, self.prime
        rise, run = (3 * x * x + self.a, 2 * y) if x == u else (y - v, x - u)
        slope = rise * pow(run, -1, prime) % prime
        new_x = (slope * slope - x - u) % prime
        self.scalar, self.point = self.scalar + 1, (new_x, (slope * (x - new_x) - y) % prime)
        return self.scalar, bytes([2 + self.point[1] % 2]) + word(new_x)

    def next_account(self):
        """Returns the address and the secret of the next key."""
        secret, _ = self.next_key()
        return "0x" + keccak(b"".join(map(word, self.point)))[12:].hex(), secret

    def sign(self, secret, digest):
        """Returns the recovery bit, r and the low s."""
        (nonce, _), (r, y) = self.next_key(), self.point
        s = (int.from_bytes(digest, "big") + r * secret) * pow(nonce, -1, self.order) % self.order
        return (y + (2 * s > self.order)) % 2, r, min(s, self.order - s)

    def transaction(self, secret, nonce, to, data, value=0, gas=GAS_LIMIT):
        fields = [nonce, GAS_PRICE, gas, raw(to or "0x"), value, data]
        bit, r, s = self.sign(secret, keccak(rlp.encode([*fields, CHAIN_ID, 0, 0])))
        return "0x" + rlp.encode([*fields, 2 * CHAIN_ID + 35 + bit, r, s]).hex()
