/*
 * A tiny guest, which QEMU loads as a Multiboot kernel. It boots in a fraction of a second and sleeps
 * between timer ticks, so it is cheap to emulate.
 *
 * It writes numbered records to its IDE disk, one in each sector, and reports each on the serial port
 * after flushing it. It answers pings for host 50, and powers off when the power button is pressed.
 * It sends no packet of its own, so a switch learns of a migration only from QEMU's announcement.
 */
#include <stdint.h>

__asm__(
    ".long 0x1badb002, 0, -0x1badb002\n"
    ".globl _start\n"
    "_start: mov $0x90000, %esp; lgdt gdt_pointer; call run\n"
    "tick: iret\n"
    "gdt: .quad 0, 0x00cf9b000000ffff, 0x00cf93000000ffff\n"
    "gdt_pointer: .word 23; .long gdt\n");
extern char tick[];

enum { SERIAL = 0x3f8, IDE = 0x1f0, ACPI = 0x600, TICKS_PER_RECORD = 5 };
enum { READ = 0x20, WRITE = 0x30, FLUSH = 0xe7, POWER_BUTTON = 0x100, POWER_OFF = 0x2000 };
enum { SECTORS_LEFT = IDE + 2, STATUS = IDE + 7, BUSY = 0x80, WANTS_DATA = 8, FAILED = 1 };
/* Pages of 256 bytes in the memory of the NE2000 card. */
enum { SEND_PAGE = 0x40, RING_START = 0x46, RING_END = 0x80 };

#define OUT(type, port, value) __asm__ volatile("out %0, %1" : : "a"((type)(value)), "d"((uint16_t)(port)))
#define IN(type, port) ({ type value; __asm__ volatile("in %1, %0" : "=a"(value) : "d"((uint16_t)(port))); value; })
#define OUT8(port, value) OUT(uint8_t, port, value)

static const uint8_t MAC[6] = {0x52, 0x54, 0, 0, 0, 0x50}, HOST = 50;
static uint16_t card;

static void print_number(uint32_t number) {
    if (number >= 10) print_number(number / 10);
    OUT8(SERIAL, '0' + number % 10);
}

static void report(const char *word, uint32_t number) {
    while (*word) OUT8(SERIAL, *word++);
    OUT8(SERIAL, ' ');
    print_number(number);
    OUT8(SERIAL, '\n');
}

static void copy(uint8_t *to, const uint8_t *from, int length) {
    while (length--) *to++ = *from++;
}

static void start_interrupts(void) {
    static uint64_t gates[48];
    uint64_t handler = (uint32_t)tick;
    for (int i = 32; i < 48; i++) gates[i] = (handler & 0xffff) | 0x8e0000080000 | (handler >> 16) << 48;
    struct __attribute__((packed)) { uint16_t limit; void *base; } table = {sizeof gates - 1, gates};
    __asm__ volatile("lidt %0" : : "m"(table) : "memory");
    /* Both controllers end interrupts automatically. Only the timer and the disk are enabled. */
    static const uint8_t steps[][2] = {
        {0x20, 0x11}, {0x21, 32}, {0x21, 4}, {0x21, 3}, {0x21, 0xfa},
        {0xa0, 0x11}, {0xa1, 40}, {0xa1, 2}, {0xa1, 3}, {0xa1, 0xbf},
        {0x43, 0x34}, {0x40, 1193182 / TICKS_PER_SECOND & 0xff}, {0x40, 1193182 / TICKS_PER_SECOND >> 8},
    };
    for (unsigned i = 0; i < sizeof steps / 2; i++) OUT8(steps[i][0], steps[i][1]);
    OUT8(0x3f6, 0);
}

static uint32_t pci_read(int slot, int offset) {
    OUT(uint32_t, 0xcf8, 0x80000000 | slot << 11 | offset);
    return IN(uint32_t, 0xcfc);
}

static void start_card(void) {
    for (int slot = 0; slot < 32; slot++)
        if (pci_read(slot, 0) == 0x802910ec) card = pci_read(slot, 0x10) & ~3;
    static const uint8_t steps[][2] = {
        {0, 0x21}, {14, 0x48}, {12, 0x1c}, {1, RING_START}, {2, RING_END}, {3, RING_START},
        {4, SEND_PAGE}, {0, 0x61}, {7, RING_START}, {0, 0x22},
    };
    for (unsigned i = 0; i < sizeof steps / 2; i++) OUT8(card + steps[i][0], steps[i][1]);
}

