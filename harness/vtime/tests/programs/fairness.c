// Usage: fairness LOOP WAIT PASSES
// The main thread repeats LOOP until a second thread gets past WAIT. Fails if that takes more than PASSES passes.
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/futex.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#define IS(name, text) (!strcmp(name, text))

static _Atomic int is_done;
static sem_t start, ping, pong;
static int own[2], shared[2], word;

static void *waiter(void *wait) {
    static char bytes[1 << 16];
    struct timespec time = {0, 0};
    if (IS(wait, "pipe")) read(shared[0], bytes, 1);
    else sem_wait(&start);
    if (IS(wait, "yield")) sched_yield();
    if (IS(wait, "timeout")) nanosleep(&time, NULL);
    if (IS(wait, "clock"))
        for (int n = 0; n < 15000; n++) clock_gettime(CLOCK_MONOTONIC, &time);
    if (IS(wait, "random"))
        for (int fd = open("/dev/urandom", O_RDONLY), left = 1 << 18; left > 0;) left -= read(fd, bytes, sizeof bytes);
    // These two spin for long enough to be put to sleep.
    if (IS(wait, "yields"))
        for (int n = 0; n < 21; n++) sched_yield();
    if (IS(wait, "timeouts"))
        for (int n = 0; n < 501; n++) nanosleep(&time, NULL);
    is_done = 1;
    return NULL;
}

static void *partner(void *unused) {
    for (;;) sem_wait(&ping), sem_post(&pong);
    return unused;
}

static void pass(char *loop) {
    char byte = 0;
    if (IS(loop, "self-pipe"))
        write(own[1], &byte, 1), poll(&(struct pollfd){own[0], POLLIN, 0}, 1, -1), read(own[0], &byte, 1);
    if (IS(loop, "ping-pong")) sem_post(&ping), sem_wait(&pong);
    if (IS(loop, "signal")) raise(SIGURG);
    // These two never wait. The first is a seccomp notification, and the second a ptrace stop.
    if (IS(loop, "wake")) syscall(SYS_futex, &word, FUTEX_WAKE_PRIVATE, 1);
    if (IS(loop, "reap")) waitpid(-1, NULL, WNOHANG);
}

int main(int argc, char **argv) {
    if (argc != 4) return 2;
    pthread_t thread;
    pipe(own), pipe(shared);
    sem_init(&start, 0, 0), sem_init(&ping, 0, 0), sem_init(&pong, 0, 0);
    pthread_create(&thread, NULL, partner, NULL);
    pthread_create(&thread, NULL, waiter, argv[2]);
    usleep(1000);
    sem_post(&start), write(shared[1], "x", 1);
    long passes = 0;
    for (; !is_done && passes < atol(argv[3]); passes++) pass(argv[1]);
    printf("%s against %s: %ld passes\n", argv[1], argv[2], passes);
    return !is_done;
}
