/*
 * Signing and light-client verification for devices on a Pervade chain. Link libpervade.a, which `cargo build
 * --release` builds.
 *
 *     key ──┬── pervade_message_json ──► MQTT broker ──► gateway ──► chain
 *           └── pervade_transaction ───► eth_sendRawTransaction on any node
 *     trusted hash ── pervade_light_advance ──► verified block ── pervade_light_account ──► verified state
 *
 * The library does not use the network, a clock or files. It allocates with malloc, realloc and free, and calls abort
 * if an allocation fails. Functions may be called from any thread, but only one thread at a time may use a given
 * pervade_light.
 *
 * Pointers must not be null unless their documentation allows it.
 */
#ifndef PERVADE_H
#define PERVADE_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* The result of a call. */
typedef int32_t pervade_status;
enum {
  PERVADE_OK = 0,
  PERVADE_BUFFER_TOO_SMALL = 1,   /* The output buffer is too small. Its `length` is the required size. */
  PERVADE_MALFORMED = 2,          /* An argument is invalid. */
  PERVADE_SIGNING_FAILED = 3,     /* The key failed to sign, or its signature does not match its public key. */
  PERVADE_INVALID_PROOF = 4,      /* The node's response failed verification. */
  PERVADE_VALIDATORS_CHANGED = 5, /* The validator set has changed. See pervade_light_advance. */
  PERVADE_ROW_NOT_FOUND = 6       /* The row is proved to be absent. */
};

/* A byte slice that the caller owns. */
typedef struct {
  const uint8_t *data;
  size_t length;
} pervade_bytes;

/* An output buffer of `size` bytes at `data`. The call sets `length`. */
typedef struct {
  uint8_t *data;
  size_t size;
  size_t length;
} pervade_buffer;

/* --- Keys --- */

enum { PERVADE_SECP256K1 = 0, PERVADE_P256 = 1, PERVADE_ED25519 = 2 };

/* A signing key, in memory or in a secure element. Accounts require secp256k1. Devices can use any type. */
typedef struct {
  uint8_t type;
  pervade_bytes public_key; /* A 33-byte compressed point, or 32 bytes for Ed25519. */
  /*
   * Signs a 32-byte digest and returns 0 on success. For ECDSA, the signature is r and s over the digest itself, and s
   * may be high or low. For Ed25519, the digest is the message.
   */
  int32_t (*sign)(void *element, const uint8_t digest[32], uint8_t signature[64]);
  void *element;
  /*
   * Signs a message of any length and returns 0 on success. It is only used for Ed25519 with PERVADE_COSE_SIGN1, and
   * may otherwise be null.
   */
  int32_t (*sign_message)(void *element, pervade_bytes message, uint8_t signature[64]);
} pervade_key;

/* A private key in memory, for devices without a secure element. The caller sets `type` and `secret`. */
typedef struct {
  uint8_t type;
  uint8_t secret[32];
  uint8_t public_key[33];
} pervade_secret;

/* Initializes `key` from `secret`, which must stay at the same address while the key is in use. */
pervade_status pervade_secret_key(pervade_secret *secret, pervade_key *key);

/* Computes the address of the account that a key controls. */
pervade_status pervade_address(const pervade_key *key, uint8_t address[20]);

/* --- Devices. The calldata is for IThings at 0x0000000000000000000000000000000000007101. --- */

/* A device on one network. Its signatures are invalid on any other, even with the same chain ID. */
typedef struct {
  uint64_t chain_id;
  uint8_t genesis_hash[32];
  uint8_t owner[20];    /* The account that registers the device. */
  const char *id;       /* A URI. */
  const uint8_t *thing; /* NULL, or the 32-byte on-chain identifier of a transferred thing or of an instance of a fleet. */
} pervade_device;

/* Builds the calldata with which the owner registers the device. `description` is a JSON Thing Description with its ID. */
pervade_status pervade_registration(const pervade_key *key, const pervade_device *device, pervade_bytes description, pervade_buffer *calldata);

/* Signature formats: 64 or 65 bytes, or COSE_Sign1 (RFC 9052) with the digest as its payload. The chain accepts both. */
enum { PERVADE_RAW = 0, PERVADE_COSE_SIGN1 = 1 };

typedef struct {
  uint64_t generation;     /* Starts at 1 and increases when the thing is transferred or registered again. */
  uint64_t sequence;       /* Must be unique, and consecutive within a boot. See pervade_resend.h. */
  uint64_t observed_at_ms; /* Unix time in milliseconds. */
  uint8_t mapping_id[32];  /* The mapping that decodes the payload, or zero for none. */
  pervade_bytes payload;
  uint8_t signature_format;
} pervade_message;

