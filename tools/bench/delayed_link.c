/*
 * A network link with a known delay, for kernels without netem.
 *
 *     delayed_link MICROSECONDS
 *
 * It connects the new TUN devices near and far, and adds this time to each round trip. It returns
 * when the devices exist, and continues in the background until one of them is removed.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <time.h>
#include <unistd.h>

#define SLOTS 4096
#define SECOND 1000000000L

static struct packet { long due; int to; ssize_t length; char bytes[9000]; } queue[SLOTS];

static void check(int good, const char *what) {
    if (good) return;
    perror(what);
    exit(1);
}

static long now(void) {
    struct timespec time;
    clock_gettime(CLOCK_MONOTONIC, &time);
    return time.tv_sec * SECOND + time.tv_nsec;
}

static int create_device(const char *name) {
    struct ifreq request = {.ifr_flags = IFF_TUN | IFF_NO_PI};
    snprintf(request.ifr_name, IFNAMSIZ, "%s", name);
    int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
    check(fd >= 0 && ioctl(fd, TUNSETIFF, &request) == 0, "/dev/net/tun");
    return fd;
}

int main(int count, char **words) {
    check(count == 2, "usage: see the head of this program");
    long one_way = atol(words[1]) * 1000 / 2;
    struct pollfd ends[] = {{create_device("near"), POLLIN, 0}, {create_device("far"), POLLIN, 0}};
    check(daemon(0, 0) == 0, "daemon");
    for (unsigned head = 0, tail = 0;;) {
        long wait = head == tail ? SECOND : queue[head % SLOTS].due - now();
        /* A full queue takes no packets, so the devices would be readable all the time. */
        int watched = tail - head < SLOTS ? 2 : 0;
        if (wait > 0) ppoll(ends, watched, &(struct timespec){wait / SECOND, wait % SECOND}, NULL);
        for (int end = 0; end < 2; end++) {
            if (ends[end].revents & POLLERR) return 0;
            for (; tail - head < SLOTS; tail++) {
                struct packet *packet = &queue[tail % SLOTS];
                packet->length = read(ends[end].fd, packet->bytes, sizeof packet->bytes);
                if (packet->length <= 0) break;
                packet->due = now() + one_way;
                packet->to = ends[1 - end].fd;
            }
        }
        for (; head != tail && queue[head % SLOTS].due <= now(); head++) {
            struct packet *packet = &queue[head % SLOTS];
            /* A device that is down loses the packet. */
            (void)!write(packet->to, packet->bytes, (size_t)packet->length);
        }
    }
}
