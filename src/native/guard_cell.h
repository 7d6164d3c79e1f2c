/*
 * The memory that the agent shares with the guard of a group. src/resource/guard/cell.ts must have
 * the same layout.
 */
#pragma once

#include <linux/mman.h>

#include "runtime.h"

#define LOAD(field) __atomic_load_n(&cell->field, __ATOMIC_SEQ_CST)
#define STORE(field, value) __atomic_store_n(&cell->field, value, __ATOMIC_SEQ_CST)

#define CELL_VERSION 1
#define CELL_BYTES 65536
#define FIRED (-1)
#define DISMISSED 0
#define NEVER (1L << 52)
#define REAPER "service-reaper" /* its process name; see guarded.h */
enum cause { ORDERED, AGENT_DIED, NOT_RENEWED };

/* Times are milliseconds of CLOCK_BOOTTIME. */
static struct cell {
    int64_t version;
    int64_t until;     /* the group is frozen at this time */
    int64_t end;       /* a frozen group is killed at this time; changed only by compare-and-exchange */
    int64_t grace;     /* minimum time from freezing to killing while the agent is running */
    int64_t born;      /* no process of the group started before this time */
    int64_t plan_size;
    /* The guard reports its actions in these fields. */
    int64_t frozen_at; /* 0: not frozen */
    int64_t freezes, cause, fired_at, killed, done;
    /* An agent leaves these fields for its successor. */
    int64_t kept;      /* the part of the lease that remains valid after a new agent joins the cluster */
    int64_t epoch;     /* the epoch in which the whole group runs, or 0; -1 if still unused */
    int64_t deaths;    /* the number of consecutive agent crashes if the current agent dies now */
    int64_t unused;
    char plan[];       /* entries of a kind letter, a text and NUL; overwriting the letter deletes one */
} *cell;

enum entry {
    CGROUP = 'C',      /* directory of the group's cgroup */
    CGROUP_NAME = 'c', /* that cgroup's name in /proc/PID/cgroup */
    MARK = 'M',        /* NAME=value in the environment of the group's processes */
    PROCESS = 'P',     /* pid and start time */
    UNIT = 'U',
    OLD_UNIT_CGROUP = 'V', /* written by older agents, whose guards may have frozen it */
    UNIT_CGROUP_NAME = 'v',
    HIERARCHY = 'H',   /* the mount point of cgroup v2 */
    START_BLOCK = 'B', /* a file whose existence keeps a unit from starting */
    PENDING_STARTS = 'L', /* a file that lists the containers that an engine may still start */
    SYSTEMCTL = 'S',
    ADDRESS = 'A',     /* RTM_DELADDR in hexadecimal */
    WITHDRAWAL = 'W',  /* RTM_DELROUTE or RTM_SETLINK in hexadecimal */
    SCRIPT_ADDRESS = 'I', /* an IP address in hexadecimal */
    REFUGE = 'R',      /* a cgroup for the guard itself */
};

/* Returns the text of the next plan entry of a kind, or NULL. Pass NULL to get the first one. */
static const char *next_entry(enum entry kind, const char *after) {
    const char *at = after ? after + length(after) + 1 : cell->plan;
    for (const char *end = cell->plan + LOAD(plan_size); at < end; at += length(at) + 1)
        if (*at == (char)kind) return at + 1;
    return NULL;
}
#define EACH(kind, text) for (const char *text = NULL; (text = next_entry(kind, text)) != NULL;)

static long map_cell(const char *path) {
    long fd = must(CALL(openat, AT_FDCWD, path, O_RDWR | O_CLOEXEC), "cannot open the guard's cell");
    if (CALL(lseek, fd, 0, 2) != CELL_BYTES) fail("the file is not a guard's cell", 0);
    cell = (void *)must(CALL(mmap, 0, CELL_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, fd),
                        "cannot map the guard's cell");
    if (cell->version != CELL_VERSION) fail("the guard's cell was written by a different version of bascule", 0);
    return fd;
}
