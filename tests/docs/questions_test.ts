/** Administrators find the answers to their questions by searching the manual for their usual terms. */
import assert from "node:assert/strict";
import { textOf } from "../../tools/source_tree.ts";
import { PAGES } from "./pages.ts";

const QUESTIONS: readonly (readonly [question: string, search: string, answer: RegExp])[] = [
  ["Are both disks really the same?", "compare", /bascule volume verify/],
  ["How do I recover from split brain?", "split brain", /bascule volume discard/],
  ["What if a resync is stuck?", "stuck", /resumes automatically/],
  ["Does a resync starve my service?", "resync", /latency_factor/],
  ["Does a kernel update break replication?", "kernel module", /nothing has to be rebuilt/],
  ["Which timeout do clients need?", "timeout", /longer than the (worst|longest|slowest)/],
  ["Why is my file system read-only?", "read-only", /freeze_limit/],
  ["What do I do without a quorum?", "no quorum", /Bring back a node/],
  ["Can I run a two-node cluster?", "two-node", /fencing/],
  ["What happens when a stop fails?", "stop fails", /SIGTERM, then SIGKILL/],
  ["What if the file system is busy?", "busy", /logs the processes that use it/],
  ["Does a move leave a constraint behind?", "constraint", /bascule unmove/],
  ["Does one failure ban a node permanently?", "fail count", /failure_timeout/],
  ["Why did the group not fail over?", "fail over", /bascule explain/],
  ["Why can clients not reach the VIP?", "stale ARP", /router/],
  ["Does kill -9 leave the VIP behind?", "kill -9", /VIP disappears/],
  ["Does moving a virtual machine cause a failover?", "live migration", /deadtime/],
  ["Does a clock change cause a failover?", "NTP", /no effect/],
  ["What if the network manager removes the VIP?", "networkd", /adds it again/],
  ["Does it work in a cloud?", "multicast", /load balancer/],
  ["Does the service stop with the witness?", "witness is down", /Nothing changes/],
  ["What does a degraded volume need?", "degraded", /resync then starts automatically/],
  ["How do I perform a switchover?", "switchover", /bascule move/],
  ["Is replication synchronous?", "synchronous", /only after both nodes/],
  ["How do I prevent automatic failback?", "preempt", /"never"/],
  ["Which timeout detects a failed node?", "failure detection", /deadtime/],
  ["Can I upgrade without downtime?", "rolling upgrade", /bascule restart/],
  ["Can I downgrade?", "downgrade", /older executable/],
  ["How do I uninstall?", "uninstall", /apt purge/],
  ["Is there an arbiter?", "arbiter", /witness/],
  ["Is there a tiebreaker?", "tiebreaker", /witness/],
  ["Can I fence with IPMI?", "IPMI", /must succeed only when/],
  ["Do I need STONITH?", "STONITH", /needs no fencing/],
  ["How do I monitor with Nagios?", "Nagios", /\/health/],
  ["How do I monitor with Zabbix?", "Zabbix", /Required status codes/],
  ["Can alerts call a webhook?", "webhook", /\[notify\.channels\./],
  ["Which ports must the firewall allow?", "firewall", /UDP 6940/],
  ["Is the traffic encrypted?", "encryption", /Replication is encrypted/],
  ["How do I rotate the key?", "key rotation", /bascule config rotate-key/],
  ["What if the MTU differs?", "MTU mismatch", /same MTU/],
  ["Why does umount fail?", "target is busy", /lazy unmount/],
  ["Why do processes hang?", "D state", /volume is frozen/],
  ["Must I tune the resync rate?", "resync speed", /floor_percent/],
  ["Can replicas diverge unnoticed?", "silent corruption", /scrubs\W* each volume every 30 days/],
  ["Can I avoid a full initial sync?", "truck-based", /--keep-data/],
  ["Can I enlarge a volume?", "online resize", /bascule volume resize/],
  ["What happens with a bad sector?", "bad sectors", /from the other replica/],
  ["Can both nodes write to a volume?", "dual-primary", /only one node at a time/],
  ["Can I use a master/slave resource?", "master/slave", /unpromoted = true/],
  ["How do I keep two groups apart?", "anti-affinity", /never_with/],
  ["How do I disable a resource?", "target-role", /bascule stop/],
  ["Can I test a failover offline?", "crm_simulate", /bascule simulate/],
  ["Why is the agent busy in top?", "CPU usage", /polls for the next request/],
  ["How do I replace a dead server?", "host key", /backing disk.*accounts, packages and files/],
  ["How do I set up a backup?", "setting up backups", /store = .*volumes\.data\.backup/],
  ["What do clients see if the passive node dies?", "passive node dies", /Writes pause/],
  ["How do I make a hung service fail over?", "hung service", /restarts = 0/],
  ["Which bandwidth does replication need?", "bandwidth", /write rate/],
];

Deno.test("a search in the manual leads to the section with the answer", () => {
  const sections = PAGES.filter((page) => /^docs\/(?!internals)/.test(page))
    .flatMap((page) => textOf(page).split(/^##+ /m));
  const open = QUESTIONS.filter(([, search, answer]) =>
    !sections.some((text) =>
      text.toLowerCase().includes(search.toLowerCase()) && answer.test(text.replace(/\s+/g, " "))
    )
  );
  assert.deepEqual(open, []);
});
