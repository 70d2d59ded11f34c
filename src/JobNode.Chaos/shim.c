/*
 * Preloaded into jobnode. Delays, hangs or fails syncs and shifts the wall clock, as directed by the file CHAOS_CONTROL (see
 * Hosts/Disk.cs). Also keeps a copy of all synced data, so that a simulated power failure can drop the rest: each file on the
 * disk CHAOS_DISK has a shadow file in the directory CHAOS_SYNCED, named after its inode, and a map of its dirty pages. Like
 * the page cache, these files outlive the process. Writes through mmap are not intercepted.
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
    /* How many of the next syncs fail, and with which errno. */
    int64_t failing_syncs;
    volatile int64_t sync_error;
    /* Which calls block while this is set: 0 or a HANG_ level. */
    volatile int64_t hang;
};

enum { HANG_SYNCS = 1, HANG_SYNCS_AND_WRITES = 2 };

static struct control no_faults;
static struct control *control = &no_faults;
static const char *synced;
static dev_t disk;

/* Guards the shadow files, the dirty maps, and the files that they track. */
static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;

__attribute__((constructor)) static void start(void) {
    const char *settings = getenv("CHAOS_CONTROL"), *path = getenv("CHAOS_DISK");
    int file = settings == NULL ? -1 : open(settings, O_RDWR | O_CLOEXEC);
    if (file >= 0) {
        void *map = mmap(NULL, PAGE, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
        close(file);
        control = map == MAP_FAILED ? control : map;
    }
    struct stat info;
    if (path != NULL && stat(path, &info) == 0) {
        disk = info.st_dev;
        synced = getenv("CHAOS_SYNCED");
    }
}

static bool is_on_disk(int file, struct stat *info) {
    return synced != NULL && file >= 0 && fstat(file, info) == 0 && info->st_dev == disk;
}

/* Opens a file's shadow (suffix "") or its dirty map (".changed"), which has one byte per page. */
static int open_sidecar(const struct stat *info, const char *suffix) {
    char path[256];
    snprintf(path, sizeof path, "%s/%lu%s", synced, (unsigned long)info->st_ino, suffix);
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

static void mark_dirty(const struct stat *info, off_t begin, off_t end) {
    char ones[PAGE];
    memset(ones, 1, sizeof ones);
    int map = open_sidecar(info, ".changed");
    off_t pages = (end + PAGE - 1) / PAGE;
    for (off_t page = begin / PAGE; page < pages; page += PAGE) {
        write_all(map, ones, (size_t)(pages - page < PAGE ? pages - page : PAGE), page);
    }
    close(map);
}

/*
 * Marks all pages of a file clean and, if the sync succeeded, copies the dirty ones to its shadow. Linux also marks pages clean
 * after a failed sync, although they never reached the disk: a later sync writes only those that were dirtied again.
 */
static void clean_pages(int file, bool are_written) {
    struct stat info;
    char path[64], changed[PAGE], clean[PAGE] = { 0 }, bytes[PAGE];
    pthread_mutex_lock(&lock);
    /* The file may be open for writing only. */
    snprintf(path, sizeof path, "/proc/self/fd/%d", file);
    int readable = open(path, O_RDONLY | O_CLOEXEC);
    if (readable < 0 || fstat(readable, &info) != 0) {
        abort();
    }
    int shadow = open_sidecar(&info, ""), map = open_sidecar(&info, ".changed");
    if (are_written && syscall(SYS_ftruncate, shadow, info.st_size) != 0) {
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
                write_all(shadow, bytes, (size_t)length, at);
            }
        }
        write_all(map, clean, (size_t)count, first);
    }
    close(map);
    close(shadow);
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
    struct stat info;
    if (!is_on_disk(file, &info)) {
        return (int)syscall(call, file);
    }
    hang_if(HANG_SYNCS);
    if (control->sync_delay_ms > 0) {
        usleep((useconds_t)control->sync_delay_ms * 1000);
    }
    bool fails = must_fail();
    if (S_ISREG(info.st_mode)) {
        clean_pages(file, !fails);
    }
    errno = fails ? (int)control->sync_error : 0;
    return fails ? -1 : 0;
}

int fsync(int file) { return sync_file(file, SYS_fsync); }

int fdatasync(int file) { return sync_file(file, SYS_fdatasync); }

/* For a file on the simulated disk, takes the lock, so that no sync runs between marking pages dirty and writing them. */
static bool begin_change(int file, off_t begin, off_t end) {
    struct stat info;
    if (!is_on_disk(file, &info) || !S_ISREG(info.st_mode)) {
        return false;
    }
    hang_if(HANG_SYNCS_AND_WRITES);
    pthread_mutex_lock(&lock);
    mark_dirty(&info, begin, end < 0 ? info.st_size : end);
    return true;
}

static void end_change(bool is_locked) {
    int error = errno;
    if (is_locked) {
        pthread_mutex_unlock(&lock);
    }
    errno = error;
}

/* Completes a write, and syncs it if the file was opened with O_SYNC or O_DSYNC. */
static ssize_t end_write(int file, bool is_locked, ssize_t written) {
    end_change(is_locked);
    bool is_synced = is_locked && written > 0 && fcntl(file, F_GETFL) & O_DSYNC;
    return is_synced && sync_file(file, SYS_fdatasync) != 0 ? -1 : written;
}

ssize_t pwrite64(int file, const void *bytes, size_t length, off_t offset) {
    bool is_locked = begin_change(file, offset, offset + (off_t)length);
    return end_write(file, is_locked, syscall(SYS_pwrite64, file, bytes, length, offset));
}

ssize_t pwrite(int file, const void *bytes, size_t length, off_t offset) {
    return pwrite64(file, bytes, length, offset);
}

ssize_t pwritev64(int file, const struct iovec *parts, int count, off_t offset) {
    off_t end = offset;
    for (int i = 0; i < count; i++) {
        end += (off_t)parts[i].iov_len;
    }
    bool is_locked = begin_change(file, offset, end);
    return end_write(file, is_locked, syscall(SYS_pwritev, file, parts, count, offset, 0));
}

ssize_t pwritev(int file, const struct iovec *parts, int count, off_t offset) {
    return pwritev64(file, parts, count, offset);
}

ssize_t write(int file, const void *bytes, size_t length) {
    off_t begin = lseek(file, 0, fcntl(file, F_GETFL) & O_APPEND ? SEEK_END : SEEK_CUR);
    bool is_locked = begin >= 0 && begin_change(file, begin, begin + (off_t)length);
    return end_write(file, is_locked, syscall(SYS_write, file, bytes, length));
}

/* Growing a file, as fallocate does, changes only its size, which every sync copies. */
int ftruncate64(int file, off_t length) {
    bool is_locked = begin_change(file, length, -1);
    int result = (int)syscall(SYS_ftruncate, file, length);
    end_change(is_locked);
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

/* .NET resolves a DllImport directly in libc, which would bypass the overrides above. */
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
