/*
 * The memory that the agent shares with the guard of a group. src/resource/guard/cell.ts must have
 * the same layout.
 */
#include <linux/errno.h>
#include <linux/time.h>

#define CALL(name, ...) CALL6(__NR_##name, __VA_ARGS__, 0, 0, 0, 0, 0, 0)
#define CALL6(n, a, b, c, d, e, f, ...) \
    syscall6(n, (long)(a), (long)(b), (long)(c), (long)(d), (long)(e), (long)(f))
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

static int same(const char *a, const char *b) { return equal(a, b, length(b) + 1); }

static uint64_t number(const char *text) {
    uint64_t value = 0;
    for (; *text >= '0' && *text <= '9'; text++) value = 10 * value + (uint64_t)(*text - '0');
    return value;
}

/* Valid until the next call. */
static const char *decimal(uint64_t value) {
    static char digits[24];
    char *at = digits + sizeof digits - 1;
    do *--at = (char)('0' + value % 10); while ((value /= 10) != 0);
    return at;
}

/* What follows so many blanks. */
static const char *field(const char *text, int index) {
    while (index > 0 && *text != 0) index -= *text++ == ' ';
    return text;
}

static int64_t now(void) {
    struct __kernel_timespec time = {0, 0};
    CALL(clock_gettime, CLOCK_BOOTTIME, &time);
    return time.tv_sec * 1000 + time.tv_nsec / 1000000;
}

__attribute__((noreturn)) static void leave(int code) { for (;;) CALL(exit_group, code); }
static void block_signals(uint64_t set) { CALL(rt_sigprocmask, SIG_SETMASK, &set, 0, sizeof set); }
static void nap(void) { CALL(nanosleep, (&(struct __kernel_timespec){0, 10000000})); }

/* Writes to a file of the kernel; gives -errno when that fails. */
static long put(const char *directory, const char *name, const char *text) {
    long folder = CALL(openat, AT_FDCWD, directory, O_PATH | O_CLOEXEC);
    if (folder < 0) return folder;
    long fd = CALL(openat, folder, name, O_WRONLY | O_CLOEXEC);
    CALL(close, folder);
    if (fd < 0) return fd;
    long result = CALL(write, fd, text, length(text));
    CALL(close, fd);
    return result;
}

/* Good until the next call; empty when it cannot be read. */
static const char *text_of(long folder, const char *name) {
    static char text[8192];
    long fd = CALL(openat, folder, name, O_RDONLY), size = CALL(read, fd, text, sizeof text - 1);
    CALL(close, fd);
    text[size < 0 ? 0 : size] = 0;
    return text;
}
