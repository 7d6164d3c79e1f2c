/*
 * Finds the processes of a group in /proc by cgroup, by the mark in their environment, by pid and
 * by their parents. This is the only method without cgroup v2, and it also finds processes that
 * have left their cgroup.
 */
#pragma once

#include "guard_cell.h"
#include "guard_units.h"
#include "runtime.h"

/* The size of the process table. Further processes cannot be used to trace ancestry. */
#define MAX_PROCESSES 32768
#define TICK 10 /* milliseconds per unit of the start times in /proc */
#define ABANDONED (-1) /* the result of an obsolete search */

enum { OWN = 1, OF_UNIT = 2, IN_FREEZER = 4 };
struct process {
    uint32_t pid, parent, start, whose;
    uint32_t inode;      /* of its directory in /proc, which differs if the pid has been reused */
    uint8_t is_reaper, is_guard;
    uint8_t is_unread;   /* its environment has yet to be searched for the mark */
    uint8_t is_unmarked; /* it is known to lack the mark */
};

/* Which processes a search examines, besides following those that the previous search has found. */
enum extent {
    KNOWN,   /* none */
    CHANGED, /* those that the previous search did not see, or could not judge */
    ALL,
};

/*
 * The results of the current and the previous search, sorted by pid. The previous results keep a
 * process in the group after its parent has exited.
 */
static struct table {
    size_t count;
    struct process all[MAX_PROCESSES];
} *tables, *found;

/*
 * Pages are locked when they are first used. Filling them all would take half of a guard's start, and
 * a search needs far more memory from the kernel for each process than its entry takes.
 */
static void map_tables(void) {
    long memory = CALL(mmap, 0, 2 * sizeof *tables, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1);
    found = tables = (struct table *)must(memory, "out of memory");
    CALL(mlock2, tables, 2 * sizeof *tables, MLOCK_ONFAULT);
}

/* Whether the kernel has frozen the group's own cgroup. */
static int is_cgroup_frozen;
/* Whether this freeze has so far stopped nothing but that cgroup, so that a thaw needs no search. */
static int is_only_cgroup_stopped;

/* Whether the lease was renewed and no signal must be undone. Searching would then delay the thaw. */
static int is_search_obsolete(void) {
    return is_only_cgroup_stopped && LOAD(end) != FIRED && now() < LOAD(until);
}

static const struct process *look_up(const struct table *table, uint32_t pid) {
    for (size_t low = 0, high = table->count; low < high;) {
        size_t middle = (low + high) / 2;
        if (table->all[middle].pid == pid) return &table->all[middle];
        if (table->all[middle].pid < pid) low = middle + 1;
        else high = middle;
    }
    return NULL;
}

/* The part of proc_pid_stat(5) after the name, which may contain parentheses. NULL if there is none. */
static const char *state_in(const char *text) {
    const char *state = NULL;
    for (const char *at = text; *at != 0; at++) if (*at == ')') state = at + 2;
    return state;
}

/* Parses proc_pid_stat(5). Returns false for kernel threads and for processes that have exited. */
static int read_stat(long folder, struct process *process, int *is_readable) {
    const char *text = text_of(folder, "stat"), *state = state_in(text);
    if (state == NULL || number(field(state, 6)) & PF_KTHREAD) return 0;
    const char *name = field(text, 1);
    int is_reaper = equal(name, "(" REAPER ") ", length(REAPER) + 3);
    *process = (struct process){.pid = number(text), .parent = number(field(state, 1)), .start = number(field(state, 19)),
                                .is_reaper = is_reaper, .is_guard = equal(name, "(lease-guard) ", 14)};
    /* systemd waits for the exec of a process that it has just created, and would hang with it. */
    if (process->parent == 1 && number(field(state, 6)) & PF_FORKNOEXEC && equal(name, "(systemd) ", 10)) return 0;
    /* With many groups, a third of all processes are guards, and a guard has no environment. */
    process->is_unmarked = process->is_guard || (int64_t)(number(field(state, 19)) + 1) * TICK < cell->born;
    /* Reading the environment of a process that is blocked in I/O can block too, so avoid it. */
    *is_readable = !process->is_unmarked && (*state != 'D' || !is_cgroup_frozen);
    /* A process whose main thread is a zombie may still have running threads. */
    return (*state != 'Z' && *state != 'X') || number(field(state, 17)) > 1;
}

