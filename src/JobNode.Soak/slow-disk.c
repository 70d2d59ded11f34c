/*
 * Preloaded into the voters of the soak test. It slows their writes down while the file SOAK_SLOW_DISK exists. The journal gets
 * the speed of a slow disk. Other files get far less, so that a small queue takes as long to save as a large one would.
 */
#define _GNU_SOURCE
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

enum { JOURNAL_MB_PER_SECOND = 32, OTHER_MB_PER_SECOND = 2 };

ssize_t pwrite64(int file, const void *bytes, size_t length, off_t offset) {
    const char *trigger = getenv("SOAK_SLOW_DISK");
    if (trigger != NULL && access(trigger, F_OK) == 0) {
        char link[32], path[PATH_MAX] = { 0 };
        snprintf(link, sizeof link, "/proc/self/fd/%d", file);
        int is_journal = readlink(link, path, sizeof path - 1) > 0 && strstr(path, ".journal") != NULL;
        usleep((useconds_t)(length / (is_journal ? JOURNAL_MB_PER_SECOND : OTHER_MB_PER_SECOND)));
    }
    return syscall(SYS_pwrite64, file, bytes, length, offset);
}

ssize_t pwrite(int file, const void *bytes, size_t length, off_t offset) {
    return pwrite64(file, bytes, length, offset);
}
