// Runs one kernel of sha512-x86.c, and emulates each SHA512 instruction that the CPU refuses.
// Compiled by EmulatedSha512Tests.cs, together with the kernels.
//
// Usage: sha512-emulator linked|sysv|ms CODE chains|messages LANES STEPS INPUT OUTPUT
// CODE is a file of flat machine code with that calling convention; it is ignored for the linked kernels. INPUT has the round
// constants, the state of each lane, and for messages the blocks of each lane. OUTPUT gets the states.
#define _GNU_SOURCE
#include <err.h>
#include <fcntl.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <ucontext.h>
#include <unistd.h>

#define MS __attribute__((ms_abi))
#define ROTATE(x, n) ((x) >> (n) | (x) << (64 - (n)))

typedef struct {
    uint64_t word[4];
} ymm;

void *jobnode_x86_sha512_kernel(int is_for_messages, int lanes);

// A signal's context saves the low halves of the registers as component 1 of XSAVE, and the high halves as component 2.
static uint64_t *find_half(uint8_t *xsave, int number, int half)
{
    uint8_t *component = xsave + (half == 0 ? 160 : 576), *in_use = xsave + 512;
    if (!(*in_use & 2 << half)) {
        memset(component, 0, 16 * 16);
        *in_use |= 2 << half;
    }
    return (uint64_t *)(component + 16 * number);
}

static ymm get(uint8_t *xsave, int number)
{
    const uint64_t *low = find_half(xsave, number, 0), *high = find_half(xsave, number, 1);
    return (ymm){{low[0], low[1], high[0], high[1]}};
}

static ymm rnds2(ymm cdgh, ymm abef, ymm sums)
{
    // Each round shifts the window of four values by one: a is [3] and d is [0] at first, and likewise e and h.
    uint64_t a[6] = {cdgh.word[2], cdgh.word[3], abef.word[2], abef.word[3]};
    uint64_t e[6] = {cdgh.word[0], cdgh.word[1], abef.word[0], abef.word[1]};
    for (int i = 3; i < 5; i++) {
        uint64_t choice = e[i - 2] ^ (e[i] & (e[i - 1] ^ e[i - 2]));
        uint64_t majority = (a[i] & a[i - 1]) | (a[i - 2] & (a[i] | a[i - 1]));
        uint64_t shared = choice + (ROTATE(e[i], 14) ^ ROTATE(e[i], 18) ^ ROTATE(e[i], 41)) + sums.word[i - 3] + e[i - 3];
        e[i + 1] = shared + a[i - 3];
        a[i + 1] = shared + majority + (ROTATE(a[i], 28) ^ ROTATE(a[i], 34) ^ ROTATE(a[i], 39));
    }
    return (ymm){{e[4], e[5], a[4], a[5]}};
}

static ymm msg1(ymm words, ymm next)
{
    const uint64_t w[4] = {words.word[1], words.word[2], words.word[3], next.word[0]};
    for (int i = 0; i < 4; i++)
        words.word[i] += ROTATE(w[i], 1) ^ ROTATE(w[i], 8) ^ w[i] >> 7;
    return words;
}

static ymm msg2(ymm sums, ymm previous)
{
    uint64_t w[6] = {previous.word[2], previous.word[3]};
    for (int i = 0; i < 4; i++)
        w[i + 2] = sums.word[i] + (ROTATE(w[i], 19) ^ ROTATE(w[i], 61) ^ w[i] >> 6);
    return (ymm){{w[2], w[3], w[4], w[5]}};
}

