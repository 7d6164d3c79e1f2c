/*
 * The first part of the single-file executable dist/bascule:
 *
 *     this launcher | the deno executable | glibc | the program's chunks | its main module | trailer
 *
 * The launcher maps the deno executable from its own file, and the dynamic loader, as the kernel
 * would for execve(2). It copies the main module into a sealed memory file and jumps to the loader
 * with the arguments that make deno run that module. As a result, nothing is unpacked to disk at
 * startup, all agents on a machine share the page cache, and no external copy of the program is
 * trusted. The process keeps its identity (signals, exit status, standard streams), and ps shows
 * the command as it was typed.
 *
 * The copy of glibc is optional, and is used only if the host's cannot run deno. Its loader is then
 * mapped from this file, and preloads its libraries from sealed memory files.
 *
 * If the first argument is --guard, --guarded, --reaped, --session or --survey, the launcher loads
 * nothing and runs guard.h, guarded.h or survey.h. The same applies to the options of confined.h and
 * fallbacks.h.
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

#include "confined.h"
#include "fallbacks.h"
#include "guard.h"
#include "guarded.h"
#include "host_libc.h"
#include "loading.h"
#include "runtime.h"
#include "survey.h"

#define MAX_SEGMENTS 32
#define MAX_LIBRARIES 8
#define OPTIONS_BYTES 1024
#define MAX_WORDS (OPTIONS_BYTES / 2) /* each word takes at least one letter and a NUL */
#define SEALS (F_SEAL_SEAL | F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_WRITE)

#ifndef MFD_NOEXEC_SEAL
#define MFD_NOEXEC_SEAL 8U
#endif

struct library {
    uint64_t offset, size; /* the size of an unused entry is 0 */
    char name[32];
};

/* The last bytes of the file; tools/compile/executable_file.ts writes the same layout. */
struct trailer {
    uint64_t deno_offset, deno_size;     /* offset is a multiple of 64 KiB */
    uint64_t bundle_offset, bundle_size;
    char options[OPTIONS_BYTES];         /* deno's arguments, NUL-separated, up to an empty string */
    char environment[OPTIONS_BYTES];     /* additional NAME=value entries, in the same format */
    char needed[OPTIONS_BYTES];          /* the libraries that deno needs, in the same format */
    uint64_t loader_offset;              /* a multiple of 64 KiB, or 0 without a copy of glibc */
    struct library libraries[MAX_LIBRARIES];
    uint64_t file_size;                  /* used to reject a truncated or extended copy */
    char magic[16];
};
static const char MAGIC[16] = "bascule-file-01";

#if defined(__x86_64__)
__asm__(".globl _start\n_start:\n xor %ebp,%ebp\n mov %rsp,%rdi\n and $-16,%rsp\n call launch\n hlt\n");
/* The ABI passes an atexit handler in rdx. There is none, so rdx is cleared. */
__attribute__((noreturn)) static void jump(uintptr_t entry, void *stack) {
    __asm__ volatile("mov %0,%%rsp\n xor %%edx,%%edx\n xor %%ebp,%%ebp\n jmp *%1"
                     : : "r"(stack), "r"(entry) : "rdx", "memory");
    __builtin_unreachable();
}
#elif defined(__aarch64__)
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

/*
 * Copies a part of the executable to a sealed, close-on-exec memory file, and appends its path to
 * `path`. MFD_NOEXEC_SEAL forbids only execve(2), so libraries work with vm.memfd_noexec = 2.
 */
