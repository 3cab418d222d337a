/*
 * A thermometer that signs its own messages. It prints each request, so that another program can send it:
 *
 *     thermometer NONCE register | curl -H 'content-type: application/json' -d @- http://localhost:8545
 *     thermometer NONCE 21.5     | curl -H 'content-type: application/json' -d @- http://localhost:8545
 *     sensor | thermometer broker - | mosquitto_pub -l -t thermometer
 *
 * NONCE is the number of transactions that the account has sent. A device behind a gateway needs no account, because it
 * publishes its messages to a broker. Set GENESIS_HASH to the `salt` that the RPC method pervade_signingDomain returns. A
 * product stores it as a constant.
 */
#include <pervade.h>
#include <pervade_resend.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#define CHAIN_ID 1337
#define MAX_FEE_PER_GAS 100000000000 /* 100 gwei. Only the block's base fee is charged. */
#define THING_ID "urn:example:thermometer:c"

static const char DESCRIPTION[] =
    "{\"@context\":\"https://www.w3.org/2022/wot/td/v1.1\",\"id\":\"" THING_ID "\",\"title\":\"Thermometer\","
    "\"securityDefinitions\":{\"none\":{\"scheme\":\"nosec\"}},\"security\":\"none\"}";

/* The address of IThings, where devices register and publish. */
static const uint8_t THINGS[20] = {[18] = 0x71, [19] = 0x01};

/*
 * These keys are for testing only. A product keeps both in a secure element, which the `sign` callback of pervade_key
 * calls. The account is the tenth development account.
 */
static pervade_secret device_secret = {PERVADE_ED25519, {0xde, 0xc1, 0xce}, {0}};
static pervade_secret account_secret = {
    PERVADE_SECP256K1,
    {0x2a, 0x87, 0x1d, 0x07, 0x98, 0xf9, 0x7d, 0x79, 0x84, 0x8a, 0x01, 0x3d, 0x49, 0x36, 0xa7, 0x3b,
     0xf4, 0xcc, 0x92, 0x2c, 0x82, 0x5d, 0x33, 0xc1, 0xcf, 0x70, 0x73, 0xdf, 0xf6, 0xd4, 0x09, 0xc6},
    {0}};

static uint8_t calldata[2048], output[2304];

static void check(pervade_status status, const char *what) {
  if (status != PERVADE_OK) {
    fprintf(stderr, "%s: status %d\n", what, (int)status);
    exit(1);
  }
}

static void read_genesis_hash(uint8_t hash[32]) {
  const char *text = getenv("GENESIS_HASH");
  int is_valid = text && strlen(text) == 66;
  for (size_t index = 0; is_valid && index < 32; index++) is_valid = sscanf(text + 2 + 2 * index, "%2hhx", &hash[index]) == 1;
  if (!is_valid) {
    fprintf(stderr, "set GENESIS_HASH to 0x and 64 hex digits\n");
    exit(2);
  }
}

/* Prints a transaction to IThings as a JSON-RPC request. */
static void print_transaction(const pervade_key *account, uint64_t nonce, const pervade_buffer *input) {
  pervade_call call = {.nonce = nonce, .gas_limit = 1000000, .max_fee_per_gas = MAX_FEE_PER_GAS, .to = THINGS};
  pervade_buffer raw = {output, sizeof output, 0};
  uint8_t hash[32];
  call.input = (pervade_bytes){input->data, input->length};
  check(pervade_transaction(account, CHAIN_ID, &call, &raw, hash), "transaction");
  printf("{\"jsonrpc\":\"2.0\",\"id\":1,\"method\":\"eth_sendRawTransactionSync\",\"params\":[\"0x");
  for (size_t index = 0; index < raw.length; index++) printf("%02x", raw.data[index]);
  printf("\"]}\n");
}

static uint64_t now_ms(void) {
  struct timespec now;
  timespec_get(&now, TIME_UTC);
  return (uint64_t)now.tv_sec * 1000 + (uint64_t)now.tv_nsec / 1000000;
}

static pervade_message reading(const char *value) {
  return (pervade_message){.generation = 1, .observed_at_ms = now_ms(), .payload = {(const uint8_t *)value, strcspn(value, "\n")}};
}

/* Signs each line of the input. Firmware would start with pervade_sequence_from_boot, and acknowledge on MQTT's PUBACK. */
static void publish_lines(const pervade_key *device, const pervade_device *identity) {
  static pervade_resend_slot slots[128];
  pervade_resend ring = pervade_resend_new(slots, sizeof slots / sizeof *slots, pervade_sequence_from_clock(now_ms()));
  for (char line[256]; fgets(line, sizeof line, stdin);) {
    pervade_message message = reading(line);
    check(pervade_resend_push(&ring, &message), "reading");
    const pervade_message *next;
    for (size_t cursor = 0; (next = pervade_resend_pending(&ring, &cursor));) {
      pervade_buffer json = {output, sizeof output, 0};
      check(pervade_message_json(device, identity, next, &json), "message");
      if (printf("%.*s\n", (int)json.length, (const char *)json.data) < 0 || fflush(stdout) != 0) break;
      pervade_resend_acknowledge(&ring, next->sequence);
    }
  }
}

int main(int count, char **arguments) {
  pervade_key device, account;
  pervade_buffer buffer = {calldata, sizeof calldata, 0};
  if (count != 3) {
    fprintf(stderr, "usage: thermometer NONCE register | thermometer NONCE VALUE | thermometer broker -\n");
    return 2;
  }
  check(pervade_secret_key(&device_secret, &device), "the device's key");
  check(pervade_secret_key(&account_secret, &account), "the account's key");
  pervade_device identity = {.chain_id = CHAIN_ID, .id = THING_ID};
  check(pervade_address(&account, identity.owner), "the account");
  read_genesis_hash(identity.genesis_hash);

  if (strcmp(arguments[2], "register") == 0) {
    pervade_bytes description = {(const uint8_t *)DESCRIPTION, sizeof DESCRIPTION - 1};
    check(pervade_registration(&device, &identity, description, &buffer), "registration");
    print_transaction(&account, strtoull(arguments[1], NULL, 10), &buffer);
    return 0;
  }

  if (strcmp(arguments[1], "broker") == 0) {
    publish_lines(&device, &identity);
    return 0;
  }
  /* Each message has its own transaction, so the account's nonce numbers them consecutively. */
  pervade_message message = reading(arguments[2]);
  message.sequence = strtoull(arguments[1], NULL, 10);
  check(pervade_message_calldata(&device, &identity, &message, &buffer), "message");
  print_transaction(&account, strtoull(arguments[1], NULL, 10), &buffer);
  return 0;
}
