/*
 * Reads chain.bin, which holds three blocks, two validator sets and proofs. sdk/rust/tests/it/forged/c_library.rs
 * generates the file and documents its format.
 */
#include <pervade.h>
#include <stdio.h>
#include <string.h>

enum { NODES_MAX = 16, VALIDATORS_MAX = 8 };

static uint8_t chain_file[65536];
static const uint8_t *chain_next = chain_file;

typedef struct {
  pervade_bytes nodes[NODES_MAX];
  size_t length;
} node_list;

typedef struct {
  pervade_validator members[VALIDATORS_MAX];
  size_t length;
} validator_list;

static int chain_open(const char *path) {
  FILE *file = fopen(path, "rb");
  size_t length = file ? fread(chain_file, 1, sizeof chain_file, file) : 0;
  if (file) fclose(file);
  return length > 0 && length < sizeof chain_file;
}

static pervade_bytes next_item(void) {
  pervade_bytes item = {chain_next + 2, (size_t)chain_next[0] << 8 | chain_next[1]};
  chain_next = item.data + item.length;
  return item;
}

static void next_nodes(node_list *list) {
  for (list->length = 0; (list->nodes[list->length] = next_item()).length > 0;) list->length++;
}

static void next_validators(validator_list *list) {
  pervade_bytes item;
  for (list->length = 0; (item = next_item()).length > 0; list->length++) {
    pervade_validator *member = &list->members[list->length];
    memcpy(member->account, item.data, 20);
    memcpy(member->public_key, item.data + 20, 33);
    member->power = item.data[60]; /* All powers in the file are below 256. */
  }
}

/* Reads an account and its proof, without storage slots. Returns the account's address. */
static const uint8_t *next_account(pervade_account *account, node_list *nodes) {
  const uint8_t *address = next_item().data, *fields = next_item().data;
  memset(account, 0, sizeof *account);
  account->nonce = fields[7];
  memcpy(account->balance, fields + 8, 32);
  memcpy(account->storage_hash, fields + 40, 32);
  memcpy(account->code_hash, fields + 72, 32);
  next_nodes(nodes);
  account->proof = (pervade_proof){nodes->nodes, nodes->length};
  return address;
}

static void next_slot(pervade_slot *slot, node_list *nodes) {
  const uint8_t *fields = next_item().data;
  memcpy(slot->key, fields, 32);
  memcpy(slot->value, fields + 32, 32);
  next_nodes(nodes);
  slot->proof = (pervade_proof){nodes->nodes, nodes->length};
}
