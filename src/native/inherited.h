/* Discards the descriptors and the priority that a child process inherits from the agent. */
#pragma once

#include <linux/sched.h>

#include "runtime.h"

#define CLOSE_RANGE 436

/* Deno leaves copies of the output descriptor open, and LVM warns about them. */
static void close_inherited(void) {
    if (syscall6(CLOSE_RANGE, 3, ~0U, 0, 0, 0, 0) == 0) return;
    for (int fd = 3; fd < 1024; fd++) CALL(close, fd);
}

/* The agent has lent its real-time priority for the exec. A program must not inherit it. */
static void give_up_priority(void) {
    if (CALL(sched_getscheduler, 0) == SCHED_RR) CALL(sched_setscheduler, 0, SCHED_NORMAL, &(int){0});
}
