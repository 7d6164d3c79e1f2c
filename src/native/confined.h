/*
 * Starts a job that serves untrusted clients, with as few privileges as it needs to get ready.
 *
 *     bascule --confined FILE NAME ARGUMENTS...
 *
 * Capabilities and no_new_privs belong to a thread, so they must be set before Deno starts its threads.
 * The job gives up the remaining capabilities by changing its user (src/os/process/privileges.ts).
 */
#pragma once

#include <linux/capability.h>
#include <linux/prctl.h>
#include <linux/resource.h>

#include "guarded.h"
#include "inherited.h"
#include "runtime.h"

/* The job must read an executable of any owner, bind a port below 1024, and change its user. */
#define KEPT_CAPABILITIES (1U << CAP_DAC_OVERRIDE | 1U << CAP_NET_BIND_SERVICE | 1U << CAP_SETGID | 1U << CAP_SETUID)

__attribute__((noreturn)) static void run_confined(char **argv, char **environment) {
    const char *refused = "cannot give up privileges";
    /* Without CAP_SYS_NICE, this could be refused later. */
    give_up_priority();
    /* A unit may permit real-time scheduling without a capability. */
    CALL(prlimit64, 0, RLIMIT_RTPRIO, &(struct rlimit64){0});
    close_inherited();
    /* This also keeps root from regaining its capabilities in execve(2). */
    must(CALL(prctl, PR_SET_NO_NEW_PRIVS, 1), refused);
    if (CALL(geteuid, 0) == 0) {
        struct __user_cap_header_struct header = {_LINUX_CAPABILITY_VERSION_3, 0};
        struct __user_cap_data_struct held[2] = {0}, kept[2] = {0};
        CALL(capget, &header, held);
        kept[0].effective = kept[0].permitted = held[0].permitted & KEPT_CAPABILITIES;
        /* A unit that grants no capabilities may also forbid the call. */
        if (held[0].permitted | held[1].permitted) must(CALL(capset, &header, kept), refused);
    } else {
        /* Other users keep only their ambient capabilities in execve(2). A witness's unit forbids capset. */
        for (int each = 0; each < 64; each++)
            if (each != CAP_NET_BIND_SERVICE) CALL(prctl, PR_CAP_AMBIENT, PR_CAP_AMBIENT_LOWER, each);
    }
    run_in_session(argv, environment);
}