static void address_card(int page, int length) {
    OUT8(card + 8, 0);
    OUT8(card + 9, page);
    OUT8(card + 10, length);
    OUT8(card + 11, 0);
}

static void answer(uint8_t *frame, int length) {
    uint8_t address[4];
    copy(address, frame + (frame[13] == 6 ? 38 : 30), 4);
    if (frame[12] == 8 && frame[13] == 6 && frame[21] == 1 && frame[41] == HOST) {
        frame[21] = 2;
        copy(frame + 32, frame + 22, 10);
        copy(frame + 22, MAC, 6);
        copy(frame + 28, address, 4);
    } else if (frame[12] == 8 && frame[23] == 1 && frame[33] == HOST && frame[34] == 8) {
        copy(frame + 30, frame + 26, 4);
        copy(frame + 26, address, 4);
        uint32_t sum = (frame[36] << 8 | frame[37]) + 0x800;
        sum += sum >> 16;
        frame[34] = 0, frame[36] = sum >> 8, frame[37] = sum;
    } else return;
    copy(frame, frame + 6, 6);
    copy(frame + 6, MAC, 6);
    address_card(SEND_PAGE, length);
    for (int i = 0; i < length; i++) OUT8(card + 16, frame[i]);
    OUT8(card + 5, length);
    OUT8(card + 6, 0);
    OUT8(card, 0x26);
}

/* Waits for an interrupt, and answers the packets that have arrived. */
static void idle(void) {
    __asm__ volatile("sti; hlt; cli");
    for (;;) {
        OUT8(card, 0x62);
        uint8_t end = IN(uint8_t, card + 7), packet[128];
        OUT8(card, 0x22);
        uint8_t page = IN(uint8_t, card + 3);
        if (page == end) return;
        address_card(page, sizeof packet);
        for (unsigned i = 0; i < sizeof packet; i++) packet[i] = IN(uint8_t, card + 16);
        OUT8(card + 3, packet[1]);
        if (packet[3] == 0 && packet[2] <= sizeof packet) answer(packet + 4, packet[2] - 4);
    }
}

/*
 * Waits until these bits of a register have this value, and the disk is not busy. The busy flag alone is
 * not enough: QEMU clears it for a failed request just before it pauses the guest to retry that request.
 */
static void await_disk(uint32_t sector, int port, int mask, int value) {
    while ((IN(uint8_t, port) & mask) != value && !(IN(uint8_t, STATUS) & FAILED)) idle();
    while (IN(uint8_t, STATUS) & BUSY) idle();
    if (IN(uint8_t, STATUS) & FAILED) report("error", sector);
}

/* A record is its number in every word of the sector with that number. Returns the word read. */
static uint32_t disk(int command, uint32_t sector) {
    uint32_t word = 0;
    OUT8(IDE + 6, 0xe0);
    OUT8(SECTORS_LEFT, command != FLUSH);
    for (int i = 0; i < 3; i++) OUT8(IDE + 3 + i, sector >> 8 * i);
    OUT8(IDE + 7, command);
    if (command != FLUSH) await_disk(sector, STATUS, WANTS_DATA, WANTS_DATA);
    for (int i = 0; i < 128 && command == READ; i++) word = IN(uint32_t, IDE);
    for (int i = 0; i < 128 && command == WRITE; i++) OUT(uint32_t, IDE, sector);
    await_disk(sector, SECTORS_LEFT, 0xff, 0);
    return word;
}

void run(void) {
    start_interrupts();
    start_card();
    OUT(uint16_t, ACPI + 2, POWER_BUTTON);
    uint32_t last = 0;
    for (uint32_t step = 1 << 15; step > 0; step /= 2)
        if (disk(READ, last + step) != 0) last += step;
    report("boot", last);
    while (!(IN(uint16_t, ACPI) & POWER_BUTTON)) {
        /* Either another copy of the guest has written, or a record was lost. */
        if (disk(READ, last) != last || disk(READ, last + 1) != 0) report("stale", last);
        disk(WRITE, ++last);
        disk(FLUSH, last);
        report("record", last);
        for (int i = 0; i < TICKS_PER_RECORD; i++) idle();
    }
    report("shutdown", last);
    for (;;) OUT(uint16_t, ACPI + 4, POWER_OFF);
}
