// A native thread, unknown to the .NET runtime, that runs hash kernels. See IdleThread.cs for the rationale.

#define _GNU_SOURCE
#include <errno.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdint.h>
#include <stdlib.h>

// Must match KernelCall in IdleThread.cs.
struct call {
    void (*code)(uint64_t *state, uint64_t *scratch, uint64_t *constants, uint64_t steps);
    uint64_t *state, *scratch, *constants;
    uint64_t steps;
};

struct idle {
    pthread_t thread;
    sem_t begin, end;
    const struct call *call;  // NULL tells the thread to exit
};

static void wait_for(sem_t *event) {
    while (sem_wait(event) != 0) {
        // Interrupted by a signal; retry.
    }
}

static void *thread_main(void *arg) {
    struct idle *idle = arg;

    // Block all signals, so that process-directed ones go to a thread that is not starved.
    sigset_t all;
    sigfillset(&all);
    pthread_sigmask(SIG_BLOCK, &all, NULL);
    pthread_setname_np(pthread_self(), "kernel");
    for (;;) {
        sem_post(&idle->end);
        wait_for(&idle->begin);
        const struct call *call = idle->call;
        if (call == NULL) {
            return NULL;
        }

        call->code(call->state, call->scratch, call->constants, call->steps);
    }
}

// Returns NULL and sets *error if the thread cannot be created. Otherwise *error is the result of switching to SCHED_IDLE: if it
// is nonzero, the thread runs at normal priority.
struct idle *jobnode_idle_start(int *error) {
    struct idle *idle = malloc(sizeof *idle);
    if (idle == NULL) {
        *error = ENOMEM;
        return NULL;
    }

    sem_init(&idle->begin, 0, 0);
    sem_init(&idle->end, 0, 0);
    *error = pthread_create(&idle->thread, NULL, thread_main, idle);
    if (*error != 0) {
        free(idle);
        return NULL;
    }

    wait_for(&idle->end);
    *error = pthread_setschedparam(idle->thread, SCHED_IDLE, &(struct sched_param){0});
    return idle;
}

void jobnode_idle_run(struct idle *idle, const struct call *call) {
    idle->call = call;
    sem_post(&idle->begin);
    wait_for(&idle->end);
}

void jobnode_idle_stop(struct idle *idle) {
    idle->call = NULL;
    sem_post(&idle->begin);
    pthread_join(idle->thread, NULL);
    free(idle);
}
