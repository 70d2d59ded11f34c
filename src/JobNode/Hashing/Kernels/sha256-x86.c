// SHA-256 using x86's SHA extensions, for which .NET has no intrinsics. Called from X86Sha.cs and compiled by C.targets, for x64
// only.
#include <immintrin.h>
#include <stdint.h>

#define INLINE static inline __attribute__((always_inline))
#define ROUNDS 64
#define MAX_LANES 4

typedef __m128i quad; // four words

// The instructions keep the working variables in this order, with a and c in the highest words.
struct state {
    quad abef, cdgh;
};

static const uint32_t initial[8] = {
    0x6a09e667, 0xbb67ae85, 0x3c6ef372, 0xa54ff53a, 0x510e527f, 0x9b05688c, 0x1f83d9ab, 0x5be0cd19};

INLINE quad load(const void *words)
{
    return _mm_loadu_si128(words);
}

INLINE struct state load_state(const uint32_t *words)
{
    quad dcba = _mm_shuffle_epi32(load(words), 0x1b), hgfe = _mm_shuffle_epi32(load(words + 4), 0x1b);
    return (struct state){_mm_unpackhi_epi64(hgfe, dcba), _mm_unpacklo_epi64(hgfe, dcba)};
}

// Returns a to d (half 0) or e to h (half 1) in memory order.
INLINE quad half_of(struct state state, int half)
{
    __m128 abef = _mm_castsi128_ps(state.abef), cdgh = _mm_castsi128_ps(state.cdgh);
    return _mm_castps_si128(half == 0 ? _mm_shuffle_ps(abef, cdgh, 0xbb) : _mm_shuffle_ps(abef, cdgh, 0x11));
}

// Performs four rounds, given their sums W + K.
INLINE void four_rounds(struct state *state, quad sums)
{
    state->cdgh = _mm_sha256rnds2_epu32(state->cdgh, state->abef, sums);
    state->abef = _mm_sha256rnds2_epu32(state->abef, state->cdgh, _mm_shuffle_epi32(sums, 0x0e));
}

// Advances the message schedule: replaces W[t] to W[t + 3] with W[t + 16] to W[t + 19], where t = 4 * turn.
INLINE void extend(quad *words, int turn, int is_chain)
{
    quad oldest = words[turn & 3], newest = words[(turn + 3) & 3];
    // In a chain, W[9] to W[12] are zero.
    quad sum = is_chain && turn == 2 ? oldest : _mm_sha256msg1_epu32(oldest, words[(turn + 1) & 3]);
    if (!is_chain || turn != 0)
        sum = _mm_add_epi32(sum, _mm_alignr_epi8(newest, words[(turn + 2) & 3], 4));
    words[turn & 3] = _mm_sha256msg2_epu32(sum, newest);
}

// Repeatedly replaces each chain's digest with its hash. The digests are contiguous in memory. The chains are interleaved to
// hide instruction latency.
INLINE void advance(uint32_t *digests, const uint32_t *constants, uint64_t steps, int chains)
{
    // The SHA instructions have no VEX encoding, so dirty upper halves of the registers would slow them down.
    _mm256_zeroupper();
    quad words[MAX_LANES][4];
    for (int chain = 0; chain < chains; chain++)
        for (int i = 0; i < 2; i++)
            words[chain][i] = load(digests + 8 * chain + 4 * i);
    for (; steps > 0; steps--) {
        struct state state[MAX_LANES];
        for (int chain = 0; chain < chains; chain++) {
            state[chain] = load_state(initial);
            // Padding for a 32-byte message: a one bit, zeros and the length (FIPS 180-4, section 5.1.1).
            words[chain][2] = _mm_setr_epi32(INT32_MIN, 0, 0, 0);
            words[chain][3] = _mm_setr_epi32(0, 0, 0, 256);
        }
#pragma GCC unroll 16
        for (int turn = 0; turn < ROUNDS / 4; turn++)
#pragma GCC unroll 4
            for (int chain = 0; chain < chains; chain++) {
                four_rounds(&state[chain], _mm_add_epi32(words[chain][turn & 3], load(constants + 4 * turn)));
                if (turn < (ROUNDS - 16) / 4)
                    extend(words[chain], turn, 1);
            }
        for (int chain = 0; chain < chains; chain++)
            for (int i = 0; i < 2; i++)
                words[chain][i] = _mm_add_epi32(half_of(state[chain], i), load(initial + 4 * i));
    }
    for (int chain = 0; chain < chains; chain++)
        for (int i = 0; i < 2; i++)
            _mm_storeu_si128((quad *)(digests + 8 * chain + 4 * i), words[chain][i]);
}

