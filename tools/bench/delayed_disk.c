/*
 * A disk in memory whose flush takes a known time, for kernels without dm-delay.
 *
 *     delayed_disk SOURCE FILE BYTES CONTROL
 *
 * It mounts a FUSE file system named SOURCE on FILE, returns, and continues in the background until
 * it is unmounted. It serves one request at a time, so a write waits for a flush that has begun.
 * The file CONTROL holds a struct control, which other programs may read and change in place.
 */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/fuse.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/mount.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#define MOST_BYTES (128 << 10)

static volatile struct control { uint32_t flush_microseconds, flushes; } *control;
static struct {
    struct fuse_in_header header;
    union { struct fuse_read_in read; struct fuse_write_in write; };
    char data[MOST_BYTES];
} request;
static int fuse;
static char *disk;
static uint64_t size;

static void check(int good, const char *what) {
    if (good) return;
    perror(what);
    exit(1);
}

static void answer(int error, const void *body, size_t length) {
    struct fuse_out_header header = {(uint32_t)(sizeof header + length), -error, request.header.unique};
    /* This fails if the caller has been killed meanwhile. */
    (void)!writev(fuse, (struct iovec[]){{&header, sizeof header}, {(void *)body, length}}, 2);
}
#define ANSWER(type, ...) answer(0, &(struct type){__VA_ARGS__}, sizeof(struct type))

static void flush(void) {
    control->flushes++;
    usleep(control->flush_microseconds);
}

static void serve_request(void) {
    switch (request.header.opcode) {
    case FUSE_INIT:
        return ANSWER(fuse_init_out, .major = 7, .minor = 31, .flags = FUSE_BIG_WRITES,
                      .max_write = MOST_BYTES);
    case FUSE_GETATTR:
        return ANSWER(fuse_attr_out, .attr_valid = 3600,
                      .attr = {.ino = 1, .size = size, .mode = S_IFREG | 0600, .nlink = 1});
    case FUSE_STATFS:
        return ANSWER(fuse_statfs_out, .st = {.bsize = 4096, .blocks = 1 << 20, .bavail = 1 << 19});
    case FUSE_OPEN:
        return ANSWER(fuse_open_out, .open_flags = FOPEN_DIRECT_IO);
    case FUSE_READ:
        if (request.read.offset + request.read.size > size) return answer(EIO, NULL, 0);
        return answer(0, disk + request.read.offset, request.read.size);
    case FUSE_WRITE:
        if (request.write.offset + request.write.size > size) return answer(ENOSPC, NULL, 0);
        memcpy(disk + request.write.offset, request.data, request.write.size);
        if (request.write.flags & O_DSYNC) flush();
        return ANSWER(fuse_write_out, .size = request.write.size);
    case FUSE_FSYNC:
        flush();
        return answer(0, NULL, 0);
    default:
        return answer(ENOSYS, NULL, 0);
    }
}

int main(int count, char **words) {
    check(count == 5, "usage: see the head of this program");
    size = strtoull(words[3], NULL, 10);
    check((disk = calloc(size, 1)) != NULL, "calloc");
    control = mmap(NULL, sizeof *control, PROT_READ | PROT_WRITE, MAP_SHARED, open(words[4], O_RDWR), 0);
    check(control != MAP_FAILED, words[4]);
    check((fuse = open("/dev/fuse", O_RDWR)) >= 0, "/dev/fuse");
    char options[80];
    snprintf(options, sizeof options, "fd=%d,rootmode=%o,user_id=0,group_id=0", fuse, S_IFREG);
    check(mount(words[1], words[2], "fuse", 0, options) == 0, words[2]);
    check(daemon(0, 0) == 0, "daemon");
    for (;;) {
        if (read(fuse, &request, sizeof request) > 0) serve_request();
        else if (errno != EINTR && errno != ENOENT) return 0;
    }
}
