/*
 * Tests the library against its header and measures its memory use. The arguments are chain.bin and the shared message
 * vectors.
 */
#include "chain.h"
#include "memory.h"
#include <pervade_resend.h>
#include <stdlib.h>

/* The maximum sum of heap and stack for one operation. */
#define MEMORY_BYTES_MAX (64 << 10)

/* The device of sdk/vectors/messages.jsonl. */
static const pervade_device vector_device = {1337, {[0 ... 31] = 0x11}, {[0 ... 19] = 0x22}, "urn:example:device:7", NULL};

static int passed, failed;

static void check(int condition, const char *what) {
  printf("%s %s\n", condition ? "ok  " : "FAIL", what);
  if (condition) passed++; else failed++;
}

static pervade_bytes text(const char *text) { return (pervade_bytes){(const uint8_t *)text, strlen(text)}; }

static pervade_secret secret_of(uint8_t type) {
  pervade_secret secret = {type, {0}, {0}};
  memset(secret.secret, 7, sizeof secret.secret);
  return secret;
}

static void numbers_and_resends(void) {
  pervade_resend_slot slots[3];
  pervade_resend ring = pervade_resend_new(slots, 3, pervade_sequence_from_boot(7));
  uint8_t payload[PERVADE_RESEND_PAYLOAD_BYTES + 1] = {0};
  pervade_message message = {.payload = {payload, sizeof payload}};
  check(pervade_resend_push(&ring, &message) == PERVADE_BUFFER_TOO_SMALL, "refuses a payload that exceeds a slot");
  for (message.payload.length--; payload[0] < 4; payload[0]++) pervade_resend_push(&ring, &message);
  pervade_resend_acknowledge(&ring, 0x700000000);
  pervade_resend_acknowledge(&ring, 0x700000002);
  size_t cursor = 0;
  for (uint64_t counter = 1; counter < 4; counter += 2) {
    const pervade_message *next = pervade_resend_pending(&ring, &cursor);
    check(next && next->sequence == 0x700000000 + counter && next->payload.data[0] == counter, "resends an unacknowledged message");
  }
  check(!pervade_resend_pending(&ring, &cursor) && ring.dropped == 1, "counts the message that a full ring overwrote");
  check(pervade_sequence_from_clock(1800000000000) == 1843200000000000, "starts by the clock");
}

/* --- Signing --- */

static char vectors[16384];

static void signs_shared_vectors(const char *path) {
  static const char *const names[] = {"secp256k1 message", "P-256 message", "Ed25519 message"};
  FILE *file = fopen(path, "r");
  if (file) {
    vectors[fread(vectors, 1, sizeof vectors - 1, file)] = 0;
    fclose(file);
  }
  for (uint8_t type = PERVADE_SECP256K1; type <= PERVADE_ED25519; type++) {
    static char json[1024];
    pervade_secret secret = secret_of(type);
    pervade_key key;
    pervade_message message = {.generation = 1, .sequence = 5, .observed_at_ms = 1700000000000, .payload = text("21.5")};
    pervade_buffer buffer = {(uint8_t *)json, sizeof json - 1, 0};
    int is_signed = pervade_secret_key(&secret, &key) == PERVADE_OK
        && pervade_message_json(&key, &vector_device, &message, &buffer) == PERVADE_OK;
    json[buffer.length] = 0;
    check(is_signed && strstr(vectors, json) != NULL, names[type]);
    message.signature_format = PERVADE_COSE_SIGN1;
    is_signed = pervade_message_json(&key, &vector_device, &message, &buffer) == PERVADE_OK;
    json[buffer.length] = 0;
    check(is_signed && strstr(vectors, json) && strstr(json, "\"signature\":\"0xd284"), "COSE_Sign1 message");
  }
}

static uint8_t raw[4096], transaction_hash[32];
static pervade_status transaction_status;

