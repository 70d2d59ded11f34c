// Before Main, the Native AOT runtime unpacks 11 MB of type data into zeroed memory. With small pages, the page faults are a
// quarter of a short command's time.

#define _GNU_SOURCE
#include <stdint.h>
#include <sys/mman.h>
#include <unistd.h>

// The bounds of the binary's zero-initialized data; see end(3).
extern char edata, end;

__attribute__((constructor)) static void use_huge_pages(void) {
    uintptr_t page = (uintptr_t)sysconf(_SC_PAGESIZE);
    uintptr_t first = ((uintptr_t)&edata + page - 1) / page * page;

    // This is only advice. A kernel without transparent huge pages refuses it.
    (void)madvise((void *)first, (uintptr_t)&end - first, MADV_HUGEPAGE);
}
