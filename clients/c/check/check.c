/* Whether the library does what its header says, and what it needs of memory. Arguments: chain.bin, and the messages that all clients sign alike. */
#include "chain.h"
#include "memory.h"
#include <stdlib.h>

/* Heap and stack together, for each piece of work. */
#define MEMORY_BYTES_MAX (64 << 10)

static int passed, failed;

static void check(int holds, const char *what) {
  printf("%s %s\n", holds ? "ok  " : "FAIL", what);
  if (holds) passed++; else failed++;
}

static pervade_bytes text(const char *text) { return (pervade_bytes){(const uint8_t *)text, strlen(text)}; }

static pervade_secret secret_of(uint8_t type) {
  pervade_secret secret = {type, {0}, {0}};
  memset(secret.secret, 7, sizeof secret.secret);
  return secret;
}

/* --- Signing --- */

static char vectors[16384];

static void messages_are_signed_as_all_clients_do(const char *path) {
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
    pervade_room room = {(uint8_t *)json, sizeof json - 1, 0};
    int is_signed = pervade_secret_key(&secret, &key) == PERVADE_DONE
        && pervade_message_json(&key, 1337, "urn:example:device:7", &message, &room) == PERVADE_DONE;
    json[room.length] = 0;
    check(is_signed && strstr(vectors, json) != NULL, names[type]);
    message.signature_format = PERVADE_COSE_SIGN1;
    is_signed = pervade_message_json(&key, 1337, "urn:example:device:7", &message, &room) == PERVADE_DONE;
    json[room.length] = 0;
    check(is_signed && strstr(vectors, json) && strstr(json, "\"signature\":\"0xd284"), "the same with COSE_Sign1");
  }
}

static uint8_t raw[4096], transaction_hash[32];
static pervade_status transaction_status;

/* A registration, which is the longest that a device signs. */
static void *sign_transaction(void *unused) {
  static uint8_t calldata[2048];
  static const uint8_t things[20] = {[18] = 0x71, [19] = 0x01};
  pervade_secret secret = secret_of(PERVADE_SECP256K1);
  pervade_key key;
  uint8_t owner[20];
  pervade_room room = {calldata, sizeof calldata, 0}, output = {raw, sizeof raw, 0};
  pervade_call call = {.nonce = 1, .gas_limit = 1000000, .max_fee_per_gas = 1000000000, .to = things};
  transaction_status = pervade_secret_key(&secret, &key);
  if (!transaction_status) transaction_status = pervade_address(&key, owner);
  if (!transaction_status) transaction_status = pervade_registration(&key, 1337, "urn:example:device:7", owner, text("{}"), &room);
  call.input = (pervade_bytes){calldata, room.length};
  if (!transaction_status) transaction_status = pervade_transaction(&key, 1337, &call, &output, transaction_hash);
  return unused;
}

static pervade_status cose_status[3];

/* Ed25519 with COSE_Sign1, the same without the callback that it needs, and an unknown format. */
static void *sign_cose(void *unused) {
  pervade_secret secret = secret_of(PERVADE_ED25519);
  pervade_key key;
  pervade_message message = {.generation = 1, .payload = text("21.5"), .signature_format = PERVADE_COSE_SIGN1};
  pervade_room room = {raw, sizeof raw, 0};
  pervade_secret_key(&secret, &key);
  cose_status[0] = pervade_message_calldata(&key, 1337, "urn:example:device:7", &message, &room);
  key.sign_message = NULL;
  cose_status[1] = pervade_message_calldata(&key, 1337, "urn:example:device:7", &message, &room);
  message.signature_format++;
  cose_status[2] = pervade_message_calldata(&key, 1337, "urn:example:device:7", &message, &room);
  return unused;
}

static int32_t refuse(void *element, const uint8_t digest[32], uint8_t signature[64]) {
  return (void)element, (void)digest, (void)signature, 1;
}

static int32_t lie(void *element, const uint8_t digest[32], uint8_t signature[64]) {
  return (void)element, (void)digest, memset(signature, 1, 64), 0;
}

static void keys_that_do_not_sign_are_found_out(void) {
  pervade_secret secret = secret_of(PERVADE_SECP256K1);
  pervade_key key;
  pervade_call call = {.gas_limit = 21000};
  pervade_room output = {raw, sizeof raw, 0}, none = {NULL, 0, 0};
  uint8_t hash[32];
  pervade_secret_key(&secret, &key);
  check(pervade_transaction(&key, 1, &call, &none, hash) == PERVADE_NO_ROOM && none.length > 64, "too little room");
  key.sign = refuse;
  check(pervade_transaction(&key, 1, &call, &output, hash) == PERVADE_NOT_SIGNED, "a key that refuses");
  key.sign = lie;
  check(pervade_transaction(&key, 1, &call, &output, hash) == PERVADE_NOT_SIGNED, "another key's signature");
  secret.type = 3;
  check(pervade_secret_key(&secret, &key) == PERVADE_MALFORMED, "a type of key that there is not");
}

