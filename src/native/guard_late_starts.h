/*
 * Catches the containers that Docker starts after the lease has expired. The runtime puts its own
 * process into a container's cgroup before it sets the container up, so a frequent check normally
 * finds that process before the container's program has started.
 *
 * src/resource/kinds/pending_starts.ts writes the list: the group's mark, and then directories of
 * cgroups that end with a container's id. Each text ends with NUL.
 */
#pragma once

#include <linux/sched.h>

#include "guard_cell.h"
#include "runtime.h"

#define START_INTERVAL 5     /* milliseconds */
#define CHECKS_PER_SEARCH 50 /* a search reads all of /proc */
#define NONE_PENDING (-1)

#define EACH_TEXT(list, text) for (const char *text = list; *text != 0; text += length(text) + 1)

/* The directories, valid until the next call. NULL if the list is withdrawn or has a different mark. */
static const char *read_pending(const char *path, const char *mark) {
    static char list[CELL_BYTES];
    long fd = CALL(openat, AT_FDCWD, path, O_RDONLY), size = CALL(read, fd, list, sizeof list - 2);
    CALL(close, fd);
    if (size <= 0 || mark == NULL) return NULL;
    list[size] = list[size + 1] = 0;
    return same(list, mark) ? list + length(list) + 1 : NULL;
}

/* Whether the content of /proc/PID/cgroup has the last component of one of the directories. */
static int has_container_id(const char *cgroups, const char *directories) {
    enum { SIZE = 1 + 64 };
    EACH_TEXT(directories, directory) {
        if (length(directory) < SIZE) continue;
        const char *id = directory + length(directory) - SIZE;
        for (const char *at = cgroups, *end = at + length(at); *id == '/' && end - at >= SIZE; at++)
            if (*at == '/' && equal(at, id, SIZE)) return 1;
    }
    return 0;
}

/* Reads the cgroup and sends the signal through one handle, so a reused pid cannot receive it. */
static void kill_if_listed(long pid, const char *directories) {
    char path[32] = "/proc/";
    append(path, decimal(pid));
    long folder = CALL(openat, AT_FDCWD, path, O_RDONLY);
    if (has_container_id(text_of(folder, "cgroup"), directories)) {
        long result = CALL(pidfd_send_signal, folder, SIGKILL);
        if (result < 0 && result != -ESRCH) CALL(kill, pid, SIGKILL);
    }
    CALL(close, folder);
}

/* Returns the number of processes in these cgroups, and kills them if `kills` is set. */
static long visit_members(const char *directories, int kills) {
    static char members[8192];
    long count = 0;
    EACH_TEXT(directories, directory) {
        long folder = CALL(openat, AT_FDCWD, directory, O_PATH);
        if (folder < 0) continue;
        /* The next call of text_of overwrites its result. */
        const char *text = text_of(folder, "cgroup.procs"), *line = members;
        memcpy(members, text, length(text) + 1);
        /* The last line may be truncated, and a process of another pid namespace appears as 0. */
        for (const char *at = line; *at != 0; at++) {
            if (*at != '\n') continue;
            long pid = (long)number(line);
            if (pid > 1 && kills) kill_if_listed(pid, directories);
            count += pid > 1 && CALL(kill, pid, 0) == 0;
            line = at + 1;
        }
        CALL(close, folder);
    }
    return count;
}

/* The number of processes in the containers whose start is pending, or NONE_PENDING. */
static long count_starting(void) {
    long count = 0, lists = 0;
    EACH(PENDING_STARTS, path) {
        const char *directories = read_pending(path, next_entry(MARK, NULL));
        if (directories == NULL) continue;
        lists++;
        count += visit_members(directories, 0);
    }
    return lists > 0 ? count : NONE_PENDING;
}

/* Finds the containers in child cgroups, and below a parent that the daemon's settings specify. */
static void kill_by_id(const char *directories) {
    static char names[8192];
    long proc = CALL(openat, AT_FDCWD, "/proc", O_RDONLY), size;
    while ((size = CALL(getdents64, proc, names, sizeof names)) > 0) {
        uint16_t step;
        for (char *at = names; at < names + size; at += step) {
            memcpy(&step, at + DIRENT_LENGTH, sizeof step);
            long pid = (long)number(at + DIRENT_NAME);
            if (pid > 1) kill_if_listed(pid, directories);
        }
    }
    CALL(close, proc);
}

/* Starts a process that kills the listed containers. The agent waits for the guard itself to exit. */
static void leave_watcher(const char *entry) {
    enum { DESCRIPTORS = 64 };
    static char path[PATH_BYTES], mark[PATH_BYTES];
    if (read_pending(entry, next_entry(MARK, NULL)) == NULL || CALL(clone, SIGCHLD) != 0) return;
    append(path, entry);
    append(mark, next_entry(MARK, NULL));
    /* Both the mapping and the descriptor would keep the cell locked. */
    CALL(munmap, cell, CELL_BYTES);
    for (int fd = 0; fd < DESCRIPTORS; fd++) CALL(close, fd);
    CALL(sched_setscheduler, 0, SCHED_FIFO, &(int){1});
    /* A shutdown must not wait for it. */
    block_signals(~(1UL << (SIGTERM - 1)));
    const char *directories;
    for (long checks = 1; (directories = read_pending(path, mark)) != NULL; checks++) {
        visit_members(directories, 1);
        if (checks % CHECKS_PER_SEARCH == 0) kill_by_id(directories);
        CALL(nanosleep, (&(struct __kernel_timespec){0, START_INTERVAL * 1000000}));
    }
    leave(0);
}
