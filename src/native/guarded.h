/*
 * Starts a program for the agent.
 *
 *     bascule --guarded CELL "UID GID" DIRECTORY FILE NAME ARGUMENTS...
 *     bascule --reaped  CELL "UID GID" DIRECTORY FILE NAME ARGUMENTS...
 *     bascule --session FILE NAME ARGUMENTS...
 *
 * --session is for programs that need no lease, such as health checks, stop commands and hooks.
 * With --guarded, this process becomes the program. With --reaped, it becomes the program's parent,
 * the reaper, which inherits every orphan of the program and exits after the last one. A daemon
 * therefore remains a descendant of a marked process, even if it clears its environment and leaves
 * its session and its cgroup. The program's output goes to standard error. Standard output carries
 * three lines for the agent: the pid of the program, then 1 if it has left processes behind or 0 if
 * it has not, and its status as in wait(2). A reaper searches PATH for FILE, and exits without a
 * report if it finds no such program.
 */
#pragma once

#include <linux/poll.h>
#include <linux/prctl.h>
#include <linux/wait.h>

#include "cgroup_fork.h"
#include "guard_cell.h"
#include "inherited.h"
#include "program_search.h"
#include "runtime.h"

/* Uses a single write, because the agent preempts this process as soon as it has something to read. */
static void report(const char *before, uint64_t value) {
    static char line[PATH_BYTES];
    memcpy(line, before, length(before) + 1);
    append(line, decimal(value));
    size_t size = length(line);
    line[size] = '\n';
    CALL(write, 1, line, size + 1);
}

/*
 * Scripts search command lines, even at the beginning of a start, and must not take the reaper for the
 * service. Afterwards, `argv` points to a copy.
 */
static void replace_command_line(char **argv) {
    char **last = argv;
    while (last[1] != NULL) last++;
    char *shown = argv[0];
    size_t size = (size_t)(*last + length(*last) + 1 - shown);
    long copy = must(CALL(mmap, 0, size, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1), "out of memory");
    memcpy((char *)copy, shown, size);
    for (; *argv != NULL; argv++) *argv = (char *)copy + (*argv - shown);
    memset(shown, 0, size);
    memcpy(shown, REAPER, length(REAPER));
}

/* If the agent has exited, keeps the zombie for 5 s so that the next agent can read its status. */
static void keep_zombie_for_next_agent(void) {
    struct pollfd output = {1, 0, 0};
    if (CALL(ppoll, &output, 1, (&(struct __kernel_timespec){0, 0})) > 0)
        CALL(nanosleep, (&(struct __kernel_timespec){5, 0}));
}

__attribute__((noreturn)) static void reap(long program) {
    for (siginfo_t ended; CALL(waitid, P_ALL, 0, &ended, WEXITED | WNOWAIT | __WALL) == 0;) {
        int status = 0;
        if (ended.si_pid == program) keep_zombie_for_next_agent();
        CALL(wait4, ended.si_pid, &status, __WALL);
        if (ended.si_pid != program) continue;
        int has_left = CALL(waitid, P_ALL, 0, &ended, WEXITED | WNOHANG | WNOWAIT | __WALL) != -ECHILD;
        report(has_left ? "1\n" : "0\n", (uint64_t)status);
        CALL(close, 1);
        program = 0;
    }
    leave(0);
}

static void leave_reaper(void) {
    CALL(prctl, PR_SET_NAME, "guarded-start");
    CALL(setsid, 0);
}

/*
 * Returns in the child, with whether the child is in the group's cgroup already. The reaper stays
 * outside that cgroup, so it is never frozen.
 */
static int fork_below_reaper(void) {
    CALL(prctl, PR_SET_CHILD_SUBREAPER, 1);
    CALL(prctl, PR_SET_NAME, REAPER);
    block_signals(~0UL);
    /* A service does not inherit the agent's protection from the OOM killer. */
    if (*text_of(AT_FDCWD, "/proc/self/oom_score_adj") == '-') put("/proc/self", "oom_score_adj", "0");
    const char *cgroup = next_entry(CGROUP, NULL);
    long program = cgroup != NULL && now() < LOAD(until) ? fork_into_cgroup(cgroup, leave_reaper) : -1;
    int is_inside = program >= 0;
    /* Not earlier, because that fork holds the lock on all cgroups, for which the guards would wait. */
    give_up_priority();
    if (!is_inside) program = must(CALL(clone, SIGCHLD), "cannot create a process");
    if (program != 0) {
        CALL(munmap, cell, CELL_BYTES);
        /* It must not keep a file system busy or the output pipe open. */
        CALL(chdir, "/");
        CALL(close, 0);
        CALL(close, 2);
        /* Inside the cgroup, the child could be frozen before it has reported its pid. */
        if (is_inside) report("", (uint64_t)program);
        reap(program);
    }
    if (!is_inside) leave_reaper();
    block_signals(0);
    if (!is_inside) report("", (uint64_t)CALL(getpid, 0));
    CALL(dup3, 2, 1, 0);
    return is_inside;
}

/* Executes a program. `words` holds FILE NAME ARGUMENTS... */
__attribute__((noreturn)) static void become(char **words, char **environment) {
    long error = CALL(execve, words[0], words + 1, environment);
    if (error == -ENOEXEC) {
        /* Run a script without a #! line in the shell, as execvp(3) does. */
        words[1] = words[0];
        words[0] = "/bin/sh";
        error = CALL(execve, words[0], words, environment);
    }
    fail(error == -EACCES ? "permission denied; make the program executable for this user"
                          : "cannot run the program; is its interpreter installed?", error);
}

/* Joins the group's cgroup and waits for a valid lease before it executes the program. */
__attribute__((noreturn)) static void run_guarded(char **argv, char **environment) {
    int is_reaped = same(argv[1], "--reaped");
    if (is_reaped) replace_command_line(argv);
    char **words = argv + 2, *account = words[1], *directory = words[2];
    CALL(setsid, 0);
    close_inherited();
    CALL(close, map_cell(words[0]));
    if (is_reaped) words[3] = find_program(words[3], environment);
    if (words[3] == NULL) leave(127);
    int is_inside = is_reaped && fork_below_reaper();
    if (!is_reaped) give_up_priority();
    /* If the process cannot join the cgroup, the guard finds it by the mark in its environment. */
    if (!is_inside) EACH(CGROUP, cgroup) put(cgroup, "cgroup.procs", "0");
    while (LOAD(end) > DISMISSED && now() >= LOAD(until)) nap();
    if (LOAD(end) <= DISMISSED) fail("not started because its group has been stopped", 0);
    if (*account != 0) {
        const char *refused = "cannot change the user; run the agent as root";
        if (CALL(getuid, 0) == 0) CALL(setgroups, 0, NULL);
        must(CALL(setgid, number(field(account, 1))), refused);
        must(CALL(setuid, number(account)), refused);
        /* The directory was entered with the agent's privileges, so check that the user has access. */
        if (*directory != 0) must(CALL(chdir, "."), "permission denied; give the user access to the directory");
    }
    become(words + 3, environment);
}

/* Does what setsid(1) does, but the agent does not have to wait for an ordinary process to load it. */
__attribute__((noreturn)) static void run_in_session(char **argv, char **environment) {
    CALL(setsid, 0);
    give_up_priority();
    become(argv + 2, environment);
}
