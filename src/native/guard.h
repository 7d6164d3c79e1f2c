/*
 * The guard of a group, compiled as part of launcher.c. It is a process that runs beside the agent
 * and ensures that nothing of the group runs after the lease has expired, whatever happens to the
 * agent.
 *
 *     bascule --guard CELL      standard input is a pipe that closes when the agent exits
 *
 * The guard freezes the group when the lease expires, and thaws it when the lease is renewed. It
 * fires, which means that it kills the group and exits, in three cases: the agent is dead when the
 * lease expires, the agent does not renew `end`, or the agent requests it. SIGCONT makes the guard
 * read the cell again. The guard of a dead agent yields to the guard of an agent that has adopted
 * the group.
 */
#pragma once

#include <linux/mman.h>
#include <linux/poll.h>
#include <linux/prctl.h>
#include <linux/sched.h>
#include <linux/timerfd.h>
#include <linux/wait.h>

#include "guard_addresses.h"
#include "guard_cell.h"
#include "guard_late_starts.h"
#include "guard_search.h"
#include "guard_units.h"
#include "runtime.h"

#define PRIORITY 11             /* higher than the agent's, because the agent may be in a busy loop */
#define SEARCH_PRIORITY 1       /* below the agent's, and above every ordinary process */
/* In milliseconds. */
#define KILL_PATIENCE 1000      /* a process that survives this long is blocked in I/O and cannot run again */
#define SYSTEMCTL_PATIENCE 10000
#define ORPHAN_INTERVAL 20      /* an orphaned guard polls, because the next agent cannot wake it */
#define UNIT_INTERVAL 20        /* between two checks of frozen units for new processes */

static int64_t earlier(int64_t a, int64_t b) { return a < b ? a : b; }

/* Freezes ("1") or thaws ("0") cgroups. Returns true if at least one exists and no write failed. */
static int set_frozen(enum entry kind, const char *value) {
    int done = 0, refused = 0;
    EACH(kind, directory) {
        long result = put(directory, "cgroup.freeze", value);
        done |= result > 0;
        refused |= result < 0 && result != -ENOENT;
    }
    return done && !refused;
}

/* Whether the last search found nothing outside the frozen cgroup. */
static int is_contained;

/* Sets the guard's real-time priority. 0 selects ordinary scheduling. */
static void set_priority(int priority) {
    CALL(sched_setscheduler, 0, (priority ? SCHED_FIFO : SCHED_NORMAL) | SCHED_RESET_ON_FORK, &priority);
}

static int has_several_processors(void) {
    uint64_t masks[16] = {0};
    int count = 0;
    CALL(sched_getaffinity, 0, sizeof masks, masks);
    for (int i = 0; i < 16; i++) count += (masks[i] != 0) + ((masks[i] & (masks[i] - 1)) != 0);
    return count > 1;
}

/*
 * Freezes the group and returns the number of its processes. The search is repeated until that
 * number is stable, because a process may fork before the search reaches it.
 *
 * The leases of all groups usually expire together, and each guard then reads all of /proc. Where the
 * kernel has already frozen the group, the search therefore gives way to the guards that have not
 * frozen theirs yet, and to the agent, which may still renew the leases. Once a search has found
 * nothing outside the frozen cgroup, the rest of the work is not urgent at all.
 */
static long freeze(void) {
    int is_first = LOAD(frozen_at) == 0;
    if (is_first) {
        is_contained = 0;
        STORE(frozen_at, now());
        STORE(freezes, LOAD(freezes) + 1);
    }
    is_cgroup_frozen = set_frozen(CGROUP, "1");
    block_starts(1);
    take_script_addresses();
    /* Routes and interfaces do not expire as addresses do. The agent restores them with the lease. */
    if (is_first && LOAD(until) <= now()) send_prepared(WITHDRAWAL);
    long count = 0, before, rounds = 10;
    /* On a single processor, an agent that spins would keep a lower priority from running. */
    int gives_way = is_cgroup_frozen && next_entry(UNIT, NULL) == NULL && has_several_processors();
    is_only_cgroup_stopped = gives_way && (is_first || is_only_cgroup_stopped);
    CALL(sched_yield, 0);
    enum extent extent = ALL;
    do {
        if (gives_way) set_priority(is_contained ? 0 : SEARCH_PRIORITY);
        before = count;
        count = search(OWN | OF_UNIT, SIGSTOP, extent);
        is_contained = gives_way && count != ABANDONED && are_all_in_freezer();
        /* A container engine may move an existing process into a cgroup of the group. */
        extent = is_contained && next_entry(UNIT_CGROUP_NAME, NULL) == NULL ? CHANGED : ALL;
    } while (count != ABANDONED && count != before && --rounds > 0);
    return count;
}

static void thaw(void) {
    if (LOAD(frozen_at) == 0) return;
    restore_script_addresses();
    block_starts(0);
    set_frozen(CGROUP, "0");
    set_frozen(OLD_UNIT_CGROUP, "0");
    if (!is_contained && !is_only_cgroup_stopped) search(OWN | OF_UNIT, SIGCONT, ALL);
    found->count = 0;
    STORE(frozen_at, 0);
}

