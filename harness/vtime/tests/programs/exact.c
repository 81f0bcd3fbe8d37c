// Programs whose output would depend on real time or on the machine. The argument is the name of a function.
#define _GNU_SOURCE
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/sysinfo.h>
#include <sys/time.h>
#include <sys/times.h>
#include <sys/timex.h>
#include <sys/un.h>
#include <sys/vfs.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>
#include <x86intrin.h>

#define THREADS 6
#define ROUNDS 20

static int fds[THREADS][2], order[THREADS * ROUNDS], count;
static pthread_t threads[THREADS];
static volatile int is_done;
static char block[1 << 20];

static long milliseconds(void) {
    struct timespec now;
    clock_gettime(CLOCK_REALTIME, &now);
    return now.tv_sec * 1000 + now.tv_nsec / 1000000;
}

static void note(void *thread) {
    order[__atomic_fetch_add(&count, 1, __ATOMIC_SEQ_CST)] = (long)thread;
}

static void start(void *(*work)(void *)) {
    for (long n = 0; n < THREADS; n++) pthread_create(&threads[n], NULL, work, (void *)n);
}

static void print_order(void) {
    for (int n = 0; n < THREADS; n++) pthread_join(threads[n], NULL);
    for (int n = 0; n < count; n++) printf("%d", order[n]);
    printf("\n%d\n", count);
}

static void *reader(void *n) {
    for (char byte; read(fds[(long)n][0], &byte, 1) == 1;) note(n);
    return NULL;
}

static void reads(void) {
    for (int n = 0; n < THREADS; n++) n % 2 ? pipe(fds[n]) : socketpair(AF_UNIX, SOCK_STREAM, 0, fds[n]);
    start(reader);
    for (int round = 0; round < ROUNDS; round++, sleep(1))
        for (int n = 0; n < THREADS; n++) write(fds[n][1], "x", 1);
    for (int n = 0; n < THREADS; n++) close(fds[n][1]);
    print_order();
}

static void *writer(void *n) {
    for (int round = 0; round < ROUNDS; round++)
        if (write(fds[0][1], block, 100000) == 100000) note(n);
    return NULL;
}

static void writes(void) {
    pipe(fds[0]);
    start(writer);
    for (long left = THREADS * ROUNDS * 100000L; left > 0;) left -= read(fds[0][0], block, 30000);
    print_order();
}

static void *acceptor(void *n) {
    for (int round = 0; round < ROUNDS; round++) close(accept(fds[0][0], NULL, NULL)), note(n);
    return NULL;
}

static void accepts(void) {
    struct sockaddr_un address = {AF_UNIX, "socket"};
    bind(fds[0][0] = socket(AF_UNIX, SOCK_STREAM, 0), (void *)&address, sizeof address);
    listen(fds[0][0], 2);
    start(acceptor);
    for (int n = 0; n < THREADS * ROUNDS; n++)
        connect(socket(AF_UNIX, SOCK_STREAM, 0), (void *)&address, sizeof address);
    print_order();
}

static void *locker(void *n) {
    int file = open("lock", O_CREAT | O_RDWR, 0600);
    for (int round = 0; round < ROUNDS; round++) {
        flock(file, LOCK_EX), note(n), sched_yield();
        flock(file, LOCK_UN), usleep(1);
    }
    return NULL;
}

static void locks(void) {
    start(locker);
    print_order();
}

static void *parent(void *n) {
    for (int round = 0; round < ROUNDS; round++) {
        int child = round % 2 ? fork() : vfork();
        if (!child) execl("/bin/true", "true", NULL), _exit(1);
        if (waitpid(child, NULL, 0) == child) note(n);
    }
    return NULL;
}

static void children(void) {
    start(parent);
    print_order();
}

static void *finisher(void *unused) {
    usleep(50000);
    is_done = 1;
    return unused;
}

