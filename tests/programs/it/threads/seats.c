// Three threads sell 20 seats. Without FIXED, the mutex is released between the check and the sale.
#define _GNU_SOURCE
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static int seats = 20;

static bool sell() {
    pthread_mutex_lock(&lock);
    bool is_free = seats > 0;
    if (!getenv("FIXED")) {
        pthread_mutex_unlock(&lock);
        pthread_mutex_lock(&lock);
    }
    seats -= is_free;
    pthread_mutex_unlock(&lock);
    return is_free;
}

static void *clerk(void *) {
    while (sell()) usleep(1000);
    return nullptr;
}

int main() {
    pthread_t clerks[3];
    for (int i = 0; i < 3; i++) pthread_create(&clerks[i], nullptr, clerk, nullptr);
    for (int i = 0; i < 3; i++) pthread_join(clerks[i], nullptr);
    if (seats != 0) printf("violation: %d seats are left\n", seats);
    return seats != 0;
}