static int is_below(const char *cgroups, enum entry kind) {
    EACH(kind, name) {
        size_t size = length(name);
        for (const char *at = cgroups; *at != 0;)
            if (*at++ == ':' && equal(at, name, size) && (at[size] == '/' || at[size] == '\n')) return 1;
    }
    return 0;
}

static int is_marked(long folder, struct process *process) {
    static char bytes[8192];
    const char *mark = next_entry(MARK, NULL), *wanted = mark;
    if (mark == NULL) return 0;
    long fd = CALL(openat, folder, "environ", O_RDONLY), size;
    int is = 0, is_whole = 0;
    while (!is && (size = CALL(read, fd, bytes, sizeof bytes)) > 0)
        for (long i = 0; i < size && !is; i++) {
            wanted = wanted != NULL && *wanted == bytes[i] ? wanted + 1 : NULL;
            is_whole = bytes[i] == 0 && size < (long)sizeof bytes;
            if (bytes[i] != 0) continue;
            is = wanted != NULL;
            wanted = mark;
        }
    CALL(close, fd);
    /* During an exec, the environment is empty or ends early. */
    process->is_unmarked = !is && is_whole;
    return is;
}

static uint32_t whose(long folder, struct process *process, int is_readable, int signal) {
    const struct process *parent = look_up(found, process->parent);
    int has_own_parent = parent != NULL && parent->whose & OWN;
    /* Guards and reapers stay outside the cgroup, and the kernel would have frozen one that is inside. */
    int is_outside = (process->is_guard || process->is_reaper) && !has_own_parent && signal == SIGSTOP &&
                     is_cgroup_frozen && next_entry(UNIT_CGROUP_NAME, NULL) == NULL;
    const char *cgroups = is_outside ? "" : text_of(folder, "cgroup");
    if (is_below(cgroups, CGROUP_NAME)) return is_cgroup_frozen ? OWN | IN_FREEZER : OWN;
    if (is_below(cgroups, UNIT_CGROUP_NAME)) return OF_UNIT;
    EACH(PROCESS, known)
        if (number(known) == process->pid && (uint32_t)number(field(known, 1)) == process->start) return OWN;
    if (has_own_parent) return OWN;
    /* Reading an environment may hang, except for a reaper's, so it comes after all other methods. */
    process->is_unread = is_readable && !process->is_reaper && found->count < MAX_PROCESSES;
    return is_readable && !process->is_unread && is_marked(folder, process) ? OWN : 0;
}

/*
 * Signals a process unless its pid has been reused since the search read it. Its directory in /proc
 * serves both for that check and for the signal. If either is impossible, as before Linux 5.1 or
 * without memory, the pid must suffice, because the process may not keep running.
 */
static void signal_process(const struct process *process, int signal) {
    char path[32] = "/proc/";
    append(path, decimal(process->pid));
    long folder = CALL(openat, AT_FDCWD, path, O_RDONLY);
    if (folder == -ENOENT) return;
    const char *state = state_in(text_of(folder, "stat"));
    if (state == NULL || (uint32_t)number(field(state, 19)) == process->start) {
        long result = CALL(pidfd_send_signal, folder, signal);
        if (result < 0 && result != -ESRCH) CALL(kill, process->pid, signal);
    }
    CALL(close, folder);
}

/*
 * Signals a process if it matches `among` and is not a reaper, and returns 1 in that case. `folder` is
 * its directory in /proc, which only units need. A process that the kernel freezes gets no SIGSTOP,
 * because its parent would notice the signal.
 */
static int send_to(const struct process *process, long folder, uint32_t among, int signal) {
    if (!(process->whose & among)) return 0;
    if (process->is_reaper) {
        /* A reaper must outlive its descendants. It may have been stopped before it set its name. */
        signal_process(process, SIGCONT);
        return 0;
    }
    if (signal != SIGKILL && process->whose & IN_FREEZER) return 1;
    is_only_cgroup_stopped = 0;
    if (signal != SIGKILL && process->whose & OF_UNIT &&
        (signal == SIGSTOP ? enter_freezer(folder, process->pid) : leave_freezer(folder, process->pid))) return 1;
    signal_process(process, signal);
    return 1;
}

