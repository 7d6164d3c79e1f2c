/*
 * Loads the program in real time for a restart in place. Clients wait meanwhile, and on a busy machine
 * an ordinary process needs many times as long. The running agent asks for this with a variable, which
 * older executables ignore. src/os/process/scheduling.ts describes the priorities.
 *
 * A program that hangs while it loads must not starve the machine. A thread with a higher priority
 * therefore waits for LOADING_SECONDS, and then gives ordinary scheduling to every thread that still
 * has the priority of loading. It needs no cancellation, because a started agent has another priority.
 */
#pragma once

#include <linux/prctl.h>
#include <linux/sched.h>

#include "runtime.h"

#define LOADING_VARIABLE "BASCULE_LOAD_IN_REAL_TIME=1"
enum { LOADING_PRIORITY = 1, LIMITER_PRIORITY = 2, LOADING_SECONDS = 3 };
#define THREAD_FLAGS (CLONE_VM | CLONE_FS | CLONE_FILES | CLONE_SIGHAND | CLONE_THREAD | CLONE_SYSVSEM)

/* Calls clone(2). The new thread has an empty stack, so it cannot return here and runs limit_loading. */
long start_limiter(long flags, void *stack);
#if defined(__x86_64__)
_Static_assert(__NR_clone == 56, "");
__asm__(".text\nstart_limiter:\n mov $56,%eax\n syscall\n test %rax,%rax\n jz 1f\n ret\n"
        "1: call limit_loading\n");
#elif defined(__aarch64__)
_Static_assert(__NR_clone == 220, "");
__asm__(".text\n.balign 4\nstart_limiter:\n mov x8,#220\n svc #0\n cbz x0,1f\n ret\n"
        "1: bl limit_loading\n");
#endif

/* A process that relies on RLIMIT_RTPRIO instead of CAP_SYS_NICE cannot clear SCHED_RESET_ON_FORK. */
static int schedule(long thread, int policy, int priority) {
    return CALL(sched_setscheduler, thread, policy, &priority) == 0 ||
           CALL(sched_setscheduler, thread, policy | SCHED_RESET_ON_FORK, &priority) == 0;
}

/* Returns the number of threads that it has changed. */
static int lower_loading_threads(void) {
    static char names[4096];
    int lowered = 0;
    long threads = CALL(openat, AT_FDCWD, "/proc/self/task", O_RDONLY | O_CLOEXEC), size;
    while ((size = CALL(getdents64, threads, names, sizeof names)) > 0) {
        uint16_t step;
        for (char *at = names; at < names + size; at += step) {
            memcpy(&step, at + DIRENT_LENGTH, sizeof step);
            long thread = (long)number(at + DIRENT_NAME);
            int priority = 0;
            if (thread != 0) CALL(sched_getparam, thread, &priority);
            if (priority == LOADING_PRIORITY) lowered += schedule(thread, SCHED_NORMAL, 0);
        }
    }
    CALL(close, threads);
    return lowered;
}

__attribute__((noreturn, used)) void limit_loading(void) {
    CALL(prctl, PR_SET_NAME, "loading-limit");
    struct __kernel_timespec left = {LOADING_SECONDS, 0};
    while (CALL(nanosleep, &left, &left) == -EINTR) {}
    /* A thread may have started another one since it was listed. */
    while (lower_loading_threads() > 0) {}
    for (;;) CALL(exit, 0);
}

/* The process has ordinary scheduling afterwards, unless both the priority and its limit are in place. */
static void load_in_real_time(char **environment) {
    static char stack[16384] __attribute__((aligned(16)));
    while (*environment != NULL && !same(*environment, LOADING_VARIABLE)) environment++;
    if (*environment == NULL || !schedule(0, SCHED_RR, LOADING_PRIORITY)) return;
    /* libc does not know the thread, so no signal handler may run on it. */
    uint64_t all = ~0UL, before;
    CALL(rt_sigprocmask, SIG_SETMASK, &all, &before, sizeof all);
    long limiter = start_limiter(THREAD_FLAGS, stack + sizeof stack);
    block_signals(before);
    if (limiter < 0 || !schedule(limiter, SCHED_RR, LIMITER_PRIORITY)) schedule(0, SCHED_NORMAL, 0);
}
