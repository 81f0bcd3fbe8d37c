// The mailer finds its outbox empty and then parks, in two critical sections. A message that
// arrives in between wakes nobody, and stays in the outbox.
#define _DEFAULT_SOURCE
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_cond_t wake = PTHREAD_COND_INITIALIZER, idle = PTHREAD_COND_INITIALIZER;
static int queued;
static bool parked, fixed;

static bool take(void) {
    pthread_mutex_lock(&mutex);
    bool found = queued > 0;
    if (found) queued--;
    pthread_mutex_unlock(&mutex);
    return found;
}

static void park(void) {
    pthread_mutex_lock(&mutex);
    if (!fixed || queued == 0) {
        parked = true;
        pthread_cond_broadcast(&idle);
        while (parked) pthread_cond_wait(&wake, &mutex);
    }
    pthread_mutex_unlock(&mutex);
}

static void *mailer(void *) {
    for (;;) {
        while (take()) usleep(3000); // Talk to the mail server.
        park();
    }
    return nullptr;
}

static void *handler(void *pause) {
    for (int request = 0; request < 6; request++) {
        usleep(*(int *)pause);
        pthread_mutex_lock(&mutex);
        queued++;
        parked = false;
        pthread_cond_signal(&wake);
        pthread_mutex_unlock(&mutex);
    }
    return nullptr;
}

int main(void) {
    fixed = getenv("FIXED") != nullptr;
    int pauses[] = {23000, 37000};
    pthread_t sender, handlers[2];
    pthread_create(&sender, nullptr, mailer, nullptr);
    for (int i = 0; i < 2; i++) pthread_create(&handlers[i], nullptr, handler, &pauses[i]);
    for (int i = 0; i < 2; i++) pthread_join(handlers[i], nullptr);
    pthread_mutex_lock(&mutex);
    while (!parked) pthread_cond_wait(&idle, &mutex);
    int left = queued;
    pthread_mutex_unlock(&mutex);
    if (left > 0) printf("violation: the mailer sleeps with %d messages in its outbox\n", left);
    return left > 0;
}