/* The units are dead and cannot start. The request only brings systemd's view of them up to date. */
static void await_request(long systemctl) {
    for (int64_t limit = now() + SYSTEMCTL_PATIENCE; systemctl > 0 && CALL(wait4, systemctl, 0, WNOHANG) == 0; nap())
        if (now() > limit) {
            /* A late request would stop a unit that an agent has started again. */
            CALL(kill, systemctl, SIGKILL);
            break;
        }
}

/* Returns the number of the group's cgroups that still have processes, or -1 if one cannot be killed. */
static long kill_cgroups(void) {
    long populated = 0, refused = 0;
    EACH(CGROUP, directory) {
        refused |= put(directory, "cgroup.kill", "1") <= 0;
        long folder = CALL(openat, AT_FDCWD, directory, O_PATH);
        populated += !equal(text_of(folder, "cgroup.events"), "populated 0", 11);
        CALL(close, folder);
    }
    return refused ? -1 : populated;
}

/*
 * Kills the group. Only an orphaned guard removes the addresses of "ip" resources, because a
 * running agent manages them itself and may already have added them again.
 */
static void fire(int is_orphan) {
    STORE(fired_at, now());
    set_frozen(CGROUP, "1");
    if (is_orphan) {
        send_prepared(ADDRESS);
        send_prepared(WITHDRAWAL);
    }
    EACH(PENDING_STARTS, path) leave_watcher(path);
    STORE(killed, freeze());
    /* Only the processes found so far are killed, so that systemd can run ExecStopPost=. */
    if (!is_contained) search(OF_UNIT, SIGKILL, KNOWN);
    set_frozen(OLD_UNIT_CGROUP, "0");
    long systemctl = request_stop();
    /* Require two empty searches in a row, because a process shows no environment during an exec. */
    int empty = 0;
    for (int64_t limit = now() + KILL_PATIENCE; empty < 2 && now() < limit; nap()) {
        long left = kill_cgroups();
        /* No process can leave a frozen cgroup, so cgroup.events suffices and /proc is not read. */
        if (!is_contained || left < 0) left = search(OWN, SIGKILL, ALL);
        empty = left == 0 ? empty + 1 : 0;
    }
    await_request(systemctl);
    /* An agent that creates a cgroup waits for this removal. */
    set_priority(PRIORITY);
    EACH(CGROUP, directory) CALL(unlinkat, AT_FDCWD, directory, AT_REMOVEDIR);
    STORE(done, 1);
}

/*
 * Isolates the guard from signals, cgroup kills and shortages of memory or CPU time that affect the
 * agent. A step for which the guard lacks the privilege has no effect.
 */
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
    set_priority(PRIORITY);
}

enum { AGENT, TIMER, WAKE };

/* Sleeps until `time`, a SIGCONT or the agent's exit. Returns whether the agent has exited. */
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

/*
 * Sets or tests a record lock on the cell, and returns the resulting lock type. A guard holds this
 * lock as long as its agent is running, even while it waits for the previous guard to exit.
 */
static int record_lock(long file, int command, short type) {
    struct flock lock = {.l_type = type};
    return CALL(fcntl, file, command, &lock) < 0 ? F_UNLCK : lock.l_type;
}

__attribute__((noreturn)) static void guard(const char *path) {
    block_signals(~0UL);
    long file = map_cell(path);
    stand_apart();
    map_tables();
    uint64_t wake = 1UL << (SIGCONT - 1);
    struct pollfd waits[] = {
        [AGENT] = {0, POLLIN, 0},
        [TIMER] = {must(CALL(timerfd_create, CLOCK_BOOTTIME, O_CLOEXEC), "cannot create a timer"), POLLIN, 0},
        [WAKE] = {must(CALL(signalfd4, -1, &wake, sizeof wake, O_CLOEXEC | O_NONBLOCK), "cannot create a signalfd"), POLLIN, 0},
    };
    if (!sleep_until(waits, 0)) record_lock(file, F_SETLK, F_RDLCK);
    /* Only one guard acts on a cell. The next one continues when this one is killed or yields. */
    CALL(flock, file, LOCK_EX);
    for (int64_t next = 0, next_search = 0, starting = NONE_PENDING; !LOAD(done);) {
        int is_orphan = sleep_until(waits, next);
        if (is_orphan) {
            record_lock(file, F_SETLK, F_UNLCK);
            if (record_lock(file, F_GETLK, F_WRLCK) != F_UNLCK) break;
        }
        int64_t time = now(), end = LOAD(end), until = LOAD(until), frozen_at = LOAD(frozen_at);
        /* If the whole machine was paused, the agent needs a grace period to renew its deadlines. */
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
            /* The search is repeated at growing intervals, and as soon as a unit has a new process. */
            long before = starting;
            starting = count_starting();
            if (!frozen_at || time >= next_search || starting != before || has_unfrozen_unit()) {
                int is_complete = freeze() != ABANDONED;
                set_priority(PRIORITY);
                next_search = is_complete ? now() + 10 + earlier(time - LOAD(frozen_at), 1000) : 0;
            }
            next = earlier(due, next_search);
            if (starting != NONE_PENDING) next = earlier(next, now() + START_INTERVAL);
            /* A process that cannot be moved must not keep the guard busy. */
            if (next_entry(UNIT, NULL) != NULL)
                next = earlier(next, now() + (has_unfrozen_unit() ? 10 * UNIT_INTERVAL : UNIT_INTERVAL));
        }
    }
    leave(0);
}
