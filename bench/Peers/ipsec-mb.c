// Measures the throughput of Intel's ipsec-mb on one core and prints a line of JSON.
// Usage: ipsec-mb sha512|sha256 SECONDS-PER-FIGURE
// Multi-buffer digests are checked against the single-buffer function, which is checked against a FIPS 180-4 test vector.
#define _POSIX_C_SOURCE 200809L
#include <intel-ipsec-mb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

// MESSAGES is a multiple of the lane count on every architecture, so no lane is ever idle.
// The job API of version 1.3 returns wrong digests at 100 KB: it is designed for packets under 64 KiB.
enum { MESSAGES = 32, DIGEST_BYTES = 64, UPLOAD_BYTES = 64000, STEPS = 1000 };

static IMB_MGR *manager;
static IMB_HASH_ALG algorithm;
static size_t digest_bytes;
static uint8_t uploads[MESSAGES][UPLOAD_BYTES];
static uint8_t digests[MESSAGES][DIGEST_BYTES], upload_digests[MESSAGES][DIGEST_BYTES], chain_ends[MESSAGES][DIGEST_BYTES];

static void require(int condition, const char *failure)
{
    if (!condition) {
        fprintf(stderr, "ipsec-mb: %s\n", failure);
        exit(1);
    }
}

static void hash_alone(const void *message, size_t length, void *digest)
{
    (algorithm == IMB_AUTH_SHA_512 ? manager->sha512 : manager->sha256)(message, length, digest);
}

// Hashes MESSAGES messages, which begin stride bytes apart, into digests.
static void hash_in_lanes(const uint8_t *messages, size_t stride, size_t length)
{
    for (size_t i = 0; i < MESSAGES; i++) {
        IMB_JOB *job = IMB_GET_NEXT_JOB(manager);
        job->cipher_mode = IMB_CIPHER_NULL;
        job->cipher_direction = IMB_DIR_ENCRYPT;
        job->chain_order = IMB_ORDER_HASH_CIPHER;
        job->hash_alg = algorithm;
        job->src = messages + i * stride;
        job->hash_start_src_offset_in_bytes = 0;
        job->msg_len_to_hash_in_bytes = length;
        job->auth_tag_output = digests[i];
        job->auth_tag_output_len_in_bytes = digest_bytes;
        IMB_SUBMIT_JOB_NOCHECK(manager);
    }
    while (IMB_FLUSH_JOB(manager)) {
    }
}

static void hash_chains(void)
{
    memcpy(digests, upload_digests, sizeof digests);
    for (int step = 0; step < STEPS; step++) {
        hash_in_lanes(digests[0], DIGEST_BYTES, digest_bytes);
    }
    require(!memcmp(digests, chain_ends, sizeof digests), "wrong digest for a chain");
}

static void hash_uploads(void)
{
    memset(digests, 0, sizeof digests);
    hash_in_lanes(uploads[0], UPLOAD_BYTES, UPLOAD_BYTES);
    require(!memcmp(digests, upload_digests, sizeof digests), "wrong digest for an upload");
}

// Flushing after each job keeps only one lane busy.
static void hash_one_upload(void)
{
    IMB_JOB *job = IMB_GET_NEXT_JOB(manager);
    *job = (IMB_JOB){
        .cipher_mode = IMB_CIPHER_NULL, .cipher_direction = IMB_DIR_ENCRYPT, .chain_order = IMB_ORDER_HASH_CIPHER,
        .hash_alg = algorithm, .src = uploads[0], .msg_len_to_hash_in_bytes = UPLOAD_BYTES,
        .auth_tag_output = digests[0], .auth_tag_output_len_in_bytes = digest_bytes,
    };
    memset(digests[0], 0, DIGEST_BYTES);
    IMB_SUBMIT_JOB_NOCHECK(manager);
    IMB_FLUSH_JOB(manager);
    require(!memcmp(digests[0], upload_digests[0], DIGEST_BYTES), "wrong digest for a single upload");
}

static double now(void)
{
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec + time.tv_nsec / 1e9;
}

static double calls_per_second(void (*call)(void), double seconds)
{
    call();
    double begin = now(), elapsed;
    long calls = 0;
    do {
        call();
        calls++;
    } while ((elapsed = now() - begin) < seconds);
    return calls / elapsed;
}

int main(int count, char **arguments)
{
    require(count == 3 && (!strcmp(arguments[1], "sha512") || !strcmp(arguments[1], "sha256")),
            "usage: ipsec-mb sha512|sha256 SECONDS-PER-FIGURE");
    int is_sha512 = !strcmp(arguments[1], "sha512");
    algorithm = is_sha512 ? IMB_AUTH_SHA_512 : IMB_AUTH_SHA_256;
    digest_bytes = is_sha512 ? 64 : 32;
    double seconds = atof(arguments[2]);
    IMB_ARCH arch = IMB_ARCH_NONE;
    require((manager = alloc_mb_mgr(0)) != NULL, "cannot allocate a manager");
    init_mb_mgr_auto(manager, &arch);
    require(arch != IMB_ARCH_NONE, "the library does not support this CPU");

    hash_alone("abc", 3, digests[0]);
    require(!memcmp(digests[0], is_sha512 ? "\xdd\xaf\x35\xa1\x93\x61\x7a\xba" : "\xba\x78\x16\xbf\x8f\x01\xcf\xea", 8),
            "wrong digest for the test vector");
    for (int i = 0; i < MESSAGES; i++) {
        for (int byte = 0; byte < UPLOAD_BYTES; byte++) {
            uploads[i][byte] = (uint8_t)rand();
        }
        hash_alone(uploads[i], UPLOAD_BYTES, upload_digests[i]);
        memcpy(chain_ends[i], upload_digests[i], DIGEST_BYTES);
        for (int step = 0; step < STEPS; step++) {
            hash_alone(chain_ends[i], digest_bytes, chain_ends[i]);
        }
    }

    printf("{\"version\":\"%s\",\"architecture\":\"%s\",", imb_get_version_str(),
           arch >= IMB_ARCH_AVX512 ? "AVX-512" : arch == IMB_ARCH_AVX2 ? "AVX2" : "SSE or AVX");
    printf("\"iterationsPerSecond\":%.0f,", calls_per_second(hash_chains, seconds) * MESSAGES * STEPS);
    printf("\"bytesPerSecond\":%.0f,", calls_per_second(hash_uploads, seconds) * MESSAGES * UPLOAD_BYTES);
    printf("\"oneLaneBytesPerSecond\":%.0f}\n", calls_per_second(hash_one_upload, seconds) * UPLOAD_BYTES);
    free_mb_mgr(manager);
}