static long send_to_descendants(uint32_t among, int signal) {
    long count = 0;
    for (int again = 1; again--;)
        for (struct process *each = found->all; each < found->all + found->count; each++) {
            const struct process *parent = each->whose ? NULL : look_up(found, each->parent);
            if (parent == NULL || !(parent->whose & OWN)) continue;
            each->whose = OWN;
            count += send_to(each, -1, among, signal);
            again = 1;
        }
    return count;
}

static long send_to_marked(long proc, uint32_t among, int signal) {
    long count = 0;
    if (next_entry(MARK, NULL) == NULL) return 0;
    for (struct process *each = found->all; each < found->all + found->count; each++) {
        if (each->whose || !each->is_unread) continue;
        if (is_search_obsolete()) return ABANDONED;
        long folder = CALL(openat, proc, decimal(each->pid), O_PATH);
        if (is_marked(folder, each)) each->whose = OWN;
        count += send_to(each, folder, among, signal);
        CALL(close, folder);
    }
    return count + send_to_descendants(among, signal);
}

/* A group that consists only of addresses, volumes and mounts has no processes. */
static int may_have_processes(void) {
    return found->count > 0 || next_entry(MARK, NULL) || next_entry(PROCESS, NULL) ||
           next_entry(CGROUP_NAME, NULL) || next_entry(UNIT_CGROUP_NAME, NULL);
}

/* Whether a search has ruled this process out. If its parent has vanished, a reaper may have inherited it. */
static int is_foreign(const struct table *table, const struct process *known, uint32_t inode) {
    return known != NULL && known->inode == inode && inode > 1 && !known->whose && known->is_unmarked &&
           (known->parent <= 1 || look_up(table, known->parent) != NULL);
}

/* Signals the processes whose flags match `among`, and returns their number or ABANDONED. */
static long search(uint32_t among, int signal, enum extent extent) {
    static char names[8192];
    if (!may_have_processes()) return 0;
    const struct table *before = found;
    found = tables + (found == tables);
    found->count = 0;
    long proc = CALL(openat, AT_FDCWD, "/proc", O_RDONLY), self = CALL(getpid, 0), count = 0, size;
    while ((size = CALL(getdents64, proc, names, sizeof names)) > 0) {
        uint16_t step;
        for (char *at = names; at < names + size; at += step) {
            memcpy(&step, at + DIRENT_LENGTH, sizeof step);
            long pid = (long)number(at + DIRENT_NAME);
            if (pid <= 1 || pid == self) continue;
            if (is_search_obsolete()) {
                CALL(close, proc);
                return ABANDONED;
            }
            uint32_t inode;
            memcpy(&inode, at, sizeof inode);
            const struct process *known = look_up(before, (uint32_t)pid);
            if (extent == CHANGED && is_foreign(before, known, inode) && found->count < MAX_PROCESSES) {
                found->all[found->count] = *known;
                found->all[found->count++].is_unread = 0;
                continue;
            }
            long folder = CALL(openat, proc, at + DIRENT_NAME, O_PATH);
            struct process process;
            int is_readable;
            if (read_stat(folder, &process, &is_readable)) {
                process.inode = inode;
                if (known != NULL && known->start == process.start) process.whose = known->whose;
                if (!process.whose && extent != KNOWN) process.whose = whose(folder, &process, is_readable, signal);
                count += send_to(&process, folder, among, signal);
                if (found->count < MAX_PROCESSES) found->all[found->count++] = process;
            }
            CALL(close, folder);
        }
    }
    count += send_to_descendants(among, signal);
    long marked = send_to_marked(proc, among, signal);
    CALL(close, proc);
    return marked == ABANDONED ? ABANDONED : count + marked;
}

/* Whether every process that the last search found is in the group's frozen cgroup. */
static int are_all_in_freezer(void) {
    for (const struct process *each = found->all; each < found->all + found->count; each++)
        if (each->whose && !each->is_reaper && !(each->whose & IN_FREEZER)) return 0;
    return found->count < MAX_PROCESSES;
}
