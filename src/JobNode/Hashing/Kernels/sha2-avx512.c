// SHA-256 and SHA-512 of one message or one chain, using AVX-512 on 128-bit and 256-bit registers. Called from X86OneLane.cs and
// compiled by C.targets, for x64 only. It is in C so that a short command need not load the library of the other AVX-512 kernels.
//
// A round of SHA-2 has two halves of the same shape. With e[t] and a[t] for the working variables before round t:
//
//     e[t + 1] = Sigma1(e[t]) + Ch(e[t], e[t - 1], e[t - 2])  + a[t - 3] + e[t - 3] + W[t] + K[t]
//     a[t + 1] = Sigma0(a[t]) + Maj(a[t], a[t - 1], a[t - 2]) + e[t + 1] - a[t - 3]
//
// One vector computes both, in 12 operations where scalar code needs 24. It holds x[t] = (e[t], a[t - 2]). Because a lags by two
// rounds, each lane finds its term from the other lane in x[t - 1], so the exchange is off the critical path.
#include <immintrin.h>
#include <stdint.h>

#define INLINE static inline __attribute__((always_inline))
#define UNROLLED _Pragma("GCC unroll 16")
#define ROLLED _Pragma("GCC unroll 1")

// Keeps the compiler from reordering a sum, which would lengthen the critical path.
#define PIN(x) __asm__("" : "+v"(x))

// Each function takes the constant `wide`, which is 1 for the 64-bit words of SHA-512 and 0 for SHA-256.
#define BY_WIDTH(intrinsic, ...) (wide ? intrinsic##_epi64(__VA_ARGS__) : intrinsic##_epi32(__VA_ARGS__))
#define WORD_BYTES (wide ? 8 : 4)
#define BLOCK_BYTES (16 * WORD_BYTES)
#define ROUNDS (wide ? 80 : 64)
#define ROW_WORDS (16 / WORD_BYTES)

typedef __m128i pair; // word 0 is an e, and word 1 an a
typedef __m256i row;  // 128 bits of the message schedule, for each of two blocks

// The masks of the two lanes.
enum { E = 1, A = 2 };

// The truth tables for ternary logic. CHOOSE selects by its second operand.
enum { XOR = 0x96, CHOOSE = 0xb8, MAJORITY = 0xe8 };

// The words of the hash value in x[0] to x[3]: (e, c), (h, b), (g, a) and (f, d). The a and b wait where steps 0 and 1 would have
// put them.
static const int words[4][2] = {{4, 2}, {7, 1}, {6, 0}, {5, 3}};

// The initial hash value of SHA-512. That of SHA-256 is the upper half of each word (FIPS 180-4, section 5.3).
static const uint64_t initial[8] = {
    0x6a09e667f3bcc908, 0xbb67ae8584caa73b, 0x3c6ef372fe94f82b, 0xa54ff53a5f1d36f1,
    0x510e527fade682d1, 0x9b05688c2b3e6c1f, 0x1f83d9abfb41bd6b, 0x5be0cd19137e2179,
};

// Hides a mask's value. Knowing it, clang would replace each masked instruction with two, and lose a fifth of the speed.
INLINE __mmask8 opaque(__mmask8 mask)
{
    __asm__("" : "+k"(mask));
    return mask;
}

// Returns x[t + 1], given the address of W[t] + K[t]. x[t] is stored at index t % 4.
INLINE pair step(const pair *x, int t, const void *sum, int wide)
{
    __mmask8 e = opaque(E), a = opaque(A);
    pair x0 = x[t & 3], x1 = x[(t - 1) & 3], x2 = x[(t - 2) & 3], x3 = x[(t - 3) & 3];
    pair word = wide ? _mm_set1_epi64x(*(const int64_t *)sum) : _mm_set1_epi32(*(const int32_t *)sum);
    pair own = BY_WIDTH(_mm_mask_sub, x3, a, _mm_setzero_si128(), x3);
    own = BY_WIDTH(_mm_mask_add, own, e, own, word);
    pair next = BY_WIDTH(_mm_add, own, wide ? _mm_shuffle_epi32(x1, 0x4e) : _mm_shuffle_epi32(x1, 0xe1));
    PIN(next);

    pair first = BY_WIDTH(_mm_rorv, x0, wide ? _mm_set_epi64x(28, 14) : _mm_set_epi32(0, 0, 2, 6));
    pair second = BY_WIDTH(_mm_rorv, x0, wide ? _mm_set_epi64x(34, 18) : _mm_set_epi32(0, 0, 13, 11));
    pair third = BY_WIDTH(_mm_rorv, x0, wide ? _mm_set_epi64x(39, 41) : _mm_set_epi32(0, 0, 22, 25));
    pair logic = BY_WIDTH(_mm_mask_ternarylogic, x2, e, x0, x1, CHOOSE);
    next = BY_WIDTH(_mm_add, next, BY_WIDTH(_mm_mask_ternarylogic, logic, a, x0, x1, MAJORITY));
    PIN(next);
    return BY_WIDTH(_mm_add, next, _mm_ternarylogic_epi32(first, second, third, XOR));
}

