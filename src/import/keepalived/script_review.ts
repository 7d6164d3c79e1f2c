/**
 * Finds the scripts that operate or test keepalived itself. Many check scripts cause a failover by
 * stopping keepalived, which has no effect after the migration. Scripts are read, but never run.
 */

import type { Draft } from "../result/draft.ts";
import type { Item } from "../tree/item.ts";

/** The daemon, its unit or its PID file, but not a directory or a log file of that name. */
const DAEMON = /(?<![\w-])(keepalived(\.service|\.pid)?|vrrp\.pid)(?![\w/.-])/;
const OPERATES =
  /\b(stop|(re)?start|reload|status|is-active|p?kill(all)?|pgrep|pidof|ps)\b|\.pid\b|^\s*\w+=\S+$/;
/** An absolute path at the start of a command, or after an interpreter or a wrapper. */
const PROGRAM =
  /(?<=(?:^|[;&|(]|(?<![\w.-])(?:(?:ba|da|k|z)?sh|python[\d.]*|perl|sudo|env|exec|timeout \w+)(?: -\w+)? ) ?["']?)\/[^\s;&|()'"]+/g;
const SYSTEM_PROGRAM = /^(\/usr)?\/s?bin\/([a-z]+|python[\d.]+)$/;

const ADVICE = {
  check: "Stopping keepalived no longer causes a failover. The script must exit with a nonzero " +
    "status instead, and the group must list the check without a weight",
  hook: "Stopping keepalived no longer causes a failover, and starting it would duplicate the " +
    "virtual IP addresses",
} as const;

/** Reports the command in the first argument if it depends on keepalived, or if that is unknown. */
export function reviewScript(item: Item, use: keyof typeof ADVICE, draft: Draft): void {
  // A keepalived that remains as a load balancer still causes a failover when it stops.
  if (!draft.oldUnits.has("keepalived")) return;
  const report = (where: string) =>
    item.requires(`${where} operates or tests keepalived, which no longer runs. ${ADVICE[use]}`);
  if (usesKeepalived(item.value)) report("the command");
  for (const [path] of item.value.trim().replace(/\s+/g, " ").matchAll(PROGRAM)) {
    const lines = draft.surroundings.scriptAt?.(path)?.split("\n");
    const index = lines?.findIndex(usesKeepalived) ?? -1;
    if (index >= 0) report(`line ${index + 1} of ${path}`);
    if (lines !== undefined || SYSTEM_PROGRAM.test(path)) continue;
    draft.notes.failover.add(
      `check that ${path}, which the import could not read, does not stop, start or test ` +
        `keepalived. ${ADVICE[use]}`,
    );
  }
}

function usesKeepalived(line: string): boolean {
  const code = line.replace(/(^|\s)#.*/, "").replace(/\b(echo|logger) [^;&|$`]*/g, "");
  return DAEMON.test(code) && OPERATES.test(code);
}
