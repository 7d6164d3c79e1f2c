/** What users of such systems ask is found in the manual by searching for their own words. */
import assert from "node:assert/strict";
import { textOf } from "../../tools/source_tree.ts";
import { PAGES } from "./pages.ts";

const QUESTIONS: readonly (readonly [question: string, search: string, answer: RegExp])[] = [
  ["Are both disks really the same?", "compare", /bascule volume verify/],
  ["How do I end a split brain?", "split brain", /bascule volume discard/],
  ["What if a resync is stuck?", "no progress", /begins anew/],
  ["Does a resync starve my service?", "resync", /latency_factor/],
  ["Does a new kernel break it?", "kernel module", /Linux's own/],
  ["Which timeout do clients need?", "timeout", /longer than the worst takeover/],
  ["Why is my file system read-only?", "read-only", /freeze_limit/],
  ["What do I do without a quorum?", "no quorum", /Bring back a node/],
  ["Can I do with two machines?", "two machines", /fencing/],
  ["What happens when a stop fails?", "stop that fails", /TERM, KILL/],
  ["What if the file system is busy?", "busy", /names its users/],
  ["Does a move leave something behind?", "constraint", /bascule unmove/],
  ["Is a node barred for ever by one failure?", "failure", /failure_timeout/],
  ["Why did it not fail over?", "fail over", /bascule explain/],
  ["The address is up, and nobody reaches it?", "ARP", /router/],
  ["Does moving a virtual machine cause a takeover?", "live migration", /deadtime/],
  ["Does setting the clock?", "NTP", /Nothing happens/],
  ["What if the network's manager removes the address?", "networkd", /put back/],
  ["Does it work in a cloud?", "multicast", /load balancer/],
  ["Does the service stop with the witness?", "witness is down", /nothing changes/],
];

Deno.test("a search in the manual leads to the section with the answer", () => {
  const sections = PAGES.filter((page) => page.startsWith("docs/"))
    .flatMap((page) => textOf(page).split(/^##+ /m));
  const open = QUESTIONS.filter(([, search, answer]) =>
    !sections.some((text) =>
      text.toLowerCase().includes(search.toLowerCase()) && answer.test(text.replace(/\s+/g, " "))
    )
  );
  assert.deepEqual(open, []);
});