/* --- Answers of nodes --- */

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
  for (int place = 0; place < 2; place++) next_slot(&slots[place], &slot_nodes[place]);
  database.slots.data = slots, database.slots.length = 2;
}

static pervade_validators members(const validator_list *list) { return (pervade_validators){list->members, list->length}; }

/* A certificate of seven validators and the proof of an account in a state of 65,536, by a client that was saved before. */
static void *believe_head(void *saved) {
  static uint8_t state[2048];
  static pervade_room room = {state, sizeof state, 0};
  if (saved) {
    proof_status[0] = pervade_light_save(light, &room);
    return NULL;
  }
  light = pervade_light_restore(1337, genesis_hash.data, (pervade_bytes){state, room.length});
  if (!light) return NULL;
  proof_status[0] = pervade_light_advance(light, head, head_certificate, (pervade_validators){NULL, 0});
  proof_status[1] = pervade_light_account(light, account_address, &account);
  return NULL;
}

static void the_chain_is_followed(void) {
  pervade_validators none = {NULL, 0};
  check(!pervade_light_begin(1337, genesis_hash.data, genesis_hash.data, genesis, members(&second)), "validators that the genesis does not name");
  light = pervade_light_begin(1337, genesis_hash.data, genesis_hash.data, genesis, members(&first));
  check(light != NULL, "the genesis");
  if (!light) return;
  check(pervade_light_advance(light, head, head_certificate, none) == PERVADE_OTHER_VALIDATORS, "a head of other validators");
  check(pervade_light_advance(light, change, head_certificate, members(&second)) == PERVADE_NOT_PROVED, "another block's certificate");
  check(pervade_light_advance(light, change, change_certificate, members(&second)) == PERVADE_DONE, "a change of the validators");
  believe_head(&light);
  check(proof_status[0] == PERVADE_DONE, "saved");
  pervade_light_free(light);
  light = NULL;
}

static void answers_are_believed_if_proved(void) {
  static const uint8_t seven[32] = {[0 ... 31] = 0x7a}, database_id[32] = {[0 ... 31] = 0xdb}, key[32] = {[0 ... 31] = 1};
  uint8_t places[2][32], values[2][32], value[32];
  pervade_room room = {value, sizeof value, 0};
  pervade_head at = pervade_light_head(light);
  check(at.number == 900, "the head");
  account.nonce++;
  check(pervade_light_account(light, account_address, &account) == PERVADE_NOT_PROVED, "another nonce");
  pervade_row_slots(database_id, seven, key, places);
  check(memcmp(places[0], slots[0].key, 32) == 0 && memcmp(places[1], slots[1].key, 32) == 0, "the slots of a row");
  check(pervade_light_account(light, database_address, &database) == PERVADE_DONE, "the slots' values");
  memcpy(values[0], slots[0].value, 32), memcpy(values[1], slots[1].value, 32);
  check(pervade_row_value((const uint8_t(*)[32])values, text(""), &room) == PERVADE_DONE && room.length == 4 && !memcmp(value, "21.5", 4), "the row");
  memset(values, 0, sizeof values);
  check(pervade_row_value((const uint8_t(*)[32])values, text("21.5"), &room) == PERVADE_NO_ROW, "no row");
  slots[0].value[0]++;
  check(pervade_light_account(light, database_address, &database) == PERVADE_NOT_PROVED, "another value");
}

static void fits(void *(*work)(void *), const char *what) {
  char line[160];
  size_t heap, stack;
  measure(work, &heap, &stack);
  snprintf(line, sizeof line, "%s: %zu bytes of heap, %zu of stack", what, heap, stack);
  check(heap + stack < MEMORY_BYTES_MAX, line);
}

int main(int count, char **arguments) {
  if (count != 3 || !chain_open(arguments[1])) return fprintf(stderr, "check chain.bin messages.jsonl\n"), 2;
  read_chain();
  messages_are_signed_as_all_clients_do(arguments[2]);
  keys_that_do_not_sign_are_found_out();
  the_chain_is_followed();
  fits(sign_transaction, "a transaction");
  check(transaction_status == PERVADE_DONE, "a transaction");
  fits(sign_cose, "a message with COSE_Sign1");
  check(cose_status[0] == PERVADE_DONE && cose_status[1] == PERVADE_NOT_SIGNED, "COSE_Sign1 with Ed25519 needs sign_message");
  check(cose_status[2] == PERVADE_MALFORMED, "an unknown signature format");
  fits(believe_head, "a certificate of seven validators and an account");
  check(light && proof_status[0] == PERVADE_DONE && proof_status[1] == PERVADE_DONE, "the head and an account");
  if (light) answers_are_believed_if_proved();
  pervade_light_free(light);
  check(heap_now == 0, "all memory is given back");
  printf("%d passed, %d failed\n", passed, failed);
  return failed != 0;
}
