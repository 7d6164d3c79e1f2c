/*
 * Freezes the processes of systemd units without the help of systemd, and without changing a
 * unit's own cgroup. systemd 252 thaws that cgroup before every job. systemd 257 creates processes
 * directly in it and waits for their exec, so it would hang if the cgroup were frozen. SIGSTOP is
 * only the fallback, because systemd sends SIGCONT when it stops a unit.
 *
 * Each process is therefore moved to a frozen child of its cgroup, and moved back when the lease
 * returns. src/resource/guard/unit_cgroups.ts does the same while no guard is running.
 */
#pragma once

#include "guard_cell.h"
#include "runtime.h"

#define FREEZER "/bascule-frozen"

/* The directory of a cgroup, valid until the next call. NULL if cgroup v2 is not mounted. */
static char *cgroup_directory(const char *name) {
    static char path[PATH_BYTES];
    const char *hierarchy = next_entry(HIERARCHY, NULL);
    if (hierarchy == NULL) return NULL;
    path[0] = 0;
    append(path, hierarchy);
    append(path, name);
    return path;
}

/* Returns the cgroup directory of the process whose directory in /proc is open as `folder`. */
static char *cgroup_of(long folder) {
    const char *text = text_of(folder, "cgroup");
    for (const char *at = text; *at != 0; at++)
        if ((at == text || at[-1] == '\n') && equal(at, "0::/", 4)) return cgroup_directory(at + 3);
    return NULL;
}

static int is_freezer(const char *path) {
    return length(path) >= length(FREEZER) && same(path + length(path) - length(FREEZER), FREEZER);
}

/* Returns whether the process is frozen now. */
static int enter_freezer(long folder, uint32_t pid) {
    char *path = cgroup_of(folder);
    if (path == NULL) return 0;
    if (is_freezer(path)) return put(path, "cgroup.freeze", "1") > 0;
    append(path, FREEZER);
    CALL(mkdirat, AT_FDCWD, path, 0755);
    return put(path, "cgroup.freeze", "1") > 0 && put(path, "cgroup.procs", decimal(pid)) > 0;
}

/* Returns whether the process was in a freezer. The last process to leave removes the freezer. */
static int leave_freezer(long folder, uint32_t pid) {
    char *path = cgroup_of(folder);
    if (path == NULL || !is_freezer(path)) return 0;
    put(path, "cgroup.freeze", "0");
    put(path, "../cgroup.procs", decimal(pid));
    CALL(unlinkat, AT_FDCWD, path, AT_REMOVEDIR);
    return 1;
}

/* Whether systemd has started a process in a frozen unit, for example to reload it. */
static int has_unfrozen_unit(void) {
    EACH(UNIT_CGROUP_NAME, name) {
        char *path = cgroup_directory(name);
        if (path == NULL) return 0;
        append(path, "/cgroup.procs");
        if (*text_of(AT_FDCWD, path) != 0) return 1;
    }
    return 0;
}

/* A unit's drop-in keeps systemd from starting the unit while this file exists. */
static void block_starts(int on) {
    EACH(START_BLOCK, path) {
        if (on) CALL(mknodat, AT_FDCWD, path, 0644, 0);
        else CALL(unlinkat, AT_FDCWD, path, 0);
    }
}

/* Asks systemd to stop the units, and returns the pid of systemctl, or 0 if there are no units. */
static long request_stop(void) {
    enum { MAX_UNITS = 1024, FIRST = 5 };
    static const char *words[FIRST + MAX_UNITS + 1] = {"systemctl", "--no-ask-password", "--no-block", "stop", "--"};
    size_t count = FIRST;
    EACH(UNIT, unit) if (count < FIRST + MAX_UNITS) words[count++] = unit;
    if (count == FIRST) return 0;
    long child = CALL(clone, SIGCHLD);
    if (child != 0) return child;
    block_signals(0);
    CALL(execve, next_entry(SYSTEMCTL, NULL), words, words + count);
    leave(0);
}
