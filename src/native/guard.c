/*
 * The guard of a group, compiled as part of launcher.c. It is a process that runs beside the agent
 * and ensures that nothing of the group runs after the lease has expired, whatever happens to the
 * agent.
 *
 *     bascule --guard CELL      standard input is a pipe that closes when the agent exits
 *     bascule --guarded CELL "UID GID" DIRECTORY FILE NAME ARGUMENTS...
 *
 * The guard freezes the group when the lease expires, and thaws it when the lease is renewed. It
 * fires, which means that it kills the group and exits, in three cases: the agent is dead when the
 * lease expires, the agent does not renew `end`, or the agent requests it. SIGCONT makes the guard
 * read the cell again. The guard of a dead agent yields to the guard of an agent that has adopted
 * the group.
 */
#include <linux/netlink.h>
#include <linux/poll.h>
#include <linux/prctl.h>
#include <linux/sched.h>
#include <linux/timerfd.h>
#include <linux/wait.h>

#include "guard_cell.h"
#include "guard_search.h"

#define AF_NETLINK 16
#define SOCK_RAW 3
#define PRIORITY 11             /* above the agent's, which may spin */
#define MAX_UNITS 1024
/* In milliseconds. */
#define KILL_PATIENCE 1000      /* who lives then waits for I/O, and runs no instruction any more */
#define SYSTEMCTL_PATIENCE 10000
#define ORPHAN_INTERVAL 20      /* the next agent cannot wake the guard of a dead one */

__attribute__((noreturn)) static void leave(void) { for (;;) CALL(exit_group, 0); }
static int64_t earlier(int64_t a, int64_t b) { return a < b ? a : b; }
static void block_signals(uint64_t set) { CALL(rt_sigprocmask, SIG_SETMASK, &set, 0, sizeof set); }

/* Whether there are such cgroups, and none refused. A unit has none while nothing of it runs. */
static int set_frozen(enum entry kind, const char *value) {
    int done = 0, refused = 0;
    EACH(kind, directory) {
        long result = put(directory, "cgroup.freeze", value);
        done |= result > 0;
        refused |= result < 0 && result != -ENOENT;
    }
    return done && !refused;
}

/* Gives the number of processes. One may fork while the search has not come to it. */
static long freeze(void) {
    if (LOAD(frozen_at) == 0) {
        STORE(frozen_at, now());
        STORE(freezes, LOAD(freezes) + 1);
    }
    freezers = (set_frozen(CGROUP, "1") ? OWN : 0) | (set_frozen(UNIT_CGROUP, "1") ? OF_UNIT : 0);
    long count = 0, before, rounds = 10;
    do {
        before = count;
        count = search(OWN | OF_UNIT, SIGSTOP, 1);
    } while (count != before && --rounds > 0);
    return count;
}

static void thaw(void) {
    if (LOAD(frozen_at) == 0) return;
    set_frozen(CGROUP, "0");
    set_frozen(UNIT_CGROUP, "0");
    search(OWN | OF_UNIT, SIGCONT, 1);
    found->count = 0;
    STORE(frozen_at, 0);
}

static int nibble(char digit) { return digit <= '9' ? digit - '0' : digit - 'a' + 10; }

static void remove_addresses(void) {
    long fd = CALL(socket, AF_NETLINK, SOCK_RAW, NETLINK_ROUTE);
    EACH(ADDRESS, hex) {
        char message[128];
        size_t size = 0;
        for (const char *at = hex; at[0] != 0 && at[1] != 0 && size < sizeof message; at += 2)
            message[size++] = (char)(16 * nibble(at[0]) + nibble(at[1]));
        CALL(write, fd, message, size);
    }
    CALL(close, fd);
}

/* systemd is told first, or Restart= would bring them back. What it runs for the stop is let run. */
static void end_units(void) {
    static const char *words[MAX_UNITS + 6] = {"systemctl", "--no-ask-password", "--no-block", "stop", "--"};
    size_t count = 5;
    EACH(UNIT, unit) if (count < MAX_UNITS + 5) words[count++] = unit;
    if (count == 5) return;
    long child = CALL(clone, SIGCHLD);
    if (child == 0) {
        block_signals(0);
        CALL(execve, next_entry(SYSTEMCTL, NULL), words, words + count);
        leave();
    }
    for (int64_t limit = now() + SYSTEMCTL_PATIENCE; child > 0 && CALL(wait4, child, 0, WNOHANG) == 0; nap())
        if (now() > limit) {
            /* Later it would stop what an agent has started anew. */
            CALL(kill, child, SIGKILL);
            break;
        }
    search(OF_UNIT, SIGKILL, 0);
    set_frozen(UNIT_CGROUP, "0");
}

/* A living agent looks after its addresses, and may have put them up again by now. */
static void fire(int is_orphan) {
    STORE(fired_at, now());
    set_frozen(CGROUP, "1");
    if (is_orphan) remove_addresses();
    STORE(killed, freeze());
    /* Twice nobody: in the middle of an exec a process shows no environment. */
    int empty = 0;
    for (int64_t limit = now() + KILL_PATIENCE; empty < 2 && now() < limit; nap()) {
        EACH(CGROUP, directory) put(directory, "cgroup.kill", "1");
        empty = search(OWN, SIGKILL, 1) == 0 ? empty + 1 : 0;
    }
    end_units();
    EACH(CGROUP, directory) CALL(unlinkat, AT_FDCWD, directory, AT_REMOVEDIR);
    STORE(done, 1);
}

