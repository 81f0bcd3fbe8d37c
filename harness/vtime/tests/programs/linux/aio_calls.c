// Native AIO: results, errors, timeouts and notification.
#include "table.h"

#include <linux/aio_abi.h>
#include <sys/eventfd.h>
#include <sys/mman.h>

static aio_context_t context;
static struct io_event events[4];
static int file;

#define REQUEST(opcode, fd, buffer, size, ...) \
    &(struct iocb){.aio_lio_opcode = IOCB_CMD_##opcode, .aio_fildes = fd, .aio_buf = (uintptr_t)(buffer), .aio_nbytes = size, __VA_ARGS__}

static void setup(void) { file = memfd_create("aio", 0), SHOW(syscall(SYS_io_setup, 8, &context)); }
static long submit(struct iocb *request) { return syscall(SYS_io_submit, context, 1L, &request); }
static long reap(long min, struct timespec *limit) { return syscall(SYS_io_getevents, context, min, 4L, events, limit); }
static long result(struct iocb *request) { return submit(request) == 1 && reap(1, 0) == 1 ? events[0].res : -1; }

static void transfers(void) {
    static char text[16], large[3 << 20];
    struct iovec from[] = {{"de", 2}, {"f", 1}}, to[] = {{text, 2}, {text + 2, 9}};
    struct iocb *first = REQUEST(PWRITE, 0, "abc", 3, .aio_data = 7);
    setup(), first->aio_fildes = file;
    SHOW(result(first));
    SHOW(events[0].data == 7 && events[0].obj == (uintptr_t)first);
    SHOW(result(REQUEST(PWRITEV, file, from, 2, .aio_offset = 2)));
    SHOW(result(REQUEST(PWRITE, file, "g", 1, .aio_rw_flags = RWF_APPEND | RWF_DSYNC)));
    SHOW(result(REQUEST(FDSYNC, file, 0, 0)));
    SHOW(result(REQUEST(PREADV, file, to, 2))), puts(text);
    SHOW(result(REQUEST(PREAD, file, text, 4, .aio_offset = 99)));
    SHOW(result(REQUEST(PWRITE, file, large, sizeof large)));
    SHOW(lseek(file, 0, SEEK_CUR));
    // The ring wraps around.
    long total = 0;
    for (int n = 0; n < 600; n++) total += result(REQUEST(PREAD, file, text, n % 5));
    SHOW(total);
}

static void errors(void) {
    setup();
    int read_only = open("/proc/self/exe", O_RDONLY);
    SHOW(result(REQUEST(PWRITE, 999, "a", 1)));
    SHOW(result(REQUEST(PWRITE, read_only, "a", 1)));
    SHOW(result(REQUEST(PWRITE, file, BAD, 1)));
    SHOW(result(REQUEST(PWRITE, file, "a", 1, .aio_offset = -1)));
    SHOW(result(REQUEST(PWRITE, file, "a", 1, .aio_flags = IOCB_FLAG_RESFD, .aio_resfd = file)));
    SHOW(result(REQUEST(FSYNC, file, "a", 1)));
    SHOW(result(REQUEST(NOOP, file, 0, 0)));
    SHOW(submit(BAD));
    SHOW(syscall(SYS_io_submit, context, 2L, (struct iocb *[]){REQUEST(PWRITE, file, "a", 1), BAD}));
    SHOW(reap(5, 0));
    SHOW(syscall(SYS_io_destroy, context));
    SHOW(reap(1, 0));
}

static void *submit_then_destroy(void *unused) {
    rest(2), submit(REQUEST(PWRITE, file, "a", 1));
    while (!handled) rest(1);
    syscall(SYS_io_destroy, context);
    return unused;
}

static void waits(void) {
    int counter = eventfd(0, 0);
    eventfd_t value;
    pthread_t thread;
    setup();
    SHOW(reap(1, &SPEC(0)));
    TAKES(2, reap(1, &SPEC(2)));
    SHOW(submit(REQUEST(FSYNC, file, 0, 0, .aio_flags = IOCB_FLAG_RESFD, .aio_resfd = counter)));
    eventfd_read(counter, &value), SHOW(value);
    TAKES(2, reap(2, &SPEC(2)));
    pthread_create(&thread, 0, submit_then_destroy, 0);
    SHOW(reap(1, 0));
    handled = 1;
    SHOW(reap(1, 0));
}

static void signals(void) {
    setup(), handle(SIGUSR1, 0);
    pid_t child = pester(SIGUSR1);
    long reaped = reap(1, &SPEC(LONG)), error = errno;
    end(child);
    errno = error, SHOW(reaped);
}

int main(int count, char **arguments) {
    (void)count, begin(arguments);
    CASE(transfers), CASE(errors), CASE(waits), CASE(signals);
}
