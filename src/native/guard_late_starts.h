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

/* Sends a signal to the processes of these cgroups, and returns their number. */
static long signal_members(const char *directories, int signal) {
    long count = 0;
    EACH_TEXT(directories, directory) {
        long folder = CALL(openat, AT_FDCWD, directory, O_PATH);
        if (folder < 0) continue;
        const char *line = text_of(folder, "cgroup.procs");
        /* The last line may be truncated, and a process of another pid namespace appears as 0. */
        for (const char *at = line; *at != 0; at++) {
            if (*at != '\n') continue;
            if (number(line) > 1) count += CALL(kill, number(line), signal) == 0;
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
        count += signal_members(directories, 0);
    }
    return lists > 0 ? count : NONE_PENDING;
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

/* Finds the containers in child cgroups, and below a parent that the daemon's settings specify. */
static void kill_by_id(const char *directories) {
    static char names[8192];
    long proc = CALL(openat, AT_FDCWD, "/proc", O_RDONLY), size;
    while ((size = CALL(getdents64, proc, names, sizeof names)) > 0) {
        uint16_t step;
        for (char *at = names; at < names + size; at += step) {
            memcpy(&step, at + DIRENT_LENGTH, sizeof step);
            long pid = (long)number(at + DIRENT_NAME);
            if (pid <= 1) continue;
            long folder = CALL(openat, proc, at + DIRENT_NAME, O_PATH);
            if (has_container_id(text_of(folder, "cgroup"), directories)) CALL(kill, pid, SIGKILL);
            CALL(close, folder);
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
        signal_members(directories, SIGKILL);
        if (checks % CHECKS_PER_SEARCH == 0) kill_by_id(directories);
        CALL(nanosleep, (&(struct __kernel_timespec){0, START_INTERVAL * 1000000}));
    }
    leave(0);
}
