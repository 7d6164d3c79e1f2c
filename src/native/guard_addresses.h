/* Removes the addresses of a group through rtnetlink(7). */
#pragma once

#include <linux/netlink.h>
#include <linux/rtnetlink.h>

#include "guard_cell.h"
#include "runtime.h"

#define AF_NETLINK 16
#define SOCK_RAW 3
#define LOOPBACK_INDEX 1
#define MAX_TAKEN 256

/* The kernel's description of each address that was removed from a frozen group. */
static union address {
    struct nlmsghdr header;
    char bytes[256];
} taken[MAX_TAKEN];
static size_t taken_count;

static int nibble(char digit) { return digit <= '9' ? digit - '0' : digit - 'a' + 10; }

static size_t from_hex(const char *hex, char *bytes, size_t room) {
    size_t size = 0;
    for (; hex[0] != 0 && hex[1] != 0 && size < room; hex += 2)
        bytes[size++] = (char)(16 * nibble(hex[0]) + nibble(hex[1]));
    return size;
}

static void send_to_kernel(const void *message, size_t size) {
    long fd = CALL(socket, AF_NETLINK, SOCK_RAW, NETLINK_ROUTE);
    CALL(write, fd, message, size);
    CALL(close, fd);
}

/* Sends the messages that the agent has prepared for "ip" and "route" resources. */
static void send_prepared(enum entry kind) {
    char message[128];
    EACH(kind, hex) send_to_kernel(message, from_hex(hex, message, sizeof message));
}

/* On the loopback interface an address is harmless, and LVS direct routing requires it. */
static int is_script_address(struct nlmsghdr *header) {
    struct ifaddrmsg *body = NLMSG_DATA(header);
    if (body->ifa_index == LOOPBACK_INDEX) return 0;
    int left = (int)IFA_PAYLOAD(header);
    for (struct rtattr *each = IFA_RTA(body); RTA_OK(each, left); each = RTA_NEXT(each, left)) {
        if (each->rta_type != IFA_ADDRESS) continue;
        EACH(SCRIPT_ADDRESS, hex) {
            char wanted[16];
            size_t size = from_hex(hex, wanted, sizeof wanted);
            if (size == RTA_PAYLOAD(each) && equal(RTA_DATA(each), wanted, size)) return 1;
        }
    }
    return 0;
}

static void send_address(union address *address, uint16_t type, uint16_t flags) {
    address->header.nlmsg_type = type;
    address->header.nlmsg_flags = NLM_F_REQUEST | flags;
    send_to_kernel(address, address->header.nlmsg_len);
}

/*
 * Removes the addresses that scripts such as IPaddr2 have added. They are looked up in the kernel,
 * because the script chooses the interface and the prefix.
 */
static void take_script_addresses(void) {
    static struct nlmsghdr answer[32768 / sizeof(struct nlmsghdr)];
    if (next_entry(SCRIPT_ADDRESS, NULL) == NULL) return;
    struct {
        struct nlmsghdr header;
        struct ifaddrmsg body;
    } request = {{sizeof request, RTM_GETADDR, NLM_F_REQUEST | NLM_F_DUMP, 0, 0}, {0, 0, 0, 0, 0}};
    long fd = CALL(socket, AF_NETLINK, SOCK_RAW, NETLINK_ROUTE), left;
    size_t first = taken_count;
    int is_done = CALL(write, fd, &request, sizeof request) < 0;
    while (!is_done && (left = CALL(read, fd, answer, sizeof answer)) > 0)
        for (struct nlmsghdr *each = answer; NLMSG_OK(each, left); each = NLMSG_NEXT(each, left)) {
            is_done |= each->nlmsg_type != RTM_NEWADDR;
            int fits = taken_count < MAX_TAKEN && each->nlmsg_len <= sizeof *taken;
            if (!is_done && fits && is_script_address(each)) memcpy(&taken[taken_count++], each, each->nlmsg_len);
        }
    CALL(close, fd);
    /* A removal during the dump could make the kernel skip another address. */
    for (size_t i = first; i < taken_count; i++) send_address(&taken[i], RTM_DELADDR, 0);
}

/* Restores the removed addresses with their labels and flags, unless their resource has stopped. */
static void restore_script_addresses(void) {
    for (size_t i = 0; i < taken_count; i++)
        if (is_script_address(&taken[i].header)) send_address(&taken[i], RTM_NEWADDR, NLM_F_CREATE | NLM_F_EXCL);
    taken_count = 0;
}
