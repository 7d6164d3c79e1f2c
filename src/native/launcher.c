/*
 * The first part of the single-file executable dist/bascule:
 *
 *     this launcher | the deno executable | the program's chunks | its main module | trailer
 *
 * The launcher maps the deno executable from its own file, and the dynamic loader, as the kernel
 * would for execve(2). It copies the main module into a sealed memory file and jumps to the loader
 * with the arguments that make deno run that module. As a result, nothing is unpacked to disk at
 * startup, all agents on a machine share the page cache, and no external copy of the program is
 * trusted. The process keeps its identity (signals, exit status, standard streams), and ps shows
 * the command as it was typed.
 *
 * If the first argument is --guard, --guarded, --reaped, --session or --survey, the launcher loads
 * nothing and runs guard.h, guarded.h or survey.h.
 *
 * The launcher does not use libc, because deno's libc must be the only one that this process
 * initializes.
 */
#include <asm/unistd.h>
#include <linux/auxvec.h>
#include <linux/elf.h>
#include <linux/fcntl.h>
#include <linux/memfd.h>
#include <linux/mman.h>
#include <stddef.h>
#include <stdint.h>

#include "guard.h"
#include "guarded.h"
#include "runtime.h"
#include "survey.h"

#define MAX_SEGMENTS 32
#define OPTIONS_BYTES 1024
#define MAX_WORDS (OPTIONS_BYTES / 2) /* each word takes at least one letter and a NUL */
#define SEALS (F_SEAL_SEAL | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE)

#ifndef MFD_NOEXEC_SEAL
#define MFD_NOEXEC_SEAL 8U
#endif

/* The last bytes of the file; tools/compile/executable_file.ts writes the same layout. */
struct trailer {
    uint64_t deno_offset, deno_size;     /* offset is a multiple of 64 KiB */
    uint64_t bundle_offset, bundle_size;
    char options[OPTIONS_BYTES];         /* deno's arguments, NUL-separated, up to an empty string */
    char environment[OPTIONS_BYTES];     /* additional NAME=value entries, in the same format */
    uint64_t file_size;                  /* used to reject a truncated or extended copy */
    char magic[16];
};
static const char MAGIC[16] = "bascule-file-01";

#if defined(__x86_64__)
#define MACHINE EM_X86_64
__asm__(".globl _start\n_start:\n xor %ebp,%ebp\n mov %rsp,%rdi\n and $-16,%rsp\n call launch\n hlt\n");
/* The ABI passes an atexit handler in rdx. There is none, so rdx is cleared. */
__attribute__((noreturn)) static void jump(uintptr_t entry, void *stack) {
    __asm__ volatile("mov %0,%%rsp\n xor %%edx,%%edx\n xor %%ebp,%%ebp\n jmp *%1"
                     : : "r"(stack), "r"(entry) : "rdx", "memory");
    __builtin_unreachable();
}
#elif defined(__aarch64__)
#define MACHINE EM_AARCH64
__asm__(".globl _start\n_start:\n mov x29,#0\n mov x30,#0\n mov x0,sp\n bl launch\n brk #0\n");
__attribute__((noreturn)) static void jump(uintptr_t entry, void *stack) {
    __asm__ volatile("mov sp,%0\n mov x0,#0\n mov x29,#0\n mov x30,#0\n br %1"
                     : : "r"(stack), "r"(entry) : "x0", "memory");
    __builtin_unreachable();
}
#endif

static const char CUT[] = "the executable file is damaged or truncated; reinstall bascule";

static void read_fully(long fd, void *to, uint64_t size, uint64_t offset) {
    for (uint64_t done = 0; done < size;) {
        long n = syscall6(__NR_pread64, fd, (long)to + (long)done, (long)(size - done),
                          (long)(offset + done), 0, 0);
        if (n == -4) continue; /* EINTR */
        must(n, "cannot read the executable file");
        if (n == 0) fail(CUT, 0);
        done += (uint64_t)n;
    }
}

