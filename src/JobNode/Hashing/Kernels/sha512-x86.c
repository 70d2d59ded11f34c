// SHA-512 using x86's SHA512 instructions, for which neither .NET nor gcc 12 has intrinsics. Called from X86Sha.cs and compiled
// by C.targets, for x64 only. The instructions have the shape of those in sha256-x86.c, with words of twice the size.
#include <immintrin.h>
#include <stdint.h>

#define INLINE static inline __attribute__((always_inline))
#define ROUNDS 80
#define MAX_LANES 4

// Debian 12's assembler lacks the instructions, so this emits their five bytes: VEX.256.F2.0F38.W0, the opcode, and ModRM for
// two registers. The operands are the destination (ModRM.reg), the second source (VEX.vvvv) and the last one (ModRM.rm).
#define SHA512(opcode, destination, second, last) \
    ".irp n, 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15\n" \
    ".ifc " destination ", %%ymm\\n\n .set .Lreg, \\n\n .endif\n" \
    ".ifc " second ", %%ymm\\n\n .set .Lvvvv, \\n\n .endif\n" \
    ".ifc " last ", %%ymm\\n\n .set .Lrm, \\n\n .endif\n" \
    ".endr\n" \
    ".byte 0xc4, 0xe2 ^ ((.Lreg & 8) << 4) ^ ((.Lrm & 8) << 2), 0x7f ^ (.Lvvvv << 3), " opcode \
    ", 0xc0 | ((.Lreg & 7) << 3) | (.Lrm & 7)"

// An instruction without a second source encodes register 0 there.
#define NO_SOURCE "%%ymm0"

typedef __m256i quad; // four words

// The instructions keep the working variables in this order, with a and c in the highest words.
struct state {
    quad abef, cdgh;
};

static const uint64_t initial[8] = {
    0x6a09e667f3bcc908, 0xbb67ae8584caa73b, 0x3c6ef372fe94f82b, 0xa54ff53a5f1d36f1,
    0x510e527fade682d1, 0x9b05688c2b3e6c1f, 0x1f83d9abfb41bd6b, 0x5be0cd19137e2179};

// VSHA512RNDS2: performs two rounds, given their sums W + K, and returns the new abef. The old one becomes cdgh.
INLINE quad two_rounds(quad cdgh, quad abef, __m128i sums)
{
    __asm__(SHA512("0xcb", "%t0", "%t1", "%t2") : "+x"(cdgh) : "x"(abef), "x"(sums));
    return cdgh;
}

// VSHA512MSG1: adds sigma0 of its successor to each word. The last one's successor is the first word of `next`.
INLINE quad add_sigma0(quad words, quad next)
{
    __asm__(SHA512("0xcc", "%t0", NO_SOURCE, "%t1") : "+x"(words) : "x"(next));
    return words;
}

// VSHA512MSG2: completes four words by adding sigma1 of the word two places before each.
INLINE quad add_sigma1(quad sums, quad previous)
{
    __asm__(SHA512("0xcd", "%t0", NO_SOURCE, "%t1") : "+x"(sums) : "x"(previous));
    return sums;
}

INLINE quad load(const void *words)
{
    return _mm256_loadu_si256(words);
}

INLINE struct state load_state(const uint64_t *words)
{
    return (struct state){
        _mm256_set_epi64x(words[0], words[1], words[4], words[5]), _mm256_set_epi64x(words[2], words[3], words[6], words[7])};
}

// Returns a to d (half 0) or e to h (half 1) in memory order.
INLINE quad half_of(struct state state, int half)
{
    quad swapped = half == 0 ? _mm256_permute2x128_si256(state.abef, state.cdgh, 0x31)
                             : _mm256_permute2x128_si256(state.abef, state.cdgh, 0x20);
    return _mm256_shuffle_epi32(swapped, 0x4e);
}

// Performs four rounds, given their sums W + K.
INLINE void four_rounds(struct state *state, quad sums)
{
    state->cdgh = two_rounds(state->cdgh, state->abef, _mm256_castsi256_si128(sums));
    state->abef = two_rounds(state->abef, state->cdgh, _mm256_extracti128_si256(sums, 1));
}

// Advances the message schedule: replaces W[t] to W[t + 3] with W[t + 16] to W[t + 19], where t = 4 * turn.
INLINE void extend(quad *words, int turn, int is_chain)
{
    quad oldest = words[turn & 3], newest = words[(turn + 3) & 3];
    // In a chain, W[9] to W[12] are zero.
    quad sum = is_chain && turn == 2 ? oldest : add_sigma0(oldest, words[(turn + 1) & 3]);
    if (!is_chain || turn != 0)
        sum = _mm256_add_epi64(sum, _mm256_permute4x64_epi64(_mm256_blend_epi32(words[(turn + 2) & 3], newest, 0x03), 0x39));
    words[turn & 3] = add_sigma1(sum, newest);
}

