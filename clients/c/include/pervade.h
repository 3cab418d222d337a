/*
 * What a device needs of a Pervade chain. Link libpervade.a, which `cargo build --release` makes.
 *
 *     a key ──┬── pervade_message_json ──────► an MQTT broker, whose gateway brings it to the chain
 *             └── pervade_transaction ───────► eth_sendRawTransaction of any node
 *     a hash that is trusted ── pervade_light_advance ──► a block ── pervade_light_account ──► a node's answer, proved
 *
 * Bytes go in, bytes come out: nothing here speaks to a network, reads a clock or keeps files. The library takes memory from malloc, realloc
 * and free, and calls abort if there is none. Calls may come from any thread, but for one pervade_light from one at a time.
 *
 * Pointers may be null only where it says so.
 */
#ifndef PERVADE_H
#define PERVADE_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
extern "C" {
#endif

/* How a call ended. */
typedef int32_t pervade_status;
enum {
  PERVADE_DONE = 0,
  PERVADE_NO_ROOM = 1,          /* the room for the answer is too small; its length says what is needed */
  PERVADE_MALFORMED = 2,        /* an argument is not what it should be */
  PERVADE_NOT_SIGNED = 3,       /* the key did not sign, or gave another key's signature */
  PERVADE_NOT_PROVED = 4,       /* do not believe this node */
  PERVADE_OTHER_VALIDATORS = 5, /* the validators have changed in between: see pervade_light_advance */
  PERVADE_NO_ROW = 6            /* there is no such row, and that is proved */
};

/* Bytes of the caller's. */
typedef struct {
  const uint8_t *data;
  size_t length;
} pervade_bytes;

/* Where an answer goes: `size` bytes at `data`. The call sets `length`. */
typedef struct {
  uint8_t *data;
  size_t size;
  size_t length;
} pervade_room;

/* --- Keys --- */

enum { PERVADE_SECP256K1 = 0, PERVADE_P256 = 1, PERVADE_ED25519 = 2 };

/* A key, wherever it is. Accounts have secp256k1; devices any of the three. */
typedef struct {
  uint8_t type;
  pervade_bytes public_key; /* 33 bytes of a compressed point, or 32 of Ed25519 */
  /* Signs 32 bytes and answers 0. ECDSA: r and s over the digest itself, with either value of s, as secure elements do. Ed25519: the
     digest is the message. */
  int32_t (*sign)(void *element, const uint8_t digest[32], uint8_t signature[64]);
  void *element;
  /* Ed25519 only, and only for PERVADE_COSE_SIGN1: signs a message of any length and answers 0. May be null. */
  int32_t (*sign_message)(void *element, pervade_bytes message, uint8_t signature[64]);
} pervade_key;

/* A key in memory, for devices without a secure element: set `type` and `secret`. */
typedef struct {
  uint8_t type;
  uint8_t secret[32];
  uint8_t public_key[33];
} pervade_secret;

/* Makes a key of a secret, which must stay where it is. */
pervade_status pervade_secret_key(pervade_secret *secret, pervade_key *key);

/* The account that a key controls. */
pervade_status pervade_address(const pervade_key *key, uint8_t address[20]);

/* --- Devices: what they sign goes to IThings, 0x0000000000000000000000000000000000007101 --- */

/* Calldata with which `owner` registers the device. `thing_id` is a URI; `description` its Thing Description, JSON with the same id. */
pervade_status pervade_registration(const pervade_key *key, uint64_t chain_id, const char *thing_id, const uint8_t owner[20],
                                    pervade_bytes description, pervade_room *calldata);

/* Signature formats: 64 or 65 bytes, or COSE_Sign1 (RFC 9052) with the digest as its payload. The chain accepts both. */
enum { PERVADE_RAW = 0, PERVADE_COSE_SIGN1 = 1 };

typedef struct {
  uint64_t generation;     /* 1, until the thing is retired and registered again */
  uint64_t sequence;       /* counts once: a counter that outlives a restart */
  uint64_t observed_at_ms; /* unix time */
  uint8_t mapping_id[32];  /* the mapping that reads the payload; zero for none */
  pervade_bytes payload;
  uint8_t signature_format;
} pervade_message;

/* A signed message as gateways take it from a broker. */
pervade_status pervade_message_json(const pervade_key *key, uint64_t chain_id, const char *thing_id, const pervade_message *message,
                                    pervade_room *json);

/* The same as calldata, for a device that pays for itself. */
pervade_status pervade_message_calldata(const pervade_key *key, uint64_t chain_id, const char *thing_id, const pervade_message *message,
                                        pervade_room *calldata);

/* --- Transactions --- */

typedef struct {
  uint64_t nonce; /* how many the account has sent */
  uint64_t gas_limit;
  uint64_t max_fee_per_gas; /* wei */
  uint64_t max_priority_fee_per_gas;
  const uint8_t *to; /* 20 bytes; null creates a contract */
  uint8_t value[32]; /* wei, big-endian */
  pervade_bytes input;
} pervade_call;

/* A signed transaction (EIP-1559) and its hash. */
pervade_status pervade_transaction(const pervade_key *key, uint64_t chain_id, const pervade_call *call, pervade_room *raw, uint8_t hash[32]);

/* --- Answers of nodes that are not trusted --- */

/* The newest block that is believed, and the validators that decide what follows. */
typedef struct pervade_light pervade_light;

/* A member of `validators` (pervade_getValidators) or `nextValidators` (pervade_getValidatorChanges). */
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
  uint64_t timestamp; /* unix seconds: nodes can hide what is new, so look at it */
  uint64_t base_fee_per_gas;
  uint8_t hash[32];
} pervade_head;