/* A program image in memory. */
struct image {
    uintptr_t base, entry, headers;
    uint64_t header_count;
    char interpreter[256];
};

/* Kernels for aarch64 have pages of 4, 16 or 64 KiB, and mmap(2) requires multiples of that size. */
static uintptr_t page_size(const uintptr_t *auxiliary) {
    for (; auxiliary[0] != AT_NULL; auxiliary += 2)
        if (auxiliary[0] == AT_PAGESZ) return auxiliary[1];
    fail("the kernel does not report its page size", 0);
}

static void load(long fd, uint64_t file_offset, uintptr_t page_bytes, struct image *image) {
    const uintptr_t page_mask = page_bytes - 1;
    Elf64_Ehdr elf;
    Elf64_Phdr segments[MAX_SEGMENTS];
    read_fully(fd, &elf, sizeof elf, file_offset);
    if (!equal((char *)elf.e_ident, ELFMAG, SELFMAG) || elf.e_ident[EI_CLASS] != ELFCLASS64 ||
        elf.e_machine != MACHINE || elf.e_type != ET_DYN || elf.e_phnum > MAX_SEGMENTS ||
        elf.e_phentsize != sizeof(Elf64_Phdr))
        fail("the runtime or the system's loader is not a position-independent executable for this architecture", 0);
    read_fully(fd, segments, elf.e_phnum * sizeof(Elf64_Phdr), file_offset + elf.e_phoff);

    uint64_t low = UINT64_MAX, high = 0, align = page_bytes;
    image->interpreter[0] = 0;
    for (int i = 0; i < elf.e_phnum; i++) {
        Elf64_Phdr *s = &segments[i];
        if (s->p_type == PT_INTERP) {
            if (s->p_filesz > sizeof image->interpreter) fail("the loader's path is too long", 0);
            read_fully(fd, image->interpreter, s->p_filesz, file_offset + s->p_offset);
        }
        if (s->p_type != PT_LOAD) continue;
        if ((file_offset + s->p_offset - s->p_vaddr) & page_mask)
            fail("the runtime was linked for smaller pages than this kernel uses; boot a kernel with 4 KiB pages", 0);
        if (s->p_vaddr < low) low = s->p_vaddr;
        if (s->p_vaddr + s->p_memsz > high) high = s->p_vaddr + s->p_memsz;
        if (s->p_align > align) align = s->p_align;
    }
    low &= ~page_mask;
    high = (high + page_mask) & ~page_mask;
    uintptr_t area = (uintptr_t)must(
        syscall6(__NR_mmap, 0, (long)(high - low + align), PROT_NONE,
                 MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0), "cannot reserve memory");
    uintptr_t start = (area + align - 1) & ~(align - 1);
    if (start > area) syscall6(__NR_munmap, (long)area, (long)(start - area), 0, 0, 0, 0);
    uintptr_t area_end = area + (high - low) + align, end = start + (high - low);
    if (area_end > end) syscall6(__NR_munmap, (long)end, (long)(area_end - end), 0, 0, 0, 0);
    image->base = start - low;

    for (int i = 0; i < elf.e_phnum; i++) {
        Elf64_Phdr *s = &segments[i];
        if (s->p_type != PT_LOAD || s->p_memsz == 0) continue;
        int protection = (s->p_flags & PF_R ? PROT_READ : 0) | (s->p_flags & PF_W ? PROT_WRITE : 0) |
                         (s->p_flags & PF_X ? PROT_EXEC : 0);
        uintptr_t at = image->base + s->p_vaddr, page = at & ~page_mask;
        uintptr_t file_end = at + s->p_filesz, memory_end = at + s->p_memsz;
        uintptr_t mapped_end = page;
        if (s->p_filesz > 0) {
            must(syscall6(__NR_mmap, (long)page, (long)(file_end - page), protection,
                          MAP_PRIVATE | MAP_FIXED, fd,
                          (long)(file_offset + s->p_offset - (at - page))),
                 "cannot map the runtime");
            mapped_end = (file_end + page_mask) & ~page_mask;
        }
        if (memory_end > file_end) {
            /* Zero the rest of the last file-backed page, and map anonymous memory after it. */
            if (mapped_end > file_end) {
                if (!(s->p_flags & PF_W)) fail("the runtime has a read-only segment that needs zero filling", 0);
                memset((void *)file_end, 0, mapped_end - file_end);
            }
            uintptr_t last = (memory_end + page_mask) & ~page_mask;
            if (last > mapped_end)
                must(syscall6(__NR_mmap, (long)mapped_end, (long)(last - mapped_end), protection,
                              MAP_PRIVATE | MAP_FIXED | MAP_ANONYMOUS, -1, 0), "cannot map memory");
        }
        if (elf.e_phoff >= s->p_offset && elf.e_phoff < s->p_offset + s->p_filesz)
            image->headers = at + (elf.e_phoff - s->p_offset);
    }
    image->entry = image->base + elf.e_entry;
    image->header_count = elf.e_phnum;
}

