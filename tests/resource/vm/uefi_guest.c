/*
 * A tiny UEFI application, which OVMF loads in the place of a kernel. It keeps one counter in a UEFI
 * variable and one in the non-volatile memory of its TPM 2.0.
 *
 * At boot it reports both on the serial port. Each key that is pressed increments both, so a test decides
 * when the state changes. It powers off when the power button is pressed. The positions in the tables
 * are those of the UEFI specification, and the commands those of the TPM 2.0 library specification.
 */
#include <stdint.h>

typedef uint64_t __attribute__((ms_abi)) (*Service)();
enum { KEYBOARD = 6, RUNTIME = 11, BOOT = 12, READ_KEY = 1, SUBMIT_COMMAND = 3 };
enum { GET_VARIABLE = 9, SET_VARIABLE = 11, SET_WATCHDOG = 32, LOCATE_PROTOCOL = 40, LASTING = 7 };
enum { NV_DEFINE = 0x12a, NV_WRITE = 0x137, NV_READ = 0x14e, OWNER = 0x40000001, INDEX = 0x1000050 };
enum { SERIAL = 0x3f8, ACPI = 0xb000, POWER_BUTTON = 0x100, POWER_OFF = 0x2000 };

#define OUT(type, port, value) __asm__ volatile("out %0, %1" : : "a"((type)(value)), "d"((uint16_t)(port)))
#define IN(type, port) ({ type value; __asm__ volatile("in %1, %0" : "=a"(value) : "d"((uint16_t)(port))); value; })

static const uint32_t TCG2[] = {0x607f766c, 0x42be7455, 0xd7e40b93, 0x0f72b26d}, VENDOR[] = {1, 2, 3, 4};
static Service *tpm;
static uint8_t command[64], reply[64];
static uint64_t length;

static void report(const char *word, uint8_t number) {
    while (*word) OUT(uint8_t, SERIAL, *word++);
    OUT(uint8_t, SERIAL, ' ');
    for (int unit = 100; unit > 0; unit /= 10) OUT(uint8_t, SERIAL, '0' + number / unit % 10);
    OUT(uint8_t, SERIAL, '\n');
}

static void put(int bytes, uint64_t value) {
    while (bytes--) command[length++] = value >> 8 * bytes;
}

/* Runs a command on an index of one byte, with the owner's empty password. Returns the byte read, or 0. */
static uint8_t tpm_run(uint32_t code, uint8_t value) {
    length = 0;
    put(2, 0x8002), put(4, 0), put(4, code), put(4, OWNER);
    if (code != NV_DEFINE) put(4, INDEX);
    put(4, 9), put(4, 0x40000009), put(5, 0);
    if (code == NV_DEFINE) put(2, 0), put(2, 14), put(4, INDEX), put(2, 11), put(4, 0x20002), put(2, 0), put(2, 1);
    if (code == NV_WRITE) put(2, 1), put(1, value), put(2, 0);
    if (code == NV_READ) put(2, 1), put(2, 0);
    command[5] = length;
    return tpm[SUBMIT_COMMAND](tpm, length, command, sizeof reply, reply) || reply[8] || reply[9] ? 0 : reply[16];
}

__attribute__((ms_abi)) void run(void *image, Service **system) {
    uint8_t count = 0;
    uint64_t size = 1, key;
    system[BOOT][SET_WATCHDOG](0L, 0L, 0L, 0L);
    system[BOOT][LOCATE_PROTOCOL](TCG2, 0L, &tpm);
    system[RUNTIME][GET_VARIABLE](u"Count", VENDOR, 0L, &size, &count);
    tpm_run(NV_DEFINE, 0);
    OUT(uint16_t, ACPI + 2, POWER_BUTTON);
    report("variable", count);
    report("tpm", tpm_run(NV_READ, 0));
    while (!(IN(uint16_t, ACPI) & POWER_BUTTON)) {
        __asm__ volatile("hlt");
        if (system[KEYBOARD][READ_KEY](system[KEYBOARD], &key) != 0) continue;
        count++;
        system[RUNTIME][SET_VARIABLE](u"Count", VENDOR, LASTING, 1L, &count);
        tpm_run(NV_WRITE, tpm_run(NV_READ, 0) + 1);
        report("counted", count);
    }
    for (;;) OUT(uint16_t, ACPI + 4, POWER_OFF);
}