#define DEFINE_ADVANCE(chains) \
    static void advance_##chains(uint32_t *digests, uint32_t *scratch, const uint32_t *constants, uint64_t steps) \
    { \
        (void)scratch; \
        advance(digests, constants, steps, chains); \
    }

DEFINE_ADVANCE(1)
DEFINE_ADVANCE(2)
DEFINE_ADVANCE(3)
DEFINE_ADVANCE(4)

// Absorbs consecutive blocks of each message. The messages are interleaved, like chains.
INLINE void absorb(uint32_t *values, const uint32_t *constants, const uint8_t *const *blocks, uint64_t count, int lanes)
{
    _mm256_zeroupper();
    const quad swap_bytes = _mm_setr_epi8(3, 2, 1, 0, 7, 6, 5, 4, 11, 10, 9, 8, 15, 14, 13, 12);
    struct state state[MAX_LANES];
    for (int lane = 0; lane < lanes; lane++)
        state[lane] = load_state(values + 8 * lane);
    for (uint64_t offset = 0; offset < 64 * count; offset += 64) {
        struct state before[MAX_LANES];
        quad words[MAX_LANES][4];
#pragma GCC unroll 4
        for (int lane = 0; lane < lanes; lane++) {
            before[lane] = state[lane];
            for (int i = 0; i < 4; i++)
                words[lane][i] = _mm_shuffle_epi8(load(blocks[lane] + offset + 16 * i), swap_bytes);
        }
#pragma GCC unroll 16
        for (int turn = 0; turn < ROUNDS / 4; turn++)
#pragma GCC unroll 4
            for (int lane = 0; lane < lanes; lane++) {
                four_rounds(&state[lane], _mm_add_epi32(words[lane][turn & 3], load(constants + 4 * turn)));
                if (turn < (ROUNDS - 16) / 4)
                    extend(words[lane], turn, 0);
            }
        for (int lane = 0; lane < lanes; lane++) {
            state[lane].abef = _mm_add_epi32(state[lane].abef, before[lane].abef);
            state[lane].cdgh = _mm_add_epi32(state[lane].cdgh, before[lane].cdgh);
        }
    }
    for (int lane = 0; lane < lanes; lane++)
        for (int i = 0; i < 2; i++)
            _mm_storeu_si128((quad *)(values + 8 * lane + 4 * i), half_of(state[lane], i));
}

#define DEFINE_ABSORB(lanes) \
    static void absorb_##lanes( \
        uint32_t *values, uint32_t *scratch, const uint32_t *constants, const uint8_t *const *blocks, uint64_t count) \
    { \
        (void)scratch; \
        absorb(values, constants, blocks, count, lanes); \
    }

DEFINE_ABSORB(1)
DEFINE_ABSORB(2)

// Returns the chain kernel for one to four lanes, or the message kernel for one or two: more would spill registers, and are
// slower on Zen 3. flat.ld puts this section first.
__attribute__((section(".text.entry"))) void *jobnode_x86_kernel(int is_for_messages, int lanes)
{
    if (is_for_messages)
        return lanes == 1 ? absorb_1 : absorb_2;
    return lanes == 1 ? advance_1 : lanes == 2 ? advance_2 : lanes == 3 ? advance_3 : advance_4;
}
