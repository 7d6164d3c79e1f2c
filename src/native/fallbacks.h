/*
 * Operations that BusyBox's setpriv, umount and find do not have.
 *
 *     bascule --as-user "UID GID GROUP..." FILE NAME ARGUMENTS...
 *     bascule --unmount-in PID PATH
 *     bascule --links targets|devices|both PATTERN...
 *
 * --links examines the links in /proc to open files, mapped files and directories of processes. A
 * pattern is "=TARGET" or "^PREFIX". It prints "LINK TARGET", "DEVICE LINK", or first one and then
 * the other for all matches (src/resource/mount/file_users.ts).
 */
#pragma once

#include <asm/stat.h>
#include <linux/limits.h>
#include <linux/sched.h>

#include "guarded.h"
#include "runtime.h"
#include "survey.h"

#define UMOUNT_NOFOLLOW 8

__attribute__((noreturn)) static void run_as_user(char **argv, char **environment) {
    const char *ids = argv[2], *refused = "cannot change the user; run the agent as root";
    uint32_t groups[NGROUPS_MAX];
    int count = 0;
    for (const char *at = field(ids, 2); *at != 0 && count < NGROUPS_MAX; at = field(at, 1))
        groups[count++] = (uint32_t)number(at);
    must(CALL(setgroups, count, groups), refused);
    must(CALL(setgid, number(field(ids, 1))), refused);
    must(CALL(setuid, number(ids)), refused);
    become(argv + 3, environment);
}

static void join_path(char *path, const char *directory, const char *name) {
    path[0] = 0;
    append(path, directory);
    append(path, "/");
    append(path, name);
}

/* nsenter(1) is no substitute, because it would run the umount of the container, if there is one. */
__attribute__((noreturn)) static void unmount_in(const char *pid, const char *path) {
    const char *refused = "cannot enter the mount namespace";
    char file[PATH_BYTES];
    join_path(file, "/proc", pid);
    append(file, "/ns/mnt");
    must(CALL(setns, must(CALL(openat, AT_FDCWD, file, O_RDONLY), refused), CLONE_NEWNS), refused);
    long result = CALL(umount2, path, UMOUNT_NOFOLLOW);
    if (result == -EBUSY) fail("the file system is busy in another mount namespace", 0);
    must(result, "cannot unmount the file system in another mount namespace");
    leave(0);
}

static char **link_patterns;
static int lists_devices;

static int is_wanted(const char *target) {
    for (char **pattern = link_patterns; *pattern != NULL; pattern++)
        if (**pattern == '=' ? same(target, *pattern + 1)
                             : **pattern == '^' && equal(target, *pattern + 1, length(*pattern + 1))) return 1;
    return 0;
}

static void list_link(const char *link) {
    char target[PATH_BYTES];
    long size = CALL(readlinkat, AT_FDCWD, link, target, sizeof target - 1);
    if (size < 0) return;
    target[size] = 0;
    if (!is_wanted(target)) return;
    struct stat info = {0};
    if (lists_devices && CALL(newfstatat, AT_FDCWD, link, &info, 0) < 0) return;
    list_text(lists_devices ? decimal(info.st_dev) : link);
    list_byte(' ');
    /* A line break in a file name must not start a line about another process. */
    for (const char *at = lists_devices ? link : target; *at != 0; at++) list_byte(*at == '\n' ? '?' : *at);
    list_byte('\n');
    /* The next link may block forever. */
    flush_listing();
}

static void for_each_entry(const char *directory, void (*visit)(const char *path)) {
    char names[8192], path[PATH_BYTES];
    long fd = CALL(openat, AT_FDCWD, directory, O_RDONLY), size;
    while ((size = CALL(getdents64, fd, names, sizeof names)) > 0) {
        uint16_t step;
        for (char *at = names; at < names + size; at += step) {
            memcpy(&step, at + DIRENT_LENGTH, sizeof step);
            join_path(path, directory, at + DIRENT_NAME);
            visit(path);
        }
    }
    CALL(close, fd);
}

static void list_links_of(const char *process) {
    static const char *const LINKS[] = {"cwd", "root", "exe"}, *const FOLDERS[] = {"fd", "map_files"};
    char path[PATH_BYTES];
    if (number(process + length("/proc/")) == 0) return;
    for (size_t i = 0; i < sizeof LINKS / sizeof *LINKS; i++) {
        join_path(path, process, LINKS[i]);
        list_link(path);
    }
    for (size_t i = 0; i < sizeof FOLDERS / sizeof *FOLDERS; i++) {
        join_path(path, process, FOLDERS[i]);
        for_each_entry(path, list_link);
    }
}

/* Devices come last, because only they need an answer from the file system. */
__attribute__((noreturn)) static void list_links(const char *what, char **patterns) {
    link_patterns = patterns;
    if (!same(what, "devices")) for_each_entry("/proc", list_links_of);
    lists_devices = 1;
    if (!same(what, "targets")) for_each_entry("/proc", list_links_of);
    leave(0);
}
