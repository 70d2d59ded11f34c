// SHA-512 using the Armv8.2 FEAT_SHA512 instructions, for which .NET has no intrinsics. Called from ArmSha512.cs and compiled by
// C.targets, for arm64 only.
#include <arm_neon.h>
#include <asm/hwcap.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/auxv.h>

#define INLINE static inline __attribute__((always_inline))
#define ROUNDS 80

typedef uint64x2_t pair; // two words

static const uint64_t initial[8] = {
    0x6a09e667f3bcc908, 0xbb67ae8584caa73b, 0x3c6ef372fe94f82b, 0xa54ff53a5f1d36f1,
    0x510e527fade682d1, 0x9b05688c2b3e6c1f, 0x1f83d9abfb41bd6b, 0x5be0cd19137e2179};

// Performs two rounds. The state holds the pairs ab, cd, ef and gh, whose indexes rotate by one with each call.
INLINE void two_rounds(pair *state, int turn, pair words)
{
    pair *ab = &state[-turn & 3], *cd = &state[(1 - turn) & 3], *ef = &state[(2 - turn) & 3], *gh = &state[(3 - turn) & 3];
    pair sum = vaddq_u64(vextq_u64(words, words, 1), *gh);
    sum = vsha512hq_u64(sum, vextq_u64(*ef, *gh, 1), vextq_u64(*cd, *ef, 1));
    *gh = vsha512h2q_u64(sum, *cd, *ab);
    *cd = vaddq_u64(*cd, sum);
}

// Advances the message schedule: replaces W[t] and W[t + 1] with W[t + 16] and W[t + 17].
INLINE void extend(pair *words, int turn)
{
    pair seventh = vextq_u64(words[(turn + 4) & 7], words[(turn + 5) & 7], 1);
    pair sum = vsha512su0q_u64(words[turn & 7], words[(turn + 1) & 7]);
    words[turn & 7] = vsha512su1q_u64(sum, words[(turn + 7) & 7], seventh);
}

// Compresses one block per chain. The chains are interleaved to hide instruction latency.
INLINE void compress(pair state[][4], pair words[][8], const uint64_t *constants, int chains)
{
    pair before[2][4];
    for (int chain = 0; chain < chains; chain++)
        for (int i = 0; i < 4; i++)
            before[chain][i] = state[chain][i];
#pragma GCC unroll 40
    for (int turn = 0; turn < ROUNDS / 2; turn++)
        for (int chain = 0; chain < chains; chain++) {
            two_rounds(state[chain], turn, vaddq_u64(words[chain][turn & 7], vld1q_u64(constants + 2 * turn)));
            if (turn < (ROUNDS - 16) / 2)
                extend(words[chain], turn);
        }
    for (int chain = 0; chain < chains; chain++)
        for (int i = 0; i < 4; i++)
            state[chain][i] = vaddq_u64(state[chain][i], before[chain][i]);
}

// Repeatedly replaces each chain's digest with its hash. The digests are contiguous in memory.
INLINE void advance(uint64_t *digests, const uint64_t *constants, uint64_t steps, int chains)
{
    pair state[2][4];
    for (int chain = 0; chain < chains; chain++)
        for (int i = 0; i < 4; i++)
            state[chain][i] = vld1q_u64(digests + 8 * chain + 2 * i);
    for (; steps > 0; steps--) {
        pair words[2][8];
        for (int chain = 0; chain < chains; chain++) {
            for (int i = 0; i < 4; i++) {
                words[chain][i] = state[chain][i];
                state[chain][i] = vld1q_u64(initial + 2 * i);
            }
            // Padding for a 64-byte message: a one bit, zeros and the length (FIPS 180-4, section 5.1.2).
            words[chain][4] = (pair){1ull << 63, 0};
            words[chain][5] = words[chain][6] = (pair){0, 0};
            words[chain][7] = (pair){0, 512};
        }
        compress(state, words, constants, chains);
    }
    for (int chain = 0; chain < chains; chain++)
        for (int i = 0; i < 4; i++)
            vst1q_u64(digests + 8 * chain + 2 * i, state[chain][i]);
}

static void advance_one(uint64_t *digest, uint64_t *scratch, const uint64_t *constants, uint64_t steps)
{
    (void)scratch;
    advance(digest, constants, steps, 1);
}

// Two chains are enough to saturate the SHA-512 unit.
static void advance_two(uint64_t *digests, uint64_t *scratch, const uint64_t *constants, uint64_t steps)
{
    (void)scratch;
    advance(digests, constants, steps, 2);
}

// Absorbs consecutive blocks of each message. The hash values are contiguous in memory.
INLINE void absorb(uint64_t *values, const uint64_t *constants, const uint8_t *const *blocks, uint64_t count, int messages)
{
    pair state[2][4];
    for (int message = 0; message < messages; message++)
        for (int i = 0; i < 4; i++)
            state[message][i] = vld1q_u64(values + 8 * message + 2 * i);
    for (uint64_t block = 0; block < count; block++) {
        pair words[2][8];
        for (int message = 0; message < messages; message++)
            for (int i = 0; i < 8; i++)
                words[message][i] = vreinterpretq_u64_u8(vrev64q_u8(vld1q_u8(blocks[message] + 128 * block + 16 * i)));
        compress(state, words, constants, messages);
    }
    for (int message = 0; message < messages; message++)
        for (int i = 0; i < 4; i++)
            vst1q_u64(values + 8 * message + 2 * i, state[message][i]);
}

static void absorb_one(
    uint64_t *value, uint64_t *scratch, const uint64_t *constants, const uint8_t *const *blocks, uint64_t count)
{
    (void)scratch;
    absorb(value, constants, blocks, count, 1);
}

static void absorb_two(
    uint64_t *values, uint64_t *scratch, const uint64_t *constants, const uint8_t *const *blocks, uint64_t count)
{
    (void)scratch;
    absorb(values, constants, blocks, count, 2);
}

// Returns the chain kernel for one or two lanes, or NULL if the CPU lacks FEAT_SHA512.
void *jobnode_arm_advance(int lanes)
{
    return !(getauxval(AT_HWCAP) & HWCAP_SHA512) ? NULL : lanes == 1 ? advance_one : advance_two;
}

// Returns the message kernel for one or two lanes, or NULL if the CPU lacks FEAT_SHA512.
void *jobnode_arm_absorb(int lanes)
{
    return !(getauxval(AT_HWCAP) & HWCAP_SHA512) ? NULL : lanes == 1 ? absorb_one : absorb_two;
}
