/* Measures the heap and stack use of a call. Link with --wrap for malloc, realloc and free. */
#include <pthread.h>
#include <stddef.h>
#include <stdint.h>
#include <string.h>

/* BLOCK_BYTES is the per-allocation overhead of a typical small allocator. */
enum { BLOCK_BYTES = 8, STACK_BYTES = 1 << 20, PAINT = 0xa5 };

typedef union {
  size_t bytes;
  max_align_t alignment;
} block;

static size_t heap_now, heap_peak;

void *__real_malloc(size_t bytes);
void __real_free(void *old);

void *__wrap_malloc(size_t bytes) {
  block *allocated = __real_malloc(bytes + sizeof(block));
  if (!allocated) return NULL;
  allocated->bytes = bytes;
  heap_now += bytes + BLOCK_BYTES;
  if (heap_now > heap_peak) heap_peak = heap_now;
  return allocated + 1;
}

void __wrap_free(void *old) {
  if (!old) return;
  heap_now -= ((block *)old - 1)->bytes + BLOCK_BYTES;
  __real_free((block *)old - 1);
}

/* Models the simplest allocator, in which the old and the new block exist at the same time. */
void *__wrap_realloc(void *old, size_t bytes) {
  void *allocated = __wrap_malloc(bytes);
  if (!allocated || !old) return allocated;
  size_t before = ((block *)old - 1)->bytes;
  memcpy(allocated, old, before < bytes ? before : bytes);
  __wrap_free(old);
  return allocated;
}

static uint8_t painted[STACK_BYTES] __attribute__((aligned(4096)));

static size_t stack_of(void *(*work)(void *)) {
  pthread_attr_t attributes;
  pthread_t thread;
  memset(painted, PAINT, sizeof painted);
  pthread_attr_init(&attributes);
  pthread_attr_setstack(&attributes, painted, sizeof painted);
  if (pthread_create(&thread, &attributes, work, NULL) != 0) return SIZE_MAX;
  pthread_join(thread, NULL);
  pthread_attr_destroy(&attributes);
  size_t untouched = 0;
  while (painted[untouched] == PAINT) untouched++;
  return sizeof painted - untouched;
}

static void *nothing(void *unused) { return unused; }

/* Measures the peak heap and stack use of `work` in bytes, excluding the thread's own overhead. */
static void measure(void *(*work)(void *), size_t *heap, size_t *stack) {
  size_t before = heap_now, thread = stack_of(nothing);
  heap_peak = heap_now;
  *stack = stack_of(work) - thread;
  *heap = heap_peak - before;
}