/* Signs a message and encodes it as the JSON that gateways accept from a broker. */
pervade_status pervade_message_json(const pervade_key *key, const pervade_device *device, const pervade_message *message,
                                    pervade_buffer *json);

/* Signs a message and encodes it as calldata, for a device that sends its own transactions. */
pervade_status pervade_message_calldata(const pervade_key *key, const pervade_device *device, const pervade_message *message,
                                        pervade_buffer *calldata);

/* --- Transactions --- */

typedef struct {
  uint64_t nonce; /* The number of transactions that the account has sent. */
  uint64_t gas_limit;
  uint64_t max_fee_per_gas; /* In wei. */
  uint64_t max_priority_fee_per_gas;
  const uint8_t *to; /* 20 bytes, or null to create a contract. */
  uint8_t value[32]; /* In wei, big-endian. */
  pervade_bytes input;
} pervade_call;

/* Signs an EIP-1559 transaction and computes its hash. */
pervade_status pervade_transaction(const pervade_key *key, uint64_t chain_id, const pervade_call *call, pervade_buffer *raw, uint8_t hash[32]);

/* --- Light client, which verifies the responses of untrusted nodes --- */

/* The latest verified block and the validator set of the blocks after it. */
typedef struct pervade_light pervade_light;

/* An element of `validators` (pervade_getValidators) or `nextValidators` (pervade_getValidatorChanges). */
typedef struct {
  uint8_t account[20];
  uint8_t public_key[33];
  uint64_t power;
} pervade_validator;

typedef struct {
  const pervade_validator *data;
  size_t length;
} pervade_validators;

typedef struct {
  uint64_t number;
  uint64_t timestamp; /* Unix time in seconds. Check it, because a node can hide newer blocks. */
  uint64_t base_fee_per_gas;
  uint8_t hash[32];
} pervade_head;

/*
 * Creates a light client at a block with a trusted hash, which is the genesis block or a checkpoint. The block's header
 * (pervade_getCommitCertificate) and the validators of the next block may come from any node. Returns null if they do
 * not match the hash.
 */
pervade_light *pervade_light_new(uint64_t chain_id, const uint8_t genesis_hash[32], const uint8_t trusted[32], pervade_bytes header,
                                   pervade_validators validators);

/* Serializes the client's state. The bytes are trusted on restore, so protect them from modification. */
pervade_status pervade_light_save(const pervade_light *light, pervade_buffer *saved);

/* Restores a client from saved state. Returns null if the state is corrupt. */
pervade_light *pervade_light_restore(uint64_t chain_id, const uint8_t genesis_hash[32], pervade_bytes saved);

void pervade_light_free(pervade_light *light); /* Does nothing if `light` is null. */

/*
 * Advances to a later block by verifying its certificate (pervade_getCommitCertificate). `next_validators` is empty
 * unless the block changes the validator set.
 *
 * On PERVADE_VALIDATORS_CHANGED, first advance through each change that pervade_getValidatorChanges lists, with its
 * `next_validators`. Do the same on PERVADE_INVALID_PROOF before you abandon the node, because a block that restores a
 * known validator set is signed by a different set.
 */
pervade_status pervade_light_advance(pervade_light *light, pervade_bytes header, pervade_bytes certificate, pervade_validators next_validators);

/* Returns the latest verified block. */
pervade_head pervade_light_head(const pervade_light *light);

/* A Merkle proof, as trie nodes starting at the root. */
typedef struct {
  const pervade_bytes *data;
  size_t length;
} pervade_proof;

typedef struct {
  uint8_t key[32];
  uint8_t value[32]; /* Big-endian. */
  pervade_proof proof;
} pervade_slot;

/* The result of eth_getProof at the latest verified block. */
typedef struct {
  uint64_t nonce;
  uint8_t balance[32]; /* Big-endian. */
  uint8_t storage_hash[32];
  uint8_t code_hash[32];
  pervade_proof proof;
  struct {
    const pervade_slot *data;
    size_t length;
  } slots;
} pervade_account;

/* Verifies an account and its storage slots against the latest verified block. */
pervade_status pervade_light_account(const pervade_light *light, const uint8_t address[20], const pervade_account *account);

/* Computes the two storage slots of 0x0000000000000000000000000000000000007102 that prove a Contract Database row. */
void pervade_row_slots(const uint8_t database[32], const uint8_t table[32], const uint8_t key[32], uint8_t slots[2][32]);

/*
 * Verifies and returns a row's value, given the verified values of both slots. `claimed` is the value that the node
 * reported. It is not needed for rows of up to 27 bytes.
 */
pervade_status pervade_row_value(const uint8_t slots[2][32], pervade_bytes claimed, pervade_buffer *value);

#ifdef __cplusplus
}
#endif

#endif
