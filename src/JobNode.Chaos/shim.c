/*
 * Preloaded into jobnode. Lets syncs be slow, hang or fail, and shifts the wall clock, as set in the file CHAOS_CONTROL
 * (Hosts/Disk.cs). Keeps a copy of all synced data, so that everything else can be lost in a simulated power failure: each
 * file on the disk CHAOS_DISK has a twin in the directory CHAOS_SYNCED, named by its inode, and a map of the pages that have
 * changed since. These files outlive the process, as Linux's page cache does. Does not see writes to mapped memory.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define PAGE 4096

struct control {
    volatile int64_t clock_offset_ms;
    volatile int64_t sync_delay_ms;
    /* How many of the next syncs fail, and with which error. */
    int64_t failing_syncs;
    volatile int64_t sync_error;
    /* What blocks for as long as this is set. */
    volatile int64_t hang;
};

enum { HANG_SYNCS = 1, HANG_WRITES_TOO = 2 };

static struct control nothing;
static struct control *control = &nothing;
static const char *synced;
static dev_t disk;

/* Guards the twins and maps, and the files that they belong to. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

__attribute__((constructor)) static void start(void) {
    const char *settings = getenv("CHAOS_CONTROL"), *path = getenv("CHAOS_DISK");
    int file = settings == NULL ? -1 : open(settings, O_RDWR | O_CLOEXEC);
    if (file >= 0) {
        void *map = mmap(NULL, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
        close(file);
        control = map == MAP_FAILED ? control : map;
    }
    struct stat facts;
    if (path != NULL && stat(path, &facts) == 0) {
        disk = facts.st_dev;
        synced = getenv("CHAOS_SYNCED");
    }
}

static bool is_on_disk(int file, struct stat *facts) {
    return synced != NULL && file >= 0 && fstat(file, facts) == 0 && facts->st_dev == disk;
}

/* Opens the twin of a file (""), or its map (".changed"), which has a byte for each page. */
static int open_copy(const struct stat *facts, const char *kind) {
    char path[256];
    snprintf(path, sizeof path, "%s/%lu%s", synced, (unsigned long)facts->st_ino, kind);
    int copy = open(path, O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    if (copy < 0) {
        abort();
    }
    return copy;
}

static void write_all(int file, const void *bytes, size_t length, off_t offset) {
    if (syscall(SYS_pwrite64, file, bytes, length, offset) != (ssize_t)length) {
        abort();
    }
}

static void note_change(const struct stat *facts, off_t begin, off_t end) {
    char ones[PAGE];
    memset(ones, 1, sizeof ones);
    int map = open_copy(facts, ".changed");
    off_t pages = (end + PAGE - 1) / PAGE;
    for (off_t page = begin / PAGE; page < pages; page += PAGE) {
        write_all(map, ones, (size_t)(pages - page < PAGE ? pages - page : PAGE), page);
    }
    close(map);
}

/*
 * Marks all pages of a file as clean, and copies those that have changed to its twin. After a failed sync, Linux marks them
 * as clean, too, but they are not on disk: a later sync only writes those that have changed again.
 */
static void clean_pages(int file, bool are_written) {
    struct stat facts;
    char path[64], changed[PAGE], clean[PAGE] = { 0 }, bytes[PAGE];
    pthread_mutex_lock(&lock);
    /* The file may be open for writing only. */
    snprintf(path, sizeof path, "/proc/self/fd/%d", file);
    int readable = open(path, O_RDONLY | O_CLOEXEC);
    if (readable < 0 || fstat(readable, &facts) != 0) {
        abort();
    }
    int twin = open_copy(&facts, ""), map = open_copy(&facts, ".changed");
    if (are_written && syscall(SYS_ftruncate, twin, facts.st_size) != 0) {
        abort();
    }
    ssize_t count;
    for (off_t first = 0; (count = pread(map, changed, sizeof changed, first)) > 0; first += count) {
        if (memchr(changed, 1, (size_t)count) == NULL) {
            continue;
        }
        for (ssize_t i = 0; are_written && i < count; i++) {
            off_t at = (first + i) * PAGE;
            ssize_t length = changed[i] ? pread(readable, bytes, sizeof bytes, at) : 0;
            if (length > 0) {
                write_all(twin, bytes, (size_t)length, at);
            }
        }
        write_all(map, clean, (size_t)count, first);
    }
    close(map);
    close(twin);
    close(readable);
    pthread_mutex_unlock(&lock);
}

static bool must_fail(void) {
    int64_t left = __atomic_load_n(&control->failing_syncs, __ATOMIC_SEQ_CST);
    while (left > 0 && !__atomic_compare_exchange_n(
        &control->failing_syncs, &left, left - 1, false, __ATOMIC_SEQ_CST, __ATOMIC_SEQ_CST)) {
    }
    return left > 0;
}

static void hang_if(int64_t level) {
    while (control->hang >= level) {
        usleep(10000);
    }
}

static int sync_file(int file, int call) {
    struct stat facts;
    if (!is_on_disk(file, &facts)) {
        return (int)syscall(call, file);
    }
    hang_if(HANG_SYNCS);
    if (control->sync_delay_ms > 0) {
        usleep((useconds_t)control->sync_delay_ms * 1000);
    }
    bool fails = must_fail();
    if (S_ISREG(facts.st_mode)) {
        clean_pages(file, !fails);
    }
    errno = fails ? (int)control->sync_error : 0;
    return fails ? -1 : 0;
}

int fsync(int file) { return sync_file(file, SYS_fsync); }

int fdatasync(int file) { return sync_file(file, SYS_fdatasync); }

/* Takes the lock if it is a file on the disk, so that no sync comes between the note and the change itself. */
static bool begin_change(int file, off_t begin, off_t end) {
    struct stat facts;
    if (!is_on_disk(file, &facts) || !S_ISREG(facts.st_mode)) {
        return false;
    }
    hang_if(HANG_WRITES_TOO);
    pthread_mutex_lock(&lock);
    note_change(&facts, begin, end < 0 ? facts.st_size : end);
    return true;
}

static void end_change(bool has_begun) {
    int error = errno;
    if (has_begun) {
        pthread_mutex_unlock(&lock);
    }
    errno = error;
}

/* Ends a write, which is synced if the file was opened with O_SYNC. */
static ssize_t end_write(int file, bool has_begun, ssize_t written) {
    end_change(has_begun);
    bool is_synced = has_begun && written > 0 && fcntl(file, F_GETFL) & O_DSYNC;
    return is_synced && sync_file(file, SYS_fdatasync) != 0 ? -1 : written;
}

ssize_t pwrite64(int file, const void *bytes, size_t length, off_t offset) {
    bool has_begun = begin_change(file, offset, offset + (off_t)length);
    return end_write(file, has_begun, syscall(SYS_pwrite64, file, bytes, length, offset));
}

ssize_t pwrite(int file, const void *bytes, size_t length, off_t offset) {
    return pwrite64(file, bytes, length, offset);
}

ssize_t pwritev64(int file, const struct iovec *parts, int count, off_t offset) {
    off_t end = offset;
    for (int i = 0; i < count; i++) {
        end += (off_t)parts[i].iov_len;
    }
    bool has_begun = begin_change(file, offset, end);
    return end_write(file, has_begun, syscall(SYS_pwritev, file, parts, count, offset, 0));
}

ssize_t pwritev(int file, const struct iovec *parts, int count, off_t offset) {
    return pwritev64(file, parts, count, offset);
}

ssize_t write(int file, const void *bytes, size_t length) {
    off_t begin = lseek(file, 0, fcntl(file, F_GETFL) & O_APPEND ? SEEK_END : SEEK_CUR);
    bool has_begun = begin >= 0 && begin_change(file, begin, begin + (off_t)length);
    return end_write(file, has_begun, syscall(SYS_write, file, bytes, length));
}

/* Growing a file, as fallocate does, changes only its size, which every sync copies. */
int ftruncate64(int file, off_t length) {
    bool has_begun = begin_change(file, length, -1);
    int result = (int)syscall(SYS_ftruncate, file, length);
    end_change(has_begun);
    return result;
}

int ftruncate(int file, off_t length) { return ftruncate64(file, length); }

static void *(*real_dlsym)(void *, const char *);
static void *shim;

static void find_dlsym(void) {
    Dl_info self;
    real_dlsym = (void *(*)(void *, const char *))dlvsym(RTLD_NEXT, "dlsym", "GLIBC_2.2.5");
    shim = dladdr((void *)start, &self) == 0 ? NULL : dlopen(self.dli_fname, RTLD_NOW | RTLD_NOLOAD);
}

/* .NET looks up the functions of a DllImport in libc itself, and would miss those above. */
void *dlsym(void *restrict library, const char *restrict name) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, find_dlsym);
    void *ours = library == RTLD_NEXT || shim == NULL ? NULL : real_dlsym(shim, name);
    return ours == NULL ? real_dlsym(library, name) : ours;
}

int clock_gettime(clockid_t clock, struct timespec *now) {
    static int (*real)(clockid_t, struct timespec *);
    if (real == NULL) {
        real = (int (*)(clockid_t, struct timespec *))dlsym(RTLD_NEXT, "clock_gettime");
    }
    int result = real(clock, now);
    if (result == 0 && (clock == CLOCK_REALTIME || clock == CLOCK_REALTIME_COARSE)) {
        now->tv_sec += control->clock_offset_ms / 1000;
    }
    return result;
}

int gettimeofday(struct timeval *restrict now, void *restrict zone) {
    int result = (int)syscall(SYS_gettimeofday, now, zone);
    if (result == 0) {
        now->tv_sec += control->clock_offset_ms / 1000;
    }
    return result;
}
