/**
 * Removes the privileges of a process that is about to serve untrusted clients. The launcher has
 * already removed those that the process did not need to get ready (`src/native/confined.h`).
 *
 * @module
 */
import { check, libc } from "../libc.ts";
import { SIGNAL } from "./process.ts";

/** The user nobody and its group. The number needs no entry in /etc/passwd. */
export const NOBODY = 65534;

const PR_SET_PDEATHSIG = 1;
const PR_SET_DUMPABLE = 4;
const PR_SET_NO_NEW_PRIVS = 38;

/** Unlike the system calls, these functions change all threads. */
const calls = Deno.dlopen("libc.so.6", {
  setgroups: { parameters: ["usize", "pointer"], result: "i32" },
  setresgid: { parameters: ["u32", "u32", "u32"], result: "i32" },
  setresuid: { parameters: ["u32", "u32", "u32"], result: "i32" },
}).symbols;

/**
 * Changes from root to {@linkcode NOBODY}, which clears all capabilities. Any other user is kept.
 * The process can then no longer be traced or dumped, and is killed when its parent dies.
 *
 * @returns false if the process remains root, as in a container without CAP_SETUID
 */
export function dropPrivileges(): boolean {
  const isDropped = Deno.uid() !== 0 || becomeNobody();
  // A program that runs from its sources has no launcher.
  check(libc.prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), "prctl");
  // A change of user resets these two, so they must follow it.
  check(libc.prctl(PR_SET_DUMPABLE, 0, 0, 0, 0), "prctl");
  check(libc.prctl(PR_SET_PDEATHSIG, SIGNAL.SIGKILL, 0, 0, 0), "prctl");
  return isDropped;
}

function becomeNobody(): boolean {
  return calls.setgroups(0n, null) === 0 &&
    calls.setresgid(NOBODY, NOBODY, NOBODY) === 0 &&
    calls.setresuid(NOBODY, NOBODY, NOBODY) === 0;
}
