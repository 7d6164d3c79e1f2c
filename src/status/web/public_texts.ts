/**
 * What the status port may show of a text. A program can print any secret, and its words reach the
 * agent's messages as free text, also from other releases and from stored events. The port therefore
 * shows only the agent's words before a quotation, and how the program has ended. A whole text is
 * shown only if its author has marked it as `public`, or if its rule or code is listed here. The mark
 * begins at an error with the option `PUBLIC`, and follows that error into failures and events.
 *
 * @module
 */
import type { Code } from "../../explanations/problem_codes.ts";
import { type Rule, RULES } from "../../explanations/rules.ts";
import type { LogEvent } from "../../protocol/messages.ts";

/** The rules whose texts quote no program, in any release. */
// deno-fmt-ignore
const OWN_RULES: ReadonlySet<string> = new Set<Rule>([
  "sole", "frozen", "no-quorum", "booting", "first-take-waits", "config-differs",
  "failback", "failback-soon", "network-lost", "network-lost-soon", "connectivity",
  "connectivity-soon", "endpoint-outage", "phases", "deposed", "lease-lost",
  "lease-back", "shrink", "grow", "resource-start", "resource-stop", "agent-started",
  "scheduling", "state-directory", "status-port", "status-refused", "peer-alive",
  "peer-back", "peer-late", "peer-dead", "peer-restarted", "peer-stopped", "link-up",
  "link-down", "link-address", "link-bound", "link-unbound", "frames-refused",
  "own-pause", "vote-stalled", "interface-down", "interface-up", "voter-state-lost",
  "on-battery", "on-mains", "battery-exhausted", "ups-unreadable", "store-failed",
  "open", "promoted", "demoted", "promote-refused", "connected", "session-lost",
  "link-lost", "link-path", "link-refused", "path-degraded", "sync-decision",
  "resync-done", "resync-stalled", "split-brain", "unrelated", "disconnected",
  "verify-done", "verify-differs", "disk-failed", "detach", "detached", "reattach",
  "disk-silent", "disk-slow", "disk-full", "read-error", "data-lost", "unreadable",
  "disk-changed", "volume-failed", "volume-open", "state", "export-listen",
]);

/** The findings whose details quote no program. */
// deno-fmt-ignore
const OWN_FINDINGS: ReadonlySet<string> = new Set<Code>([
  "disk-failed", "disk-file-lost", "disk-slow", "split-brain", "replication-down",
  "replication-stopped", "replication-mtu", "replication-slow", "replication-lossy",
  "volume-cannot-grow", "export-unusable", "snapshot-store-failed", "snapshot-lost",
  "state-directory", "watchdog-failed", "status-port-failed", "config-invalid",
  "config-unrecorded", "file-system-full", "file-system-filling", "hidden-files",
]);

/** The rules whose texts may begin with the words of a program. */
const QUOTING_RULES: ReadonlySet<string> = new Set<Rule>(["resource", "output", "fence-output"]);

/** The colon after these openings is followed by more of the agent's words. */
const OPENING = /^(?:Failover|Switchover|No node can run [\w .@-]*): /;
/** The agent begins every quotation in one of these ways. Ids and addresses have a bare colon. */
const QUOTATION = /:\s| \(|\n/;
/** Only a short number or the name of a signal is copied, because the match may be a program's text. */
const ENDING = new RegExp(
  "\\b(?:exit(?:ed with)? (?:code|status) (?<code>\\d{1,3})|" +
    "(?:terminated by|signal) (?<signal>\\d{1,2}|SIG(?:ABRT|BUS|FPE|HUP|ILL|INT|KILL|PIPE|SEGV|TERM)))\\b",
);
const WITHHELD = "details are shown only on the nodes";

/** The public part of the text of an event or a decision. */
export function ownRuleText(rule: string, text: string): string {
  if (OWN_RULES.has(rule)) return text;
  const isSentence = RULES.has(rule) && !QUOTING_RULES.has(rule);
  return isSentence ? ownWords(text) : failureOnly(text);
}

/** The public part of the detail of a finding. */
export function ownFindingText(code: string, detail: string): string {
  return OWN_FINDINGS.has(code) ? detail : ownWords(detail);
}

/** The public part of the facts of an event or a decision. */
export function ownFacts(known: LogEvent["known"]): LogEvent["known"] {
  const reduced = (fact: string | number | boolean) =>
    typeof fact === "string" ? ownWords(fact) : fact;
  return Object.fromEntries(Object.entries(known).map(([name, fact]) => [name, reduced(fact)]));
}

/** The public part of a text that begins with the agent's words. */
export function ownWords(text: string): string {
  const start = OPENING.exec(text)?.[0].length ?? 0;
  const length = text.slice(start).search(QUOTATION);
  if (length < 0) return text;
  const words = text.slice(0, start + length);
  return ENDING.test(words) ? words : `${words} (${failureOnly(text)})`;
}

/** The public part of a text that may begin with the words of a program. */
export function failureOnly(text: string): string {
  const { code, signal } = ENDING.exec(text)?.groups ?? {};
  if (code !== undefined) return `exit code ${code}`;
  return signal === undefined ? WITHHELD : `signal ${signal}`;
}
