/*
 * Process 1 of the container image:
 *
 *     bascule-init FILE ARGUMENTS...
 *
 * It runs the program, forwards signals to it, reaps orphans, and exits with the program's status.
 * The agent cannot be process 1 itself: Deno reaps only its own children, and the kernel discards a
 * signal for which process 1 has no handler yet.
 */
#include <linux/wait.h>

#include "../../../src/native/runtime.h"

#if defined(__x86_64__)
__asm__(".globl _start\n_start:\n mov %rsp,%rdi\n and $-16,%rsp\n call supervise\n");
#else
__asm__(".globl _start\n_start:\n mov x0,sp\n bl supervise\n");
#endif

__attribute__((noreturn, used)) void supervise(uintptr_t *stack) {
    char **argv = (char **)(stack + 1), **environment = argv + stack[0] + 1;
    const uint64_t all = ~0UL;
    block_signals(all);
    /*
     * /run/bascule links here. The runtime directory must not survive a reboot, and /dev/shm is the
     * only memory file system that every engine provides to every user.
     */
    CALL(mkdirat, AT_FDCWD, "/dev/shm/bascule", 0700);
    long program = must(CALL(clone, SIGCHLD), "cannot create a process");
    if (program == 0) {
        block_signals(0);
        fail("cannot run the program", CALL(execve, argv[1], argv + 1, environment));
    }
    for (;;) {
        siginfo_t sent;
        long signal = CALL(rt_sigtimedwait, &all, &sent, 0, sizeof all);
        /* A terminal has sent its signal to the program too. */
        if (signal > 0 && signal != SIGCHLD && (sent.si_code != SI_KERNEL || signal == SIGHUP))
            CALL(kill, program, signal);
        int status = 0;
        for (long ended; (ended = CALL(wait4, -1, &status, WNOHANG | __WALL)) > 0;)
            if (ended == program) leave(status & 0x7f ? 128 + (status & 0x7f) : status >> 8);
    }
}
