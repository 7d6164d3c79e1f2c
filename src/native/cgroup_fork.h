/*
 * Creates a process directly in a cgroup, with clone3(2). Moving it there afterwards would wait for
 * an RCU grace period, which takes longer than all other steps of a start together.
 */
#pragma once

#include <linux/mman.h>
#include <linux/poll.h>

#include "runtime.h"

/* The headers of Linux before 5.7 lack these. */
#define CLONE3 435
#define INTO_CGROUP 0x200000000UL
struct clone_request {
    uint64_t flags, pidfd, child_tid, parent_tid, exit_signal, stack, stack_size, tls, set_tid, set_tid_size, cgroup;
};

#define BIRTH_PATIENCE 2 /* seconds; a shorter time would discard children that only wait for a processor */
enum birth { UNDECIDED, RUNS, DISCARDED };

/*
 * Like fork(2), but a negative result means only that the caller must use the ordinary method. The
 * child has completed `prepare` when the call returns in the parent.
 *
 * The child may never run. The cgroup may be frozen, and some kernels kill the child if cgroup.kill
 * was ever written in the parent's cgroup. One atomic exchange decides whether the child continues or
 * is discarded, so that a program is never started twice.
 */
static long fork_into_cgroup(const char *directory, void prepare(void)) {
    int ends[2];
    int *birth = (int *)CALL(mmap, 0, sizeof *birth, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1);
    if ((long)birth < 0 || CALL(pipe2, ends, O_CLOEXEC) < 0) return -1;
    long folder = CALL(openat, AT_FDCWD, directory, O_PATH | O_CLOEXEC);
    struct clone_request request = {.flags = INTO_CGROUP, .exit_signal = SIGCHLD, .cgroup = (uint64_t)folder};
    long child = folder < 0 ? folder : syscall6(CLONE3, (long)&request, sizeof request, 0, 0, 0, 0);
    if (child == 0) prepare();
    if (child == 0 && !__sync_bool_compare_and_swap(birth, UNDECIDED, RUNS)) leave(0);
    CALL(close, ends[1]);
    if (child > 0) {
        CALL(ppoll, (&(struct pollfd){ends[0], POLLIN, 0}), 1, (&(struct __kernel_timespec){BIRTH_PATIENCE, 0}));
        if (__sync_bool_compare_and_swap(birth, UNDECIDED, DISCARDED)) {
            CALL(kill, child, SIGKILL);
            CALL(wait4, child, 0, 0);
            child = -1;
        }
    }
    CALL(close, ends[0]);
    CALL(close, folder);
    return child;
}