#define SIGMA(bits, x, first, second, shift) _mm256_ternarylogic_epi32( \
    _mm256_ror_epi##bits(x, first), _mm256_ror_epi##bits(x, second), _mm256_srli_epi##bits(x, shift), XOR)

// Replaces row i of the last sixteen words with the next row: W[t] = W[t - 16] + sigma0(W[t - 15]) + W[t - 7] + sigma1(W[t - 2]).
INLINE void extend(row *w, int i, int wide)
{
    if (wide) {
        row w15 = _mm256_alignr_epi8(w[(i + 1) & 7], w[i], 8), w7 = _mm256_alignr_epi8(w[(i + 5) & 7], w[(i + 4) & 7], 8);
        row sum = _mm256_add_epi64(_mm256_add_epi64(w[i], w7), SIGMA(64, w15, 1, 8, 7));
        w[i] = _mm256_add_epi64(sum, SIGMA(64, w[(i + 7) & 7], 19, 61, 6));
        return;
    }

    row w15 = _mm256_alignr_epi8(w[(i + 1) & 3], w[i], 4), w7 = _mm256_alignr_epi8(w[(i + 3) & 3], w[(i + 2) & 3], 4);
    row sum = _mm256_add_epi32(_mm256_add_epi32(w[i], w7), SIGMA(32, w15, 7, 18, 3));

    // The last two of the four words depend on the first two.
    sum = _mm256_add_epi32(sum, _mm256_bsrli_epi128(SIGMA(32, w[(i + 3) & 3], 17, 19, 10), 8));
    w[i] = _mm256_add_epi32(sum, _mm256_bslli_epi128(SIGMA(32, sum, 17, 19, 10), 8));
}

// Stores W + K for row i.
INLINE void store_sums(char *sums, const char *constants, const row *w, int i, int wide)
{
    row k = _mm256_broadcastsi128_si256(_mm_loadu_si128((const __m128i *)constants + i));
    _mm256_store_si256((row *)sums + i, BY_WIDTH(_mm256_add, w[i], k));
}

// Performs sixteen steps, the first two only in the given lanes. If w is not null, it also computes the next sixteen sums.
INLINE void sixteen_steps(pair *x, char *sums, __mmask8 first_lanes, row *w, const char *constants, int wide)
{
    UNROLLED
    for (int t = 0; t < 16; t++) {
        int i = t / ROW_WORDS;
        pair next = step(x, t, sums + i * sizeof(row) + t % ROW_WORDS * WORD_BYTES, wide);
        x[(t + 1) & 3] = t < 2 ? BY_WIDTH(_mm_mask_mov, x[t + 1], first_lanes, next) : next;
        if (w && t % ROW_WORDS == 0) {
            extend(w, i, wide);
            store_sums(sums + 2 * BLOCK_BYTES, constants, w, i, wide);
        }
    }
}

// Compresses a block. Because of the lag, the first two steps compute only e, and two extra steps compute only a.
INLINE void compress(pair *hash, char *sums, row *w, const char *constants, int wide)
{
    pair x[4] = {hash[0], hash[1], hash[2], hash[3]};
    __mmask8 first_lanes = E;
    int t = 0, rounds = ROUNDS, rounds_with_schedule = w ? rounds - 16 : 0;
    ROLLED
    for (; t < rounds_with_schedule; t += 16, first_lanes = E | A)
        sixteen_steps(x, sums + 2 * t * WORD_BYTES, first_lanes, w, constants + (t + 16) * WORD_BYTES, wide);
    ROLLED
    for (; t < rounds; t += 16, first_lanes = E | A)
        sixteen_steps(x, sums + 2 * t * WORD_BYTES, first_lanes, 0, 0, wide);

    // Only e depends on the sum, so any will do.
    x[1] = BY_WIDTH(_mm_mask_mov, x[1], A, step(x, 0, sums, wide));
    x[2] = BY_WIDTH(_mm_mask_mov, x[2], A, step(x, 1, sums, wide));
    UNROLLED
    for (int i = 0; i < 4; i++)
        hash[i] = BY_WIDTH(_mm_add, hash[i], x[i]);
}