// Each of these loops ends only if time passes for it.
static void spins(void) {
    long end = milliseconds() + 50;
    while (milliseconds() < end) {}
    printf("clock %ld\n", milliseconds());

    pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    pthread_cond_t condition = PTHREAD_COND_INITIALIZER;
    end = milliseconds() + 1000;
    struct timespec until = {end / 1000, end % 1000 * 1000000};
    pthread_mutex_lock(&mutex);
    while (milliseconds() <= end) pthread_cond_timedwait(&condition, &mutex, &until);
    printf("expired %ld\n", milliseconds());

    pthread_create(threads, NULL, finisher, NULL);
    while (!is_done) {}
    printf("flag %ld\n", milliseconds());

    pthread_rwlock_t shared = PTHREAD_RWLOCK_INITIALIZER;
    pthread_mutex_unlock(&mutex);
    for (int kind = 0; kind < 3; kind++) {
        long passes = 0;
        is_done = 0;
        pthread_create(threads, NULL, finisher, NULL);
        for (; !is_done; passes++) {
            if (kind == 0) pthread_mutex_lock(&mutex), pthread_mutex_unlock(&mutex);
            if (kind == 1) pthread_mutex_trylock(&mutex);
            if (kind == 2) pthread_rwlock_rdlock(&shared), pthread_rwlock_unlock(&shared);
        }
        printf("locks %ld %ld\n", milliseconds(), passes);
    }

    is_done = 0;
    pthread_create(threads, NULL, finisher, NULL);
    while (!is_done) poll(NULL, 0, 0);
    printf("poll %ld\n", milliseconds());

    is_done = 0;
    pipe(fds[0]);
    pthread_create(threads, NULL, finisher, NULL);
    while (!is_done) write(fds[0][1], "x", 1), read(fds[0][0], block, 1);
    printf("exchange %ld\n", milliseconds());

    if (!fork()) usleep(2000), _exit(0);
    while (!waitpid(-1, NULL, WNOHANG)) {}
    printf("child %ld\n", milliseconds());

    for (unsigned long long last = __rdtsc() + 4000000; __rdtsc() < last;) {}
    printf("counter %ld\n", milliseconds());
}

static void counts(void) {
    pthread_create(threads, NULL, finisher, NULL);
    for ([[maybe_unused]] volatile long passes = 0; !is_done;) passes++;
}

// It reads the clock often, takes many locks and computes for long, and no time passes.
static void works(void) {
    long began = milliseconds();
    pthread_create(threads, NULL, finisher, NULL);
    for (int n = 0; n < 50000; n++) milliseconds();
    pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
    for (int n = 0; n < 1000000; n++) pthread_mutex_lock(&mutex), pthread_mutex_unlock(&mutex);
    for (volatile long n = 0; n < 200000000; n++) {}
    printf("%ld\n", milliseconds() - began);
}

static void inputs(void) {
    char *paths[] = {"/proc/self/stat", "/proc/self/statm", "/proc/thread-self/status", "/proc/stat", "/proc/meminfo",
                     "/proc/uptime", "/proc/loadavg", "/proc/self/io", "/proc/sys/kernel/random/uuid",
                     "/proc/sys/kernel/random/boot_id"};
    sleep(100);
    for (unsigned n = 0; n < sizeof paths / sizeof *paths; n++)
        write(1, block, read(open(paths[n], O_RDONLY), block, sizeof block));
    struct stat link;
    lstat("/proc/self/exe", &link), printf("%ld.%ld\n", link.st_mtime, link.st_mtim.tv_nsec);
    stat("/proc/thread-self/fd/1", &link), printf("%ld.%ld\n", link.st_mtime, link.st_mtim.tv_nsec);
    struct rusage usage;
    struct tms used;
    struct sysinfo machine;
    struct timex kernel = {0};
    struct statfs disk;
    getrusage(RUSAGE_SELF, &usage), sysinfo(&machine), adjtimex(&kernel), statfs(".", &disk);
    printf("%ld %ld %ld %ld\n", usage.ru_maxrss, usage.ru_minflt, times(&used), machine.freeram);
    printf("%ld %ld %x %llu\n", kernel.time.tv_sec, disk.f_bavail, disk.f_fsid.__val[0], __rdtsc());
    printf("CPU %ld ms, up %ld s, ", clock() / 1000, machine.uptime);
    printf("core %d of %ld\n", sched_getcpu(), sysconf(_SC_NPROCESSORS_ONLN));
}