/* Out of reach of what ends or starves the agent, as far as it is permitted. */
static void stand_apart(void) {
    CALL(setsid, 0);
    CALL(chdir, "/");
    CALL(prctl, PR_SET_NAME, "lease-guard");
    EACH(REFUGE, directory) {
        CALL(mkdirat, AT_FDCWD, directory, 0755);
        put(directory, "cgroup.procs", "0");
    }
    put("/proc/self", "oom_score_adj", "-1000");
    CALL(mlockall, MCL_CURRENT);
    CALL(sched_setscheduler, 0, SCHED_FIFO | SCHED_RESET_ON_FORK, &(int){PRIORITY});
}

enum { AGENT, TIMER, WAKE };

/* Gives whether the agent is dead. */
static int sleep_until(struct pollfd *waits, int64_t time) {
    struct __kernel_itimerspec timer = {{0, 0}, {time / 1000, time % 1000 * 1000000 + 1}};
    char bytes[128];
    CALL(timerfd_settime, waits[TIMER].fd, TFD_TIMER_ABSTIME, &timer);
    if (CALL(ppoll, waits, 3) > 0) {
        if (waits[WAKE].revents) CALL(read, waits[WAKE].fd, bytes, sizeof bytes);
        if (waits[AGENT].revents && CALL(read, 0, bytes, sizeof bytes) <= 0) waits[AGENT].fd = -1;
    }
    return waits[AGENT].fd < 0;
}

/* A guard whose agent lives holds a record lock, also while it waits for its turn. Gives the type found. */
static int record_lock(long file, int command, short type) {
    struct flock lock = {.l_type = type};
    return CALL(fcntl, file, command, &lock) < 0 ? F_UNLCK : lock.l_type;
}

__attribute__((noreturn)) static void guard(const char *path) {
    block_signals(~0UL);
    long file = map_cell(path);
    stand_apart();
    uint64_t wake = 1UL << (SIGCONT - 1);
    struct pollfd waits[] = {
        [AGENT] = {0, POLLIN, 0},
        [TIMER] = {must(CALL(timerfd_create, CLOCK_BOOTTIME, O_CLOEXEC), "cannot create a timer"), POLLIN, 0},
        [WAKE] = {must(CALL(signalfd4, -1, &wake, sizeof wake, O_CLOEXEC | O_NONBLOCK), "cannot create a signalfd"), POLLIN, 0},
    };
    if (!sleep_until(waits, 0)) record_lock(file, F_SETLK, F_RDLCK);
    /* One at a time: the next one goes on where a guard was killed, or has made way. */
    CALL(flock, file, LOCK_EX);
    for (int64_t next = 0; !LOAD(done);) {
        int is_orphan = sleep_until(waits, next);
        if (is_orphan) {
            record_lock(file, F_SETLK, F_UNLCK);
            if (record_lock(file, F_GETLK, F_WRLCK) != F_UNLCK) break;
        }
        int64_t time = now(), end = LOAD(end), until = LOAD(until), frozen_at = LOAD(frozen_at);
        /* After a pause of the whole machine all times are over, and the agent has had no turn. */
        int64_t due = (frozen_at ? frozen_at : time) + cell->grace;
        if (due < end) due = end;
        if (end == FIRED) {
            fire(is_orphan);
        } else if (end == DISMISSED || time < until) {
            thaw();
            if (end == DISMISSED || (is_orphan && until == NEVER)) break;
            next = is_orphan ? earlier(until, time + ORPHAN_INTERVAL) : until;
        } else if (is_orphan || time >= due) {
            if (__sync_bool_compare_and_swap(&cell->end, end, FIRED))
                STORE(cause, is_orphan ? AGENT_DIED : NOT_RENEWED);
            next = 0;
        } else {
            /* Again, ever more seldom: systemd may start a unit anew, in another cgroup of the same name. */
            freeze();
            next = earlier(due, now() + 10 + earlier(time - LOAD(frozen_at), 1000));
        }
    }
    leave();
}

/* Becomes a program of the group: in its cgroup before the first instruction, and not without a lease. */
__attribute__((noreturn)) static void run_guarded(char **words, char **environment) {
    char *account = words[1], *directory = words[2], *file = words[3];
    CALL(setsid, 0);
    map_cell(words[0]);
    /* Where that is refused the guard finds it by its mark. */
    EACH(CGROUP, cgroup) put(cgroup, "cgroup.procs", "0");
    while (LOAD(end) > DISMISSED && now() >= LOAD(until)) nap();
    if (LOAD(end) <= DISMISSED) fail("not started because its group has been stopped", 0);
    if (*account != 0) {
        const char *refused = "cannot change the user; run the agent as root";
        if (CALL(getuid, 0) == 0) CALL(setgroups, 0, NULL);
        must(CALL(setgid, number(field(account, 1))), refused);
        must(CALL(setuid, number(account)), refused);
        /* It is there already, but by the agent's rights. */
        if (*directory != 0) must(CALL(chdir, "."), "permission denied; give the user access to the directory");
    }
    long error = CALL(execve, file, words + 4, environment);
    if (error == -ENOEXEC) {
        /* A script that names no interpreter, as execvp(3) runs it. */
        words[3] = "/bin/sh";
        words[4] = file;
        error = CALL(execve, words[3], words + 3, environment);
    }
    fail(error == -EACCES ? "permission denied; make the program executable for this user"
                          : "cannot run the program; is its interpreter installed?", error);
}
