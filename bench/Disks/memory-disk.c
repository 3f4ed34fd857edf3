/*
 * Preloaded into a server whose files are in memory, this makes each sync last RAFTKV_SYNC_MICROSECONDS.
 *
 * A blocking sync sleeps. RaftKv's log does not block: it submits durable writes, and waits for a descriptor. It is refused io_uring
 * for that, and gets an imitation of Linux AIO, whose descriptor is a timer. Sockets keep their io_uring.
 */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <linux/aio_abi.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/timerfd.h>
#include <time.h>
#include <unistd.h>

/* One write at a time, as the log has it. */
struct queue
{
    int timer;
    int is_busy;
    long result;
    struct timespec due;
};

static long sync_nanoseconds;
static __thread struct queue *new_queue;

static void *next_dlsym(void *handle, const char *name)
{
    static void *(*next)(void *, const char *);
    const char *versions[] = { "GLIBC_2.34", "GLIBC_2.17", "GLIBC_2.2.5" };
    for (int i = 0; !next && i < 3; i++)
        next = dlvsym(RTLD_NEXT, "dlsym", versions[i]);
    return next(handle, name);
}

__attribute__((constructor)) static void start(void)
{
    const char *microseconds = getenv("RAFTKV_SYNC_MICROSECONDS");
    sync_nanoseconds = microseconds ? atol(microseconds) * 1000 : 0;
    /* Otherwise a sleep may end 50 us late. */
    prctl(PR_SET_TIMERSLACK, 1);
}

static struct timespec end_of_sync(void)
{
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    long nanoseconds = time.tv_nsec + sync_nanoseconds;
    return (struct timespec){ time.tv_sec + nanoseconds / 1000000000, nanoseconds % 1000000000 };
}

static int has_passed(struct timespec due)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec != due.tv_sec ? now.tv_sec > due.tv_sec : now.tv_nsec >= due.tv_nsec;
}

static void sleep_until(struct timespec due)
{
    while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &due, 0) == EINTR)
        continue;
}

int fdatasync(int file)
{
    (void)file;
    sleep_until(end_of_sync());
    return 0;
}

int fsync(int file)
{
    return fdatasync(file);
}

static long submit(struct queue *queue, const struct iocb *write)
{
    long written = pwrite(write->aio_fildes, (void *)write->aio_buf, write->aio_nbytes, write->aio_offset);
    queue->result = written < 0 ? -errno : written;
    queue->due = end_of_sync();
    queue->is_busy = 1;
    timerfd_settime(queue->timer, TFD_TIMER_ABSTIME, &(struct itimerspec){ .it_value = queue->due }, 0);
    return 1;
}

static long get_event(struct queue *queue, struct io_event *event, int waits)
{
    if (!queue->is_busy || (!waits && !has_passed(queue->due)))
        return 0;
    if (waits)
        sleep_until(queue->due);
    queue->is_busy = 0;
    *event = (struct io_event){ .res = queue->result };
    return 1;
}

static long disk_syscall(long number, ...)
{
    long arguments[6];
    va_list list;
    va_start(list, number);
    for (int i = 0; i < 6; i++)
        arguments[i] = va_arg(list, long);
    va_end(list);

    struct queue *queue = (struct queue *)arguments[0];
    if (number == SYS_io_uring_setup && arguments[0] == 1)
    {
        errno = ENOSYS;
        return -1;
    }

    switch (number)
    {
    case SYS_io_setup:
        *(struct queue **)arguments[1] = new_queue = calloc(1, sizeof(struct queue));
        return 0;
    case SYS_io_submit:
        return submit(queue, *(struct iocb **)arguments[2]);
    case SYS_io_getevents:
        return get_event(queue, (struct io_event *)arguments[3], arguments[4] == 0);
    case SYS_io_destroy:
        free(queue);
        return 0;
    default:
        return syscall(number, arguments[0], arguments[1], arguments[2], arguments[3], arguments[4], arguments[5]);
    }
}

/* The log creates its descriptor right after its queue. */
static int disk_eventfd(unsigned initial, int flags)
{
    struct queue *queue = new_queue;
    new_queue = 0;
    return queue ? (queue->timer = timerfd_create(CLOCK_MONOTONIC, TFD_NONBLOCK | TFD_CLOEXEC)) : eventfd(initial, flags);
}

/* .NET finds functions by their names in the C library itself, past any preloaded one. */
void *dlsym(void *handle, const char *name)
{
    if (strcmp(name, "fdatasync") == 0 || strcmp(name, "fsync") == 0)
        return fdatasync;
    if (strcmp(name, "syscall") == 0)
        return disk_syscall;
    return strcmp(name, "eventfd") == 0 ? disk_eventfd : next_dlsym(handle, name);
}