static void publish(long fd, const char *name, uint64_t offset, uint64_t size, char *path) {
    long memory = syscall6(__NR_memfd_create, (long)name,
                           MFD_CLOEXEC | MFD_ALLOW_SEALING | MFD_NOEXEC_SEAL, 0, 0, 0, 0);
    if (memory == -22) /* EINVAL: a kernel before 6.3 */
        memory = syscall6(__NR_memfd_create, (long)name, MFD_CLOEXEC | MFD_ALLOW_SEALING, 0, 0, 0, 0);
    must(memory, "cannot create a memory file for the program");
    for (uint64_t left = size; left > 0;) {
        long n = must(syscall6(__NR_sendfile, memory, fd, (long)&offset, (long)left, 0, 0),
                      "cannot copy the program into memory");
        if (n == 0) fail(CUT, 0);
        left -= (uint64_t)n;
    }
    must(syscall6(__NR_fcntl, memory, F_ADD_SEALS, SEALS, 0, 0, 0), "cannot seal the program");
    append(path, "/proc/self/fd/");
    append(path, decimal((uint64_t)memory));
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

/* The runtime reserves this much address space at its start, although it uses little of it. */
#define ADDRESS_SPACE (38ULL << 30)

/* Names the setting that would make the runtime crash with a message about a bug of its own. */
static void check_memory_rules(uintptr_t page_bytes) {
    struct rlimit64 limit;
    if (CALL(prlimit64, 0, RLIMIT_AS, 0, &limit) == 0 && limit.rlim_cur < ADDRESS_SPACE)
        fail("the address space of this process is limited, and the program must reserve more than "
             "38 GiB of it. Remove the limit with \"ulimit -v unlimited\", or with LimitAS=infinity in "
             "a systemd unit. To limit the memory that is really used, set MemoryMax=", 0);
    long page = syscall6(__NR_mmap, 0, (long)page_bytes, PROT_READ | PROT_WRITE | PROT_EXEC,
                         MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (page == -EACCES || page == -EPERM)
        fail("this system denies executable memory, which the program needs. Under SELinux, run "
             "\"setsebool -P allow_execmem on\" on Debian, or \"setsebool -P deny_execmem off\" on RHEL. "
             "In a systemd unit, set MemoryDenyWriteExecute=no", 0);
    if (page > 0) CALL(munmap, page, page_bytes);
}

/* What the kernel has passed to this process. */
static long argc;
static char **argv, **environment;
static uintptr_t *auxiliary;

static struct trailer trailer;
static struct image runtime, loader;
static char bundle_path[PATH_BYTES];
/* "LD_PRELOAD=..." and an empty string if the bundled glibc is used. The main module undoes it. */
static char preload[PATH_BYTES];

/*
 * Runs the loader, which links deno and then jumps to `entry`. Its initial stack is ours, with
 * deno's arguments and variables added, and with an auxiliary vector that describes deno's image.
 */
__attribute__((noreturn)) static void run_loader(uintptr_t entry) {
    size_t variables = (size_t)((char **)auxiliary - environment) - 1, pairs = 0;
    while (auxiliary[2 * pairs] != AT_NULL) pairs++;
    size_t words = 1 + ((size_t)argc + MAX_WORDS + 3) + (variables + MAX_WORDS + 2) + 2 * (pairs + 1);
    uintptr_t *block = __builtin_alloca_with_align(words * sizeof *block, 128), *at = block + 1;
    *at++ = (uintptr_t)"deno";
    for (char *word = trailer.options; *word != 0; word += length(word) + 1) *at++ = (uintptr_t)word;
    *at++ = (uintptr_t)bundle_path;
    for (long i = 1; i < argc; i++) *at++ = (uintptr_t)argv[i];
    *block = (uintptr_t)(at - block - 1);
    *at++ = 0;
    for (size_t i = 0; i < variables; i++)
        if (!is_replaced(environment[i], trailer.environment) && !is_replaced(environment[i], preload))
            *at++ = (uintptr_t)environment[i];
    for (char *word = trailer.environment; *word != 0; word += length(word) + 1) *at++ = (uintptr_t)word;
    if (*preload != 0) *at++ = (uintptr_t)preload;
    *at++ = 0;
    for (size_t i = 0; i <= pairs; i++) {
        uintptr_t key = auxiliary[2 * i], value = auxiliary[2 * i + 1];
        if (key == AT_PHDR) value = runtime.headers;
        if (key == AT_PHNUM) value = runtime.header_count;
        if (key == AT_ENTRY) value = entry;
        if (key == AT_BASE) value = loader.base;
        *at++ = key;
        *at++ = value;
    }
    jump(loader.entry, block);
}

static void report_linked(void) { leave(0); }

/*
 * Lets the host's loader link deno in a child process. This takes some milliseconds, but finds
 * libraries wherever the host keeps them. The child has no exit signal, so it can be awaited even
 * if SIGCHLD is ignored.
 */
static int host_can_link(long loader_fd) {
    long child = CALL(clone, 0);
    if (child == 0) {
        load(loader_fd, 0, page_size(auxiliary), &loader);
        CALL(close, 1);
        CALL(close, 2);
        run_loader((uintptr_t)report_linked);
    }
    int status = -1;
    while (child > 0 && CALL(wait4, child, &status, __WALL) == -EINTR) {}
    return status == 0;
}

/* The host's glibc is preferred for its security updates and its name services. */
static int uses_host_libc(long loader_fd) {
    static const char NAME[] = "BASCULE_LIBC=";
    const char *choice = "";
    for (char **variable = environment; *variable != NULL; variable++)
        if (equal(*variable, NAME, sizeof NAME - 1)) choice = *variable + sizeof NAME - 1;
    if (same(choice, "bundled")) return 0;
    if (same(choice, "host")) return 1;
    if (*choice != 0) fail("BASCULE_LIBC must be \"host\" or \"bundled\"; correct or unset it", 0);
    if (trailer.loader_offset == 0) return 1;
    return is_glibc_loader(loader_fd) &&
           (has_libraries_beside(loader_fd, trailer.needed) || host_can_link(loader_fd));
}

static void load_bundled_libc(long fd) {
    if (trailer.loader_offset == 0) fail("this executable contains no copy of glibc; unset BASCULE_LIBC", 0);
    /* In secure-execution mode, the loader would ignore the paths in LD_PRELOAD. */
    for (const uintptr_t *pair = auxiliary; pair[0] != AT_NULL; pair += 2)
        if (pair[0] == AT_SECURE && pair[1] != 0)
            fail("the bundled glibc cannot be used with a set-user-ID bit or file capabilities; "
                 "remove them from the executable, or install glibc", 0);
    load(fd, trailer.loader_offset, page_size(auxiliary), &loader);
    append(preload, "LD_PRELOAD=");
    for (int i = 0; i < MAX_LIBRARIES && trailer.libraries[i].size != 0; i++) {
        const struct library *library = &trailer.libraries[i];
        if (i > 0) append(preload, ":");
        publish(fd, library->name, library->offset, library->size, preload);
    }
}

static void read_trailer(long fd) {
    uint64_t size = (uint64_t)must(CALL(lseek, fd, 0, 2), "cannot seek");
    if (size < sizeof trailer) fail(CUT, 0);
    read_fully(fd, &trailer, sizeof trailer, size - sizeof trailer);
    if (!equal(trailer.magic, MAGIC, sizeof MAGIC) || trailer.file_size != size ||
        trailer.options[OPTIONS_BYTES - 1] != 0 || trailer.environment[OPTIONS_BYTES - 1] != 0 ||
        trailer.needed[OPTIONS_BYTES - 1] != 0) fail(CUT, 0);
}

/* Called with the stack as the kernel left it: argc, argv, NULL, environment, NULL, auxiliary vector. */
__attribute__((noreturn, used)) void launch(uintptr_t *stack) {
    argc = (long)stack[0];
    argv = (char **)(stack + 1);
    environment = argv + argc + 1;
    if (argc == 3 && same(argv[1], "--guard")) guard(argv[2]);
    if (argc >= 7 && (same(argv[1], "--guarded") || same(argv[1], "--reaped"))) run_guarded(argv, environment);
    if (argc >= 4 && same(argv[1], "--session")) run_in_session(argv, environment);
    if (argc >= 4 && same(argv[1], "--confined")) run_confined(argv, environment);
    if (argc >= 2 && same(argv[1], "--survey")) survey(argv + 2);
    if (argc >= 5 && same(argv[1], "--as-user")) run_as_user(argv, environment);
    if (argc == 4 && same(argv[1], "--unmount-in")) unmount_in(argv[2], argv[3]);
    if (argc >= 3 && same(argv[1], "--links")) list_links(argv[2], argv + 3);

    load_in_real_time(environment);
    char **last = environment;
    while (*last != NULL) last++;
    auxiliary = (uintptr_t *)(last + 1);
    check_memory_rules(page_size(auxiliary));

    long fd = must(CALL(openat, AT_FDCWD, "/proc/self/exe", O_RDONLY | O_CLOEXEC),
                   "cannot open /proc/self/exe; is /proc mounted?");
    read_trailer(fd);
    load(fd, trailer.deno_offset, page_size(auxiliary), &runtime);
    long loader_fd = CALL(openat, AT_FDCWD, runtime.interpreter, O_RDONLY | O_CLOEXEC);
    if (uses_host_libc(loader_fd)) {
        must(loader_fd, "cannot open the system's dynamic loader; is glibc installed?");
        load(loader_fd, 0, page_size(auxiliary), &loader);
    } else load_bundled_libc(fd);
    CALL(close, loader_fd);
    publish(fd, "bascule.js", trailer.bundle_offset, trailer.bundle_size, bundle_path);
    CALL(close, fd);
    leave_lost_directory();
    run_loader(runtime.entry);
}
