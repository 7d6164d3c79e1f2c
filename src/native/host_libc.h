/*
 * Examines the host's glibc without running it. Once a dynamic loader runs, it ends the process if
 * a library is missing or too old, and the launcher can no longer fall back to its own copy.
 */
#pragma once

#include <linux/elf.h>

#include "runtime.h"

/* The newest symbol version that deno requires. A test compares it with the deno executable. */
#define REQUIRED_GLIBC "GLIBC_2.27"
#define SECTION_OF_VERSIONS 0x6ffffffd /* SHT_GNU_verdef */
#define MAX_SECTIONS 128

#if defined(__x86_64__)
#define MACHINE EM_X86_64
#else
#define MACHINE EM_AARCH64
#endif

/* Elf64_Verdef in the Linux Standard Base, "Symbol Versioning". */
struct version_definition {
    uint16_t revision, flags, index, count;
    uint32_t hash, names, next;
};

/* The hash function of the System V ABI. */
static uint32_t elf_hash(const char *name) {
    uint32_t hash = 0;
    for (; *name != 0; name++) {
        hash = (hash << 4) + (unsigned char)*name;
        hash = (hash ^ (hash >> 24 & 0xf0)) & 0x0fffffff;
    }
    return hash;
}

/* Whether a file is a shared object for this architecture that defines a symbol version. */
static int defines_version(long fd, const char *version) {
    Elf64_Ehdr elf;
    Elf64_Shdr sections[MAX_SECTIONS];
    char table[4096];
    if (CALL(pread64, fd, &elf, sizeof elf, 0) != sizeof elf ||
        !equal((char *)elf.e_ident, ELFMAG, SELFMAG) || elf.e_ident[EI_CLASS] != ELFCLASS64 ||
        elf.e_machine != MACHINE || elf.e_type != ET_DYN) return 0;
    long count = CALL(pread64, fd, sections, sizeof sections, elf.e_shoff) / (long)sizeof *sections;
    for (long i = 0; i < count && i < elf.e_shnum; i++) {
        if (sections[i].sh_type != SECTION_OF_VERSIONS) continue;
        long size = CALL(pread64, fd, table, sizeof table, sections[i].sh_offset);
        struct version_definition entry = {.next = 1};
        for (long at = 0; entry.next != 0 && at + (long)sizeof entry <= size; at += entry.next) {
            memcpy(&entry, table + at, sizeof entry);
            if (entry.hash == elf_hash(version)) return 1;
        }
    }
    return 0;
}

/* Musl, gcompat and NixOS install other programs under the name of glibc's loader. */
static int is_glibc_loader(long fd) { return defines_version(fd, "GLIBC_PRIVATE"); }

/* Opens the directory that contains an open file, after symbolic links. */
static long directory_of(long fd) {
    char link[PATH_BYTES], path[PATH_BYTES];
    link[0] = 0;
    append(link, "/proc/self/fd/");
    append(link, decimal((uint64_t)fd));
    long size = CALL(readlinkat, AT_FDCWD, link, path, sizeof path - 1);
    if (size < 0) return size;
    while (size > 0 && path[size - 1] != '/') size--;
    path[size] = 0;
    return CALL(openat, AT_FDCWD, path, O_PATH | O_CLOEXEC);
}

/*
 * Whether a recent libc and the other libraries are in the loader's directory, as on most
 * distributions. `names` is NUL-separated, up to an empty string.
 */
static int has_libraries_beside(long loader_fd, const char *names) {
    long folder = directory_of(loader_fd);
    long libc = CALL(openat, folder, "libc.so.6", O_RDONLY | O_CLOEXEC);
    int found = defines_version(libc, REQUIRED_GLIBC);
    for (; found && *names != 0; names += length(names) + 1)
        found = CALL(faccessat, folder, names, 4 /* R_OK */) == 0;
    CALL(close, libc);
    CALL(close, folder);
    return found;
}