// Absorbs two blocks at a time. The schedules of both are computed during the rounds of the first.
INLINE void absorb(char *state, char *sums, const char *constants, const char *message, uint64_t blocks, int wide)
{
    pair hash[4] = {0};
    UNROLLED
    for (int i = 0; i < 4; i++)
        for (int lane = 0; lane < 2; lane++)
            __builtin_memcpy((char *)&hash[i] + lane * WORD_BYTES, state + words[i][lane] * WORD_BYTES, WORD_BYTES);

    row swap = _mm256_broadcastsi128_si256(
        wide ? _mm_set_epi64x(0x08090a0b0c0d0e0f, 0x0001020304050607) : _mm_set_epi64x(0x0c0d0e0f08090a0b, 0x0405060700010203));
    for (; blocks > 0; blocks -= 2, message += 2 * BLOCK_BYTES) {
        const char *second = blocks > 1 ? message + BLOCK_BYTES : message;
        row w[8];
        int rows = 16 / ROW_WORDS;
        UNROLLED
        for (int i = 0; i < rows; i++) {
            w[i] = _mm256_shuffle_epi8(_mm256_loadu2_m128i((const __m128i *)second + i, (const __m128i *)message + i), swap);
            store_sums(sums, constants, w, i, wide);
        }

        compress(hash, sums, w, constants, wide);
        if (blocks == 1)
            break;
        compress(hash, sums + sizeof(row) / 2, 0, 0, wide);
    }

    UNROLLED
    for (int i = 0; i < 4; i++)
        for (int lane = 0; lane < 2; lane++)
            __builtin_memcpy(state + words[i][lane] * WORD_BYTES, (char *)&hash[i] + lane * WORD_BYTES, WORD_BYTES);
}

// Replaces a digest with its hash. The digest is the first half of the only block, and the padding is the second.
INLINE void iterate(__m128i *digest, char *sums, const char *constants, int wide)
{
    row w[8];
    int rows = 16 / ROW_WORDS;
    UNROLLED
    for (int i = 0; i < rows; i++)
        w[i] = i < rows / 2 ? _mm256_zextsi128_si256(digest[i]) : _mm256_setzero_si256();
    w[rows / 2] = _mm256_set_epi64x(0, 0, 0, 1ull << (8 * WORD_BYTES - 1));
    w[rows - 1] = wide ? _mm256_set_epi64x(0, 0, 512, 0) : _mm256_set_epi32(0, 0, 0, 0, 256, 0, 0, 0);
    UNROLLED
    for (int i = 0; i < rows; i++)
        store_sums(sums, constants, w, i, wide);

    // Makes the rounds load the sums. Extracting them from registers would occupy the vector units.
    __asm__("" : "+r"(sums), "+r"(constants) : : "memory");

    pair hash[4];
    UNROLLED
    for (int i = 0; i < 4; i++) {
        uint64_t e = initial[words[i][0]], a = initial[words[i][1]];
        hash[i] = wide ? _mm_set_epi64x(a, e) : _mm_set_epi32(0, 0, a >> 32, e >> 32);
    }

    compress(hash, sums, w, constants, wide);
    if (wide) {
        digest[0] = _mm_unpackhi_epi64(hash[2], hash[1]);
        digest[1] = _mm_unpackhi_epi64(hash[0], hash[3]);
        digest[2] = _mm_unpacklo_epi64(hash[0], hash[3]);
        digest[3] = _mm_unpacklo_epi64(hash[2], hash[1]);
        return;
    }

    __m128i ghab = _mm_unpacklo_epi32(hash[2], hash[1]), efcd = _mm_unpacklo_epi32(hash[0], hash[3]);
    digest[0] = _mm_unpackhi_epi64(ghab, efcd);
    digest[1] = _mm_unpacklo_epi64(efcd, ghab);
}

// Advances a chain, whose digest stays in registers.
INLINE void advance(__m128i *state, char *sums, const char *constants, uint64_t steps, int wide)
{
    // Skylake loses a quarter of the speed while a 512-bit register is in use, even one that the caller has left behind.
    _mm256_zeroupper();

    __m128i digest[4];
    int parts = 8 / ROW_WORDS;
    UNROLLED
    for (int i = 0; i < parts; i++)
        digest[i] = _mm_loadu_si128(state + i);

    for (; steps > 0; steps--)
        iterate(digest, sums, constants, wide);

    UNROLLED
    for (int i = 0; i < parts; i++)
        _mm_storeu_si128(state + i, digest[i]);
}

static void advance256(__m128i *state, char *scratch, const char *constants, uint64_t steps)
{
    advance(state, scratch, constants, steps, 0);
}

static void advance512(__m128i *state, char *scratch, const char *constants, uint64_t steps)
{
    advance(state, scratch, constants, steps, 1);
}

static void absorb256(char *state, char *scratch, const char *constants, const char *const *messages, uint64_t blocks)
{
    absorb(state, scratch, constants, messages[0], blocks, 0);
}

static void absorb512(char *state, char *scratch, const char *constants, const char *const *messages, uint64_t blocks)
{
    absorb(state, scratch, constants, messages[0], blocks, 1);
}

// Returns the kernel for a word size. flat.ld puts this section first.
__attribute__((section(".text.entry"))) void *jobnode_avx512_kernel(int is_for_messages, int word_bytes)
{
    if (is_for_messages)
        return word_bytes == 8 ? absorb512 : absorb256;
    return word_bytes == 8 ? advance512 : advance256;
}