/* Copies the main module to a sealed, close-on-exec memory file, and stores its path in `path`. */
static void publish_bundle(long fd, const struct trailer *t, char *path) {
    const char *name = "bascule.js";
    long memory = syscall6(__NR_memfd_create, (long)name,
                           MFD_CLOEXEC | MFD_ALLOW_SEALING | MFD_NOEXEC_SEAL, 0, 0, 0, 0);
    if (memory == -22) /* EINVAL: a kernel before 6.3 */
        memory = syscall6(__NR_memfd_create, (long)name, MFD_CLOEXEC | MFD_ALLOW_SEALING, 0, 0, 0, 0);
    must(memory, "cannot create a memory file for the program");
    int64_t offset = (int64_t)t->bundle_offset;
    for (uint64_t left = t->bundle_size; left > 0;) {
        long n = must(syscall6(__NR_sendfile, memory, fd, (long)&offset, (long)left, 0, 0),
                      "cannot copy the program into memory");
        if (n == 0) fail(CUT, 0);
        left -= (uint64_t)n;
    }
    must(syscall6(__NR_fcntl, memory, F_ADD_SEALS, SEALS, 0, 0, 0), "cannot seal the program");
    const char *prefix = "/proc/self/fd/";
    size_t at = length(prefix);
    memcpy(path, prefix, at);
    long divisor = 1;
    while (memory / divisor > 9) divisor *= 10;
    for (; divisor > 0; divisor /= 10) path[at++] = (char)('0' + memory / divisor % 10);
    path[at] = 0;
}

/* Whether `variable` (NAME=value) has the name of one of `added`. */
static int is_replaced(const char *variable, const char *added) {
    size_t name = 0;
    while (variable[name] != 0 && variable[name] != '=') name++;
    for (; *added != 0; added += length(added) + 1)
        if (length(added) > name && added[name] == '=' && equal(added, variable, name)) return 1;
    return 0;
}

/*
 * Deno fails to start if its working directory was removed or unmounted, or is inaccessible.
 * Relative paths cannot be resolved in such a directory anyway, so change to the root directory.
 */
static void leave_lost_directory(void) {
    static char path[4096];
    long size = syscall6(__NR_getcwd, (long)path, sizeof path, 0, 0, 0, 0);
    if (size < 0 || path[0] != '/' || syscall6(__NR_chdir, (long)".", 0, 0, 0, 0, 0) < 0)
        syscall6(__NR_chdir, (long)"/", 0, 0, 0, 0, 0);
}

