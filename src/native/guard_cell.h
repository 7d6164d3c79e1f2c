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
    int64_t until;     /* the group may run so long */
    int64_t end;       /* and stay frozen so long; changed by compare-and-exchange only */
    int64_t grace;     /* a living agent has so long from the freezing, whatever `end` says */
    int64_t born;      /* nothing of the group is older */
    int64_t plan_size;
    /* What the guard tells. */
    int64_t frozen_at; /* 0: not frozen */
    int64_t freezes, cause, fired_at, killed, done;
    /* What an agent tells the next one. */
    int64_t kept;      /* how much of `until` holds when another run takes part */
    int64_t epoch;     /* in which all of the group runs; 0: it starts or stops */
    int64_t deaths;    /* of agents in a row, should this one die now */
    int64_t unused;
    char plan[];       /* a letter, a text and NUL each; added to, or struck out by its letter */
} *cell;

enum entry {
    CGROUP = 'C',      /* directory of the group's cgroup */
    CGROUP_NAME = 'c', /* the same as /proc names it */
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

/* The text of the next entry of a kind; of the first one after NULL. */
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