/* Signs a registration, which is the largest transaction that a device signs. */
static void *sign_transaction(void *unused) {
  static uint8_t calldata[2048];
  static const uint8_t things[20] = {[18] = 0x71, [19] = 0x01};
  pervade_secret secret = secret_of(PERVADE_SECP256K1);
  pervade_key key;
  uint8_t owner[20];
  pervade_buffer buffer = {calldata, sizeof calldata, 0}, output = {raw, sizeof raw, 0};
  pervade_call call = {.nonce = 1, .gas_limit = 1000000, .max_fee_per_gas = 1000000000, .to = things};
  transaction_status = pervade_secret_key(&secret, &key);
  if (!transaction_status) transaction_status = pervade_address(&key, owner);
  if (!transaction_status) transaction_status = pervade_registration(&key, &vector_device, text("{}"), &buffer);
  call.input = (pervade_bytes){calldata, buffer.length};
  if (!transaction_status) transaction_status = pervade_transaction(&key, 1337, &call, &output, transaction_hash);
  return unused;
}

static pervade_status cose_status[3];

/* Signs with Ed25519 and COSE_Sign1, then without the required callback, and then with an unknown format. */
static void *sign_cose(void *unused) {
  pervade_secret secret = secret_of(PERVADE_ED25519);
  pervade_key key;
  pervade_message message = {.generation = 1, .payload = text("21.5"), .signature_format = PERVADE_COSE_SIGN1};
  pervade_buffer buffer = {raw, sizeof raw, 0};
  pervade_secret_key(&secret, &key);
  cose_status[0] = pervade_message_calldata(&key, &vector_device, &message, &buffer);
  key.sign_message = NULL;
  cose_status[1] = pervade_message_calldata(&key, &vector_device, &message, &buffer);
  message.signature_format++;
  cose_status[2] = pervade_message_calldata(&key, &vector_device, &message, &buffer);
  return unused;
}

static int32_t sign_with_error(void *element, const uint8_t digest[32], uint8_t signature[64]) {
  return (void)element, (void)digest, (void)signature, 1;
}

static int32_t sign_with_wrong_signature(void *element, const uint8_t digest[32], uint8_t signature[64]) {
  return (void)element, (void)digest, memset(signature, 1, 64), 0;
}

static void reports_signing_errors(void) {
  pervade_secret secret = secret_of(PERVADE_SECP256K1);
  pervade_key key;
  pervade_call call = {.gas_limit = 21000};
  pervade_buffer output = {raw, sizeof raw, 0}, none = {NULL, 0, 0};
  uint8_t hash[32];
  pervade_secret_key(&secret, &key);
  check(pervade_transaction(&key, 1, &call, &none, hash) == PERVADE_BUFFER_TOO_SMALL && none.length > 64, "reports a buffer that is too small");
  key.sign = sign_with_error;
  check(pervade_transaction(&key, 1, &call, &output, hash) == PERVADE_SIGNING_FAILED, "reports a key that fails to sign");
  key.sign = sign_with_wrong_signature;
  check(pervade_transaction(&key, 1, &call, &output, hash) == PERVADE_SIGNING_FAILED, "rejects a signature from another key");
  secret.type = 3;
  check(pervade_secret_key(&secret, &key) == PERVADE_MALFORMED, "rejects an unknown key type");
}

/* --- Light client --- */

static pervade_bytes genesis_hash, genesis, change, change_certificate, head, head_certificate;
static validator_list first, second;
static pervade_account account, database;
static node_list account_nodes, database_nodes, slot_nodes[2];
static pervade_slot slots[2];
static const uint8_t *account_address, *database_address;
static pervade_light *light;
static pervade_status proof_status[2];

static void read_chain(void) {
  genesis_hash = next_item(), genesis = next_item(), next_validators(&first);
  change = next_item(), change_certificate = next_item(), next_validators(&second);
  head = next_item(), head_certificate = next_item();
  account_address = next_account(&account, &account_nodes);
  database_address = next_account(&database, &database_nodes);
  for (int index = 0; index < 2; index++) next_slot(&slots[index], &slot_nodes[index]);
  database.slots.data = slots, database.slots.length = 2;
}

static pervade_validators members(const validator_list *list) { return (pervade_validators){list->members, list->length}; }

/*
 * Restores a saved client, then verifies a certificate of seven validators and one of 65,536 accounts. With a non-null
 * argument, it only saves the client.
 */
static void *verify_head(void *saved) {
  static uint8_t state[2048];
  static pervade_buffer buffer = {state, sizeof state, 0};
  if (saved) {
    proof_status[0] = pervade_light_save(light, &buffer);
    return NULL;
  }
  light = pervade_light_restore(1337, genesis_hash.data, (pervade_bytes){state, buffer.length});
  if (!light) return NULL;
  proof_status[0] = pervade_light_advance(light, head, head_certificate, (pervade_validators){NULL, 0});
  proof_status[1] = pervade_light_account(light, account_address, &account);
  return NULL;
}