static void print_age(char *path) {
    struct stat file;
    struct statx same;
    stat(path, &file), statx(AT_FDCWD, path, 0, STATX_ALL, &same);
    printf("%s %ld %ld %lld\n", path, time(NULL) - file.st_mtime, time(NULL) - file.st_ctime,
           time(NULL) - same.stx_mtime.tv_sec);
}

static void dates(void) {
    mkdir("folder", 0700), sleep(1);
    int file = creat("folder/written", 0600);
    close(creat("folder/empty", 0600)), close(creat("touched", 0600)), close(creat("old", 0600)), sleep(10);
    write(file, "x", 1), sleep(10);
    struct timespec old[] = {{1400000000, 0}, {1400000000, 0}};
    utimensat(AT_FDCWD, "touched", NULL, 0), utimensat(AT_FDCWD, "old", old, 0), sleep(100);
    print_age("folder"), print_age("folder/empty"), print_age("folder/written"), print_age("touched"), print_age("old");
}

static void *survivor(void *unused) {
    char byte;
    sleep(1), pipe(fds[0]), write(fds[0][1], "x", 1);
    printf("%d", poll(&(struct pollfd){fds[0][0], POLLIN, 0}, 1, 1000));
    printf(" %ld\n", read(fds[0][0], &byte, 1));
    return unused;
}

static void outlives(void) {
    pthread_create(threads, NULL, survivor, NULL);
    pthread_exit(NULL);
}

static void *replacer(void *unused) {
    execl("/bin/sh", "sh", "-c", "sleep 2; echo replaced", NULL);
    return unused;
}

static void replaces(void) {
    pthread_create(threads, NULL, replacer, NULL);
    sleep(100);
}

static void crashes(void) {
    *(volatile int *)8 = 0;
}

static void traces(void) {
    if (!fork()) ptrace(PTRACE_TRACEME, 0, 0, 0), raise(SIGSTOP);
    wait(NULL);
}

static volatile sig_atomic_t expired;
static void expire(int signal) { expired = signal; }

static void watchdogs(void) {
    clockid_t clocks[] = {CLOCK_PROCESS_CPUTIME_ID, CLOCK_THREAD_CPUTIME_ID, 0};
    struct itimerspec left;
    timer_t timer;
    pthread_getcpuclockid(pthread_self(), &clocks[2]);
    signal(SIGALRM, expire);
    for (int n = 0; n < 3; n++) {
        timer_create(clocks[n], NULL, &timer);
        timer_settime(timer, n == 2 ? TIMER_ABSTIME : 0, &(struct itimerspec){.it_value = {n == 2 ? 5 : 1, 0}}, NULL);
        sleep(50), timer_gettime(timer, &left), pause();
        printf("%ld ms were left\n", left.it_value.tv_sec * 1000 + left.it_value.tv_nsec / 1000000), fflush(stdout);
    }
    expired = 0;
    timer_settime(timer, 0, &(struct itimerspec){.it_value = {0, 100000000}}, NULL);
    while (!expired) {}
    puts("interrupted");
}

static void profiles(void) {
    setitimer(ITIMER_PROF, &(struct itimerval){.it_value = {100, 0}}, NULL);
}

int main(int argc, char **argv) {
#define CASE(name) if (argc > 1 && !strcmp(argv[1], #name)) name();
    chdir(getenv("TMPDIR"));
    CASE(reads) CASE(writes) CASE(accepts) CASE(locks) CASE(children) CASE(spins) CASE(counts) CASE(works)
    CASE(inputs) CASE(dates) CASE(outlives) CASE(replaces) CASE(crashes) CASE(traces)
    CASE(watchdogs) CASE(profiles)
}
