/* The replacement for libc: system calls, strings, errors, the clock and small kernel files. */
#pragma once

#include <asm/unistd.h>
#include <linux/errno.h>
#include <linux/fcntl.h>
#include <linux/signal.h>
#include <linux/time.h>
#include <stddef.h>
#include <stdint.h>

#if defined(__x86_64__)
static long syscall6(long n, long a, long b, long c, long d, long e, long f) {
    long result;
    register long r10 __asm__("r10") = d;
    register long r8 __asm__("r8") = e;
    register long r9 __asm__("r9") = f;
    __asm__ volatile("syscall" : "=a"(result)
                     : "a"(n), "D"(a), "S"(b), "d"(c), "r"(r10), "r"(r8), "r"(r9)
                     : "rcx", "r11", "memory");
    return result;
}
#elif defined(__aarch64__)
/* Without this, gcc would call a library function for the guard's compare-and-exchange. */
#pragma GCC target("no-outline-atomics")
static long syscall6(long n, long a, long b, long c, long d, long e, long f) {
    register long x8 __asm__("x8") = n;
    register long x0 __asm__("x0") = a;
    register long x1 __asm__("x1") = b;
    register long x2 __asm__("x2") = c;
    register long x3 __asm__("x3") = d;
    register long x4 __asm__("x4") = e;
    register long x5 __asm__("x5") = f;
    __asm__ volatile("svc #0" : "+r"(x0)
                     : "r"(x8), "r"(x1), "r"(x2), "r"(x3), "r"(x4), "r"(x5) : "memory");
    return x0;
}
#else
#error "the launcher supports only x86-64 and aarch64"
#endif

#define CALL(name, ...) CALL6(__NR_##name, __VA_ARGS__, 0, 0, 0, 0, 0, 0)
#define CALL6(n, a, b, c, d, e, f, ...) \
    syscall6(n, (long)(a), (long)(b), (long)(c), (long)(d), (long)(e), (long)(f))
#define PATH_BYTES 4096

/* Constants for reading /proc that the kernel's headers do not export. */
#define PF_FORKNOEXEC 0x40
#define PF_KTHREAD 0x200000
enum { DIRENT_LENGTH = 16, DIRENT_NAME = 19 }; /* offsets in struct linux_dirent64 */

/* gcc may emit calls to these two functions even in freestanding code. */
void *memcpy(void *to, const void *from, size_t size) {
    for (size_t i = 0; i < size; i++) ((volatile char *)to)[i] = ((const char *)from)[i];
    return to;
}
void *memset(void *to, int value, size_t size) {
    for (size_t i = 0; i < size; i++) ((volatile char *)to)[i] = (char)value;
    return to;
}
static size_t length(const char *text) {
    size_t size = 0;
    while (text[size] != 0) size++;
    return size;
}
static int equal(const char *a, const char *b, size_t size) {
    for (size_t i = 0; i < size; i++) if (a[i] != b[i]) return 0;
    return 1;
}

static void print(const char *text) { syscall6(__NR_write, 2, (long)text, (long)length(text), 0, 0, 0); }

/* Prints an error and exits with 126, the shell's code for a command that cannot be executed. */
__attribute__((noreturn)) static void fail(const char *what, long error) {
    char digits[24];
    size_t at = sizeof digits;
    digits[--at] = 0;
    print("bascule: ");
    print(what);
    if (error < 0) {
        unsigned long code = (unsigned long)-error;
        do digits[--at] = (char)('0' + code % 10); while ((code /= 10) != 0);
        print(", errno ");
        print(digits + at);
    }
    print("\n");
    for (;;) syscall6(__NR_exit_group, 126, 0, 0, 0, 0, 0);
}
static long must(long result, const char *what) {
    if (result < 0 && result >= -4095) fail(what, result);
    return result;
}

/* Appends to a path, up to the end of the line. */
static void append(char *path, const char *text) {
    size_t size = length(path);
    while (*text != 0 && *text != '\n' && size < PATH_BYTES - 1) path[size++] = *text++;
    path[size] = 0;
}

static int same(const char *a, const char *b) { return equal(a, b, length(b) + 1); }

static uint64_t number(const char *text) {
    uint64_t value = 0;
    for (; *text >= '0' && *text <= '9'; text++) value = 10 * value + (uint64_t)(*text - '0');
    return value;
}

/* Formats a number. The result is valid until the next call. */
static const char *decimal(uint64_t value) {
    static char digits[24];
    char *at = digits + sizeof digits - 1;
    do *--at = (char)('0' + value % 10); while ((value /= 10) != 0);
    return at;
}

/* Returns the text from the field with this index onward. Fields are separated by single spaces. */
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

/* Writes to an existing file, such as a cgroup attribute. Returns -errno on failure. */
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

/* Reads a small file, or returns "" on failure. The result is valid until the next call. */
static const char *text_of(long folder, const char *name) {
    static char text[8192];
    long fd = CALL(openat, folder, name, O_RDONLY), size = CALL(read, fd, text, sizeof text - 1);
    CALL(close, fd);
    text[size < 0 ? 0 : size] = 0;
    return text;
}