/* Called with the stack as the kernel left it: argc, argv, NULL, environment, NULL, auxiliary vector. */
__attribute__((noreturn, used)) void launch(uintptr_t *stack) {
    static struct trailer t;
    static char bundle_path[64];
    static struct image runtime, loader;

    long argc = (long)stack[0];
    char **argv = (char **)(stack + 1), **environment = argv + argc + 1;
    if (argc == 3 && same(argv[1], "--guard")) guard(argv[2]);
    if (argc >= 7 && (same(argv[1], "--guarded") || same(argv[1], "--reaped"))) run_guarded(argv, environment);
    if (argc >= 4 && same(argv[1], "--session")) run_in_session(argv, environment);
    if (argc >= 2 && same(argv[1], "--survey")) survey(argv + 2);

    long fd = must(syscall6(__NR_openat, AT_FDCWD, (long)"/proc/self/exe", O_RDONLY | O_CLOEXEC,
                            0, 0, 0), "cannot open /proc/self/exe; is /proc mounted?");
    uint64_t size = (uint64_t)must(syscall6(__NR_lseek, fd, 0, 2, 0, 0, 0), "cannot seek");
    if (size < sizeof t) fail(CUT, 0);
    read_fully(fd, &t, sizeof t, size - sizeof t);
    if (!equal(t.magic, MAGIC, sizeof MAGIC) || t.file_size != size ||
        t.options[OPTIONS_BYTES - 1] != 0 || t.environment[OPTIONS_BYTES - 1] != 0) fail(CUT, 0);

    size_t variables = 0, pairs = 0;
    while (environment[variables] != NULL) variables++;
    uintptr_t *auxiliary = (uintptr_t *)(environment + variables + 1);
    while (auxiliary[2 * pairs] != AT_NULL) pairs++;

    load(fd, t.deno_offset, page_size(auxiliary), &runtime);
    uintptr_t entry = runtime.entry;
    if (runtime.interpreter[0] != 0) {
        long loader_fd = must(syscall6(__NR_openat, AT_FDCWD, (long)runtime.interpreter,
                                       O_RDONLY | O_CLOEXEC, 0, 0, 0),
                              "cannot open the system's dynamic loader; is glibc installed?");
        load(loader_fd, 0, page_size(auxiliary), &loader);
        syscall6(__NR_close, loader_fd, 0, 0, 0, 0, 0);
        entry = loader.entry;
    }
    publish_bundle(fd, &t, bundle_path);
    syscall6(__NR_close, fd, 0, 0, 0, 0, 0);
    leave_lost_directory();

    /*
     * Build deno's initial stack from ours. Add its arguments and environment variables, and make
     * the auxiliary vector describe deno's image.
     */
    size_t words = 1 + ((size_t)argc + MAX_WORDS + 3) + (variables + MAX_WORDS + 1) + 2 * (pairs + 1);
    uintptr_t *block = __builtin_alloca_with_align(words * sizeof *block, 128), *at = block + 1;
    *at++ = (uintptr_t)"deno";
    for (char *word = t.options; *word != 0; word += length(word) + 1) *at++ = (uintptr_t)word;
    *at++ = (uintptr_t)bundle_path;
    for (long i = 1; i < argc; i++) *at++ = (uintptr_t)argv[i];
    *block = (uintptr_t)(at - block - 1);
    *at++ = 0;
    for (size_t i = 0; i < variables; i++)
        if (!is_replaced(environment[i], t.environment)) *at++ = (uintptr_t)environment[i];
    for (char *word = t.environment; *word != 0; word += length(word) + 1) *at++ = (uintptr_t)word;
    *at++ = 0;
    for (size_t i = 0; i <= pairs; i++) {
        uintptr_t key = auxiliary[2 * i], value = auxiliary[2 * i + 1];
        if (key == AT_PHDR) value = runtime.headers;
        if (key == AT_PHNUM) value = runtime.header_count;
        if (key == AT_ENTRY) value = runtime.entry;
        if (key == AT_BASE) value = loader.base;
        *at++ = key;
        *at++ = value;
    }
    jump(entry, block);
}