/* Begins at a block whose hash is trusted: the genesis block, or a later one. Its header, from pervade_getCommitCertificate, and the
   validators that decide what follows it may come from any node. Null if they do not fit the hash. */
pervade_light *pervade_light_begin(uint64_t chain_id, const uint8_t genesis_hash[32], const uint8_t trusted[32], pervade_bytes header,
                                   pervade_validators validators);

/* Bytes to go on from after a restart. They are trusted: keep them where nobody else writes. */
pervade_status pervade_light_save(const pervade_light *light, pervade_room *saved);

/* Goes on from them. Null if they are damaged. */
pervade_light *pervade_light_restore(uint64_t chain_id, const uint8_t genesis_hash[32], pervade_bytes saved);

void pervade_light_free(pervade_light *light); /* null does nothing */

/* Goes to a later block by its certificate (pervade_getCommitCertificate). PERVADE_OTHER_VALIDATORS: go along the changes in between
   first, which pervade_getValidatorChanges lists, each with its `next_validators`; otherwise there are none. Do the same after
   PERVADE_NOT_PROVED before you give the node up: a block that brings back the validators that you know is signed by others. */
pervade_status pervade_light_advance(pervade_light *light, pervade_bytes header, pervade_bytes certificate, pervade_validators next_validators);

pervade_head pervade_light_head(const pervade_light *light);

/* Nodes of a trie, from the root on. */
typedef struct {
  const pervade_bytes *data;
  size_t length;
} pervade_proof;

typedef struct {
  uint8_t key[32];
  uint8_t value[32]; /* big-endian */
  pervade_proof proof;
} pervade_slot;

/* What eth_getProof answers at the number of the block that is believed. */
typedef struct {
  uint64_t nonce;
  uint8_t balance[32]; /* big-endian */
  uint8_t storage_hash[32];
  uint8_t code_hash[32];
  pervade_proof proof;
  struct {
    const pervade_slot *data;
    size_t length;
  } slots;
} pervade_account;

/* Whether the account and its slots are as the node says. */
pervade_status pervade_light_account(const pervade_light *light, const uint8_t address[20], const pervade_account *answer);

/* The two slots of 0x0000000000000000000000000000000000007102 that prove a row of the Contract Database. */
void pervade_row_slots(const uint8_t database[32], const uint8_t table[32], const uint8_t key[32], uint8_t slots[2][32]);

/* The row, by the proved values of both slots. `said` is what a node says that it is, which rows of up to 27 bytes do not need. */
pervade_status pervade_row_value(const uint8_t slots[2][32], pervade_bytes said, pervade_room *value);

#ifdef __cplusplus
}
#endif

#endif
