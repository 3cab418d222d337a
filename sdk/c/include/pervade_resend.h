/*
 * Numbers a device's messages, and keeps the newest ones until they are acknowledged. It needs no heap, and no write to
 * flash except for one boot number per start. Only one thread at a time may use a given pervade_resend.
 */
#ifndef PERVADE_RESEND_H
#define PERVADE_RESEND_H

#include "pervade.h"
#include <string.h>

/* The size of the largest payload. Define it equally for all files to change it. */
#ifndef PERVADE_RESEND_PAYLOAD_BYTES
#define PERVADE_RESEND_PAYLOAD_BYTES 64
#endif

/* The space for one message. Messages are kept unsigned, which takes less memory. */
typedef struct {
  pervade_message message;
  uint8_t payload[PERVADE_RESEND_PAYLOAD_BYTES];
  uint8_t is_pending;
} pervade_resend_slot;

/* A ring of the last `capacity` messages. */
typedef struct {
  pervade_resend_slot *slots;
  size_t capacity;
  uint64_t next_sequence;
  uint64_t dropped; /* The number of messages that were overwritten before their acknowledgment. */
} pervade_resend;

/* Returns the first sequence number of a start. Increase `boot` in flash before signing anything. */
static inline uint64_t pervade_sequence_from_boot(uint32_t boot) { return (uint64_t)boot << 32; }

/* Returns the first sequence number of a device that stores nothing, from a reliable Unix time in milliseconds. */
static inline uint64_t pervade_sequence_from_clock(uint64_t now_ms) { return now_ms << 10; }

/* Creates a ring in `slots`, which must stay at the same address while it is in use. */
static inline pervade_resend pervade_resend_new(pervade_resend_slot *slots, size_t capacity, uint64_t first_sequence) {
  pervade_resend ring = {slots, capacity, first_sequence, 0};
  memset(slots, 0, capacity * sizeof *slots);
  return ring;
}

/* Copies a message and its payload into the ring, and gives the copy the next sequence number. */
static inline pervade_status pervade_resend_push(pervade_resend *ring, const pervade_message *message) {
  if (ring->capacity == 0 || message->payload.length > PERVADE_RESEND_PAYLOAD_BYTES) return PERVADE_BUFFER_TOO_SMALL;
  pervade_resend_slot *slot = &ring->slots[ring->next_sequence % ring->capacity];
  if (message->payload.length > 0) memmove(slot->payload, message->payload.data, message->payload.length);
  slot->message = *message;
  slot->message.payload.data = slot->payload;
  slot->message.sequence = ring->next_sequence++;
  ring->dropped += slot->is_pending;
  slot->is_pending = 1;
  return PERVADE_OK;
}

/*
 * Returns the next message to sign and send, oldest first, or null after the last one. Set `*cursor` to zero after each
 * push and reconnection. No message counts twice.
 */
static inline const pervade_message *pervade_resend_pending(const pervade_resend *ring, size_t *cursor) {
  while (*cursor < ring->capacity) {
    const pervade_resend_slot *slot = &ring->slots[(ring->next_sequence + (*cursor)++) % ring->capacity];
    if (slot->is_pending) return &slot->message;
  }
  return NULL;
}

/* Removes a message that the broker or gateway has acknowledged, if the ring still has it. */
static inline void pervade_resend_acknowledge(pervade_resend *ring, uint64_t sequence) {
  if (ring->capacity == 0) return;
  pervade_resend_slot *slot = &ring->slots[sequence % ring->capacity];
  if (slot->message.sequence == sequence) slot->is_pending = 0;
}

#endif
