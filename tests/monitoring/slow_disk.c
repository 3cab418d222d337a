/* Simulates a slow disk by delaying every sync by 400 ms. Load it into a node with LD_PRELOAD. */
#define _GNU_SOURCE
#include <sys/syscall.h>
#include <unistd.h>

int fdatasync(int file) {
    usleep(400000);
    return (int)syscall(SYS_fdatasync, file);
}

int fsync(int file) {
    usleep(400000);
    return (int)syscall(SYS_fsync, file);
}