// Performs the rounds of one block in each lane. The lanes are interleaved to hide instruction latency.
INLINE void compress(struct state *state, quad (*words)[4], const uint64_t *constants, int lanes, int is_chain)
{
#pragma GCC unroll 20
    for (int turn = 0; turn < ROUNDS / 4; turn++)
#pragma GCC unroll 4
        for (int lane = 0; lane < lanes; lane++) {
            four_rounds(&state[lane], _mm256_add_epi64(words[lane][turn & 3], load(constants + 4 * turn)));
            if (turn < (ROUNDS - 16) / 4)
                extend(words[lane], turn, is_chain);
            // Sixteen registers hold the state and the words of two lanes. With more, gcc would spill whatever it likes, and
            // delay the rounds. So all but the newest words go to memory, where they wait for two turns anyway.
            if (lanes > 2 && turn < (ROUNDS - 16) / 4)
                __asm__("" : "+m"(words[lane][(turn + 3) & 3]));
        }
}

// Repeatedly replaces each chain's digest with its hash. The digests are contiguous in memory.
INLINE void advance(uint64_t *digests, const uint64_t *constants, uint64_t steps, int chains)
{
    quad words[MAX_LANES][4];
    for (int chain = 0; chain < chains; chain++)
        for (int i = 0; i < 2; i++)
            words[chain][i] = load(digests + 8 * chain + 4 * i);
    for (; steps > 0; steps--) {
        struct state state[MAX_LANES];
        for (int chain = 0; chain < chains; chain++) {
            state[chain] = load_state(initial);
            // Padding for a 64-byte message: a one bit, zeros and the length (FIPS 180-4, section 5.1.2).
            words[chain][2] = _mm256_setr_epi64x(INT64_MIN, 0, 0, 0);
            words[chain][3] = _mm256_setr_epi64x(0, 0, 0, 512);
        }
        compress(state, words, constants, chains, 1);
        for (int chain = 0; chain < chains; chain++)
            for (int i = 0; i < 2; i++)
                words[chain][i] = _mm256_add_epi64(half_of(state[chain], i), load(initial + 4 * i));
    }
    for (int chain = 0; chain < chains; chain++)
        for (int i = 0; i < 2; i++)
            _mm256_storeu_si256((quad *)(digests + 8 * chain + 4 * i), words[chain][i]);
}

#define DEFINE_ADVANCE(chains) \
    static void advance_##chains(uint64_t *digests, uint64_t *scratch, const uint64_t *constants, uint64_t steps) \
    { \
        (void)scratch; \
        advance(digests, constants, steps, chains); \
    }

DEFINE_ADVANCE(1)
DEFINE_ADVANCE(2)
DEFINE_ADVANCE(3)
DEFINE_ADVANCE(4)

// Absorbs consecutive blocks of each message.
INLINE void absorb(uint64_t *values, const uint64_t *constants, const uint8_t *const *blocks, uint64_t count, int lanes)
{
    const quad swap_bytes = _mm256_setr_epi64x(0x0001020304050607, 0x08090a0b0c0d0e0f, 0x0001020304050607, 0x08090a0b0c0d0e0f);
    struct state state[MAX_LANES];
    for (int lane = 0; lane < lanes; lane++)
        state[lane] = load_state(values + 8 * lane);
    for (uint64_t offset = 0; offset < 128 * count; offset += 128) {
        struct state before[MAX_LANES];
        quad words[MAX_LANES][4];
#pragma GCC unroll 4
        for (int lane = 0; lane < lanes; lane++) {
            before[lane] = state[lane];
            for (int i = 0; i < 4; i++)
                words[lane][i] = _mm256_shuffle_epi8(load(blocks[lane] + offset + 32 * i), swap_bytes);
        }
        compress(state, words, constants, lanes, 0);
        for (int lane = 0; lane < lanes; lane++) {
            state[lane].abef = _mm256_add_epi64(state[lane].abef, before[lane].abef);
            state[lane].cdgh = _mm256_add_epi64(state[lane].cdgh, before[lane].cdgh);
        }
    }
    for (int lane = 0; lane < lanes; lane++)
        for (int i = 0; i < 2; i++)
            _mm256_storeu_si256((quad *)(values + 8 * lane + 4 * i), half_of(state[lane], i));
}

#define DEFINE_ABSORB(lanes) \
    static void absorb_##lanes( \
        uint64_t *values, uint64_t *scratch, const uint64_t *constants, const uint8_t *const *blocks, uint64_t count) \
    { \
        (void)scratch; \
        absorb(values, constants, blocks, count, lanes); \
    }

DEFINE_ABSORB(1)
DEFINE_ABSORB(2)

// Returns the chain kernel for one to four lanes, or the message kernel for one or two. flat.ld puts this section first.
__attribute__((section(".text.entry"))) void *jobnode_x86_sha512_kernel(int is_for_messages, int lanes)
{
    if (is_for_messages)
        return lanes == 1 ? absorb_1 : absorb_2;
    return lanes == 1 ? advance_1 : lanes == 2 ? advance_2 : lanes == 3 ? advance_3 : advance_4;
}
