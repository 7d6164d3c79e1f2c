/* Finds a program by the rules of src/resource/process/program.ts. */
#pragma once

#include <asm/stat.h>
#include <linux/stat.h>

#include "runtime.h"

static int is_program(const char *path) {
    struct stat info;
    return CALL(newfstatat, AT_FDCWD, path, &info) == 0 && S_ISREG(info.st_mode) && info.st_mode & 0111;
}

/* Returns the path of an executable file, or NULL. A name without a slash is searched in PATH. */
static char *find_program(char *name, char **environment) {
    static char path[PATH_BYTES];
    for (const char *at = name; *at != 0; at++) if (*at == '/') return is_program(name) ? name : NULL;
    const char *rest = "";
    for (; *environment != NULL; environment++) if (equal(*environment, "PATH=", 5)) rest = *environment + 5;
    do {
        const char *directory = rest;
        while (*rest != 0 && *rest != ':') rest++;
        size_t size = (size_t)(rest - directory);
        if (size + length(name) + 3 > sizeof path) continue;
        memcpy(path, directory, size);
        if (size == 0) path[size++] = '.';
        path[size++] = '/';
        memcpy(path + size, name, length(name) + 1);
        if (is_program(path)) return path;
    } while (*rest++ != 0);
    return NULL;
}
