/*
 * Lists the processes of the machine for the agent (src/resource/process/survey.ts).
 *
 *     bascule --survey PID...      the environments of these processes are not read
 *
 * The output consists of words that end with NUL. For each process there is "PID PARENT START",
 * followed by its environment variables that begin with BASCULE_. The current directory is that of
 * the process being read, which tells the agent where a survey is blocked.
 */
#pragma once

#include <linux/mman.h>
#include <linux/prctl.h>

#include "inherited.h"
#include "runtime.h"

#define MARK_PREFIX "BASCULE_"
#define PID_LIMIT (4 * 1024 * 1024) /* PID_MAX_LIMIT of the kernel */

static char listing[16384];
static size_t listing_size;

static void flush_listing(void) {
    for (size_t done = 0; done < listing_size;)
        done += (size_t)must(CALL(write, 1, listing + done, listing_size - done), "cannot write");
    listing_size = 0;
}

static void list_byte(char byte) {
    if (listing_size == sizeof listing) flush_listing();
    listing[listing_size++] = byte;
}

static void list_text(const char *text) {
    while (*text != 0) list_byte(*text++);
}

static void list_number(const char *text, char separator) {
    list_text(decimal(number(text)));
    list_byte(separator);
}

static void list_marks(void) {
    static char bytes[8192];
    enum { MISMATCH = -1, WHOLE = sizeof MARK_PREFIX - 1 };
    long fd = CALL(openat, AT_FDCWD, "environ", O_RDONLY), size;
    int matched = 0;
    while ((size = CALL(read, fd, bytes, sizeof bytes)) > 0)
        for (long i = 0; i < size; i++) {
            if (matched == WHOLE) list_byte(bytes[i]);
            else if (matched == MISMATCH || bytes[i] != MARK_PREFIX[matched]) matched = MISMATCH;
            else if (++matched == WHOLE) list_text(MARK_PREFIX);
            if (bytes[i] == 0) matched = 0;
        }
    /* The process has exited during the reading, or has overwritten its environment. */
    if (matched == WHOLE) list_byte(0);
    CALL(close, fd);
}

/* Both files are opened through one directory, so a reused pid cannot mix two processes. */
static void list_process(long proc, const char *pid, char **skipped) {
    if (CALL(fchdir, proc) < 0 || CALL(chdir, pid) < 0) return;
    const char *state = NULL;
    for (const char *at = text_of(AT_FDCWD, "stat"); *at != 0; at++) if (*at == ')') state = at + 2;
    if (state == NULL || number(field(state, 6)) & PF_KTHREAD) return;
    list_number(pid, ' ');
    list_number(field(state, 1), ' ');
    list_number(field(state, 19), 0);
    while (*skipped != NULL) if (same(*skipped++, pid)) return;
    list_marks();
}

static void list_unseen(uint8_t *seen, char **skipped) {
    static char names[8192];
    long proc = must(CALL(openat, AT_FDCWD, "/proc", O_RDONLY), "cannot open /proc"), size;
    while ((size = must(CALL(getdents64, proc, names, sizeof names), "cannot read /proc")) > 0) {
        uint16_t step;
        for (char *at = names; at < names + size; at += step) {
            memcpy(&step, at + DIRENT_LENGTH, sizeof step);
            uint64_t pid = number(at + DIRENT_NAME);
            if (pid == 0 || pid >= PID_LIMIT || seen[pid / 8] & 1 << pid % 8) continue;
            seen[pid / 8] |= 1 << pid % 8;
            list_process(proc, at + DIRENT_NAME, skipped);
        }
    }
}

__attribute__((noreturn)) static void survey(char **skipped) {
    CALL(prctl, PR_SET_NAME, "process-survey");
    CALL(prctl, PR_SET_PDEATHSIG, SIGKILL);
    close_inherited();
    give_up_priority();
    long seen = CALL(mmap, 0, PID_LIMIT / 8, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1);
    must(seen, "out of memory");
    /* The second pass finds the child of a process that forked and exited during the first one. */
    for (int pass = 0; pass < 2; pass++) list_unseen((uint8_t *)seen, skipped);
    flush_listing();
    leave(0);
}