static void follows_validator_changes(void) {
  pervade_validators none = {NULL, 0};
  check(!pervade_light_new(1337, genesis_hash.data, genesis_hash.data, genesis, members(&second)), "rejects wrong genesis validators");
  light = pervade_light_new(1337, genesis_hash.data, genesis_hash.data, genesis, members(&first));
  check(light != NULL, "starts from the genesis block");
  if (!light) return;
  check(pervade_light_advance(light, head, head_certificate, none) == PERVADE_VALIDATORS_CHANGED, "detects a changed validator set");
  check(pervade_light_advance(light, change, head_certificate, members(&second)) == PERVADE_INVALID_PROOF, "rejects another block's certificate");
  check(pervade_light_advance(light, change, change_certificate, members(&second)) == PERVADE_OK, "follows a validator set change");
  verify_head(&light);
  check(proof_status[0] == PERVADE_OK, "saves the client's state");
  pervade_light_free(light);
  light = NULL;
}

static void verifies_state_proofs(void) {
  static const uint8_t seven[32] = {[0 ... 31] = 0x7a}, database_id[32] = {[0 ... 31] = 0xdb}, key[32] = {[0 ... 31] = 1};
  uint8_t slot_keys[2][32], values[2][32], value[32];
  pervade_buffer buffer = {value, sizeof value, 0};
  pervade_head at = pervade_light_head(light);
  check(at.number == 900, "reaches the head");
  account.nonce++;
  check(pervade_light_account(light, account_address, &account) == PERVADE_INVALID_PROOF, "rejects a modified nonce");
  pervade_row_slots(database_id, seven, key, slot_keys);
  check(memcmp(slot_keys[0], slots[0].key, 32) == 0 && memcmp(slot_keys[1], slots[1].key, 32) == 0, "computes the slots of a row");
  check(pervade_light_account(light, database_address, &database) == PERVADE_OK, "verifies the slot values");
  memcpy(values[0], slots[0].value, 32), memcpy(values[1], slots[1].value, 32);
  check(pervade_row_value((const uint8_t(*)[32])values, text(""), &buffer) == PERVADE_OK && buffer.length == 4 && !memcmp(value, "21.5", 4), "decodes the row");
  memset(values, 0, sizeof values);
  check(pervade_row_value((const uint8_t(*)[32])values, text("21.5"), &buffer) == PERVADE_ROW_NOT_FOUND, "proves that a row is absent");
  slots[0].value[0]++;
  check(pervade_light_account(light, database_address, &database) == PERVADE_INVALID_PROOF, "rejects a modified slot value");
}

static void check_memory(void *(*work)(void *), const char *what) {
  char line[160];
  size_t heap, stack;
  measure(work, &heap, &stack);
  snprintf(line, sizeof line, "%s: %zu bytes of heap, %zu of stack", what, heap, stack);
  check(heap + stack < MEMORY_BYTES_MAX, line);
}

int main(int count, char **arguments) {
  if (count != 3 || !chain_open(arguments[1])) return fprintf(stderr, "usage: check chain.bin messages.jsonl\n"), 2;
  read_chain();
  signs_shared_vectors(arguments[2]);
  reports_signing_errors();
  numbers_and_resends();
  follows_validator_changes();
  check_memory(sign_transaction, "a transaction");
  check(transaction_status == PERVADE_OK, "signs a transaction");
  check_memory(sign_cose, "a message with COSE_Sign1");
  check(cose_status[0] == PERVADE_OK && cose_status[1] == PERVADE_SIGNING_FAILED, "COSE_Sign1 with Ed25519 needs sign_message");
  check(cose_status[2] == PERVADE_MALFORMED, "rejects an unknown signature format");
  check_memory(verify_head, "a certificate of seven validators and an account");
  check(light && proof_status[0] == PERVADE_OK && proof_status[1] == PERVADE_OK, "verifies the head and an account");
  if (light) verifies_state_proofs();
  pervade_light_free(light);
  check(heap_now == 0, "frees all memory");
  printf("%d passed, %d failed\n", passed, failed);
  return failed != 0;
}