static void emulate(int signal, siginfo_t *info, void *context)
{
    (void)signal;
    const uint8_t *code = info->si_addr;
    mcontext_t *machine = &((ucontext_t *)context)->uc_mcontext;
    uint8_t *xsave = (uint8_t *)machine->fpregs;

    // VEX.256.F2.0F38.W0 with two registers in ModRM. VEX stores R, B and vvvv inverted.
    if (code[0] != 0xc4 || (code[1] & 0x5f) != 0x42 || (code[2] & 0x87) != 0x07 || code[4] >> 6 != 3)
        errx(1, "an unknown instruction");
    int destination = (code[1] & 0x80 ? 0 : 8) + (code[4] >> 3) % 8;
    int second = 15 - (code[2] >> 3);
    ymm last = get(xsave, (code[1] & 0x20 ? 0 : 8) + code[4] % 8), value = get(xsave, destination);
    if (code[3] == 0xcb)
        value = rnds2(value, get(xsave, second), last);
    else if (code[3] == 0xcc && second == 0)
        value = msg1(value, last);
    else if (code[3] == 0xcd && second == 0)
        value = msg2(value, last);
    else
        errx(1, "an unknown opcode, or an operand too many");
    for (int half = 0; half < 2; half++)
        memcpy(find_half(xsave, destination, half), value.word + 2 * half, 16);
    machine->gregs[REG_RIP] += 5;
}

// The file ends at an inaccessible page if `is_input`, so that reading past the last block crashes.
static void *load(const char *path, int is_input)
{
    int file = open(path, O_RDONLY);
    size_t size = lseek(file, 0, SEEK_END), page = getpagesize(), mapped = (size / page + 1) * page;
    uint8_t *start = mmap(NULL, mapped + page, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    uint8_t *content = is_input ? start + mapped - size : start;
    if (file < 0 || start == MAP_FAILED || pread(file, content, size, 0) != (ssize_t)size
        || mprotect(start + mapped, page, PROT_NONE) != 0 || (!is_input && mprotect(start, mapped, PROT_READ | PROT_EXEC) != 0))
        err(1, "%s", path);
    return content;
}

// A chain kernel takes its steps in place of the blocks. These are two functions, because gcc may merge calls that differ only in
// their calling convention.
static __attribute__((noipa)) void call_ms(void *entry, int is_for_messages, int lanes, const uintptr_t *arguments)
{
    void *kernel = ((void *(MS *)(int, int))entry)(is_for_messages, lanes);
    ((void(MS *)(uintptr_t, uintptr_t, uintptr_t, uintptr_t, uintptr_t))kernel)(
        arguments[0], arguments[1], arguments[2], arguments[3], arguments[4]);
}

static __attribute__((noipa)) void call_sysv(void *entry, int is_for_messages, int lanes, const uintptr_t *arguments)
{
    void *kernel = ((void *(*)(int, int))entry)(is_for_messages, lanes);
    ((void (*)(uintptr_t, uintptr_t, uintptr_t, uintptr_t, uintptr_t))kernel)(
        arguments[0], arguments[1], arguments[2], arguments[3], arguments[4]);
}

int main(int count, char **words)
{
    if (count != 8)
        errx(2, "usage: sha512-emulator linked|sysv|ms CODE chains|messages LANES STEPS INPUT OUTPUT");
    if (sigaction(SIGILL, &(struct sigaction){.sa_sigaction = emulate, .sa_flags = SA_SIGINFO}, NULL) != 0)
        err(1, "sigaction");
    void *entry = strcmp(words[1], "linked") == 0 ? (void *)jobnode_x86_sha512_kernel : load(words[2], 0);
    int is_for_messages = strcmp(words[3], "messages") == 0, lanes = atoi(words[4]);
    size_t steps = strtoul(words[5], NULL, 10);

    uint64_t *constants = load(words[6], 1), *states = constants + 80, *first = states + 8 * lanes;
    const uint64_t *blocks[2] = {first, first + 16 * steps};
    uintptr_t fourth = is_for_messages ? (uintptr_t)blocks : steps;
    const uintptr_t arguments[5] = {(uintptr_t)states, 0, (uintptr_t)constants, fourth, steps};
    (strcmp(words[1], "ms") == 0 ? call_ms : call_sysv)(entry, is_for_messages, lanes, arguments);

    int output = creat(words[7], 0600);
    if (write(output, states, 64 * lanes) != 64 * lanes)
        err(1, "%s", words[7]);
}
