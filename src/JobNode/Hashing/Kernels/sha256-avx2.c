// SHA-256 of a single message, using AVX2 and BMI2. Called from X86OneLane.cs and compiled by C.targets, for x64 only. It is in C
// because .NET 11 uses RORX only for 64-bit registers, and so adds a copy to each of the six rotations in a round.
//
// The rounds run in general-purpose registers. The message schedules of two blocks are computed in vectors, during the rounds of
// the first, as in StreamKernelWriter.
#include <immintrin.h>
#include <stdint.h>

#define INLINE static inline __attribute__((always_inline))
#define UNROLLED _Pragma("GCC unroll 16")
#define ROLLED _Pragma("GCC unroll 1")
#define ROUNDS 64
#define BLOCK_BYTES 64

// Keeps the compiler from reordering a sum, which would lengthen the critical path.
#define PIN(x) __asm__ volatile("" : "+r"(x))

typedef __m256i row; // four words of the message schedule, for each of two blocks

struct variables {
    uint32_t words[8]; // a to h, which move down by one index in each round, modulo 8
    uint32_t b_xor_c;
};

INLINE uint32_t rotate(uint32_t x, int bits)
{
    return x >> bits | x << (32 - bits);
}

// Performs round t, counted from the row that holds W + K for round 0.
INLINE void do_round(struct variables *v, int t, const uint32_t *sums)
{
    uint32_t *x = v->words;
    uint32_t a = x[-t & 7], b = x[(1 - t) & 7], e = x[(4 - t) & 7], f = x[(5 - t) & 7], g = x[(6 - t) & 7], h = x[(7 - t) & 7];
    h += sums[t / 4 * 8 + t % 4];
    PIN(h);
    h += ((f ^ g) & e) ^ g;
    PIN(h);
    h += rotate(e, 6) ^ rotate(e, 11) ^ rotate(e, 25);
    PIN(h);
    x[(3 - t) & 7] += h;

    // This round's a ^ b is the next round's b ^ c.
    uint32_t a_xor_b = a ^ b;
    PIN(a_xor_b);
    h += (a_xor_b & v->b_xor_c) ^ b;
    PIN(h);
    v->b_xor_c = a_xor_b;
    x[(7 - t) & 7] = h + (rotate(a, 2) ^ rotate(a, 13) ^ rotate(a, 22));
}

INLINE row sigma0(row x)
{
    return _mm256_srli_epi32(x, 7) ^ _mm256_slli_epi32(x, 25) ^ _mm256_srli_epi32(x, 18) ^ _mm256_slli_epi32(x, 14)
        ^ _mm256_srli_epi32(x, 3);
}

// Returns sigma1 of the words in one half of a row, moved to the other half. Doubling a word lets a 64-bit shift rotate it.
INLINE row sigma1_of_half(row x, int is_upper)
{
    const int64_t words = 0x0b0a090803020100, zeros = -1;
    row doubled = is_upper ? _mm256_shuffle_epi32(x, 0xfa) : _mm256_shuffle_epi32(x, 0x50);
    row sigma = _mm256_srli_epi64(doubled, 17) ^ _mm256_srli_epi64(doubled, 19) ^ _mm256_srli_epi32(doubled, 10);
    return _mm256_shuffle_epi8(
        sigma, is_upper ? _mm256_set_epi64x(zeros, words, zeros, words) : _mm256_set_epi64x(words, zeros, words, zeros));
}

// Stores W + K for row i.
INLINE void store_sums(uint32_t *sums, const uint32_t *constants, const row *w, int i)
{
    row k = _mm256_broadcastsi128_si256(_mm_loadu_si128((const __m128i *)constants + i));
    _mm256_store_si256((row *)sums + i, _mm256_add_epi32(w[i], k));
}

// Performs a quarter of replacing a row of the last sixteen words: W[t] = W[t - 16] + sigma0(W[t - 15]) + W[t - 7]
// + sigma1(W[t - 2]). The upper two words of a row depend on the lower two.
INLINE void extend(row *w, int t, uint32_t *sums, const uint32_t *constants)
{
    int i = t / 4;
    row newest = w[(i + 3) & 3];
    if (t % 4 == 0)
        w[i] = _mm256_add_epi32(w[i], sigma0(_mm256_alignr_epi8(w[(i + 1) & 3], w[i], 4)));
    else if (t % 4 == 1)
        w[i] = _mm256_add_epi32(_mm256_add_epi32(w[i], _mm256_alignr_epi8(newest, w[(i + 2) & 3], 4)), sigma1_of_half(newest, 1));
    else if (t % 4 == 2)
        w[i] = _mm256_add_epi32(w[i], sigma1_of_half(w[i], 0));
    else
        store_sums(sums, constants, w, i);
}

// Compresses a block. If w is not null, it also computes the schedules.
INLINE void compress(uint32_t *state, uint32_t *sums, row *w, const uint32_t *constants)
{
    struct variables v = {.b_xor_c = state[1] ^ state[2]};
    UNROLLED
    for (int i = 0; i < 8; i++)
        v.words[i] = state[i];

    const uint32_t *end = sums + 2 * ROUNDS;
    if (w) {
        ROLLED
        for (; sums != end - 2 * 16; sums += 2 * 16) {
            constants += 16;
            UNROLLED
            for (int t = 0; t < 16; t++) {
                do_round(&v, t, sums);
                extend(w, t, sums + 2 * 16, constants);
            }
        }
    }

    ROLLED
    for (; sums != end; sums += 2 * 16) {
        UNROLLED
        for (int t = 0; t < 16; t++)
            do_round(&v, t, sums);
    }

    UNROLLED
    for (int i = 0; i < 8; i++)
        state[i] += v.words[i];
}

static void absorb(uint32_t *state, uint32_t *sums, const uint32_t *constants, const char *const *messages, uint64_t blocks)
{
    row swap = _mm256_broadcastsi128_si256(_mm_set_epi64x(0x0c0d0e0f08090a0b, 0x0405060700010203));
    for (const char *first = messages[0]; blocks > 0; blocks -= 2, first += 2 * BLOCK_BYTES) {
        const char *second = blocks > 1 ? first + BLOCK_BYTES : first;
        row w[4];
        UNROLLED
        for (int i = 0; i < 4; i++) {
            w[i] = _mm256_shuffle_epi8(_mm256_loadu2_m128i((const __m128i *)second + i, (const __m128i *)first + i), swap);
            store_sums(sums, constants, w, i);
        }

        compress(state, sums, w, constants);
        if (blocks == 1)
            break;
        compress(state, sums + 4, 0, 0);
    }
}

// Returns the kernel. flat.ld puts this section first.
__attribute__((section(".text.entry"))) void *jobnode_avx2_kernel(void)
{
    return absorb;
}
