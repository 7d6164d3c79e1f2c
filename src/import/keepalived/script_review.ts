/**
 * Finds the scripts that operate or test keepalived itself. Many of them cause a failover by
 * stopping keepalived, which has no effect after the migration.
 */

import type { Draft } from "../result/draft.ts";
import { type CodeLine, type Program, readProgram } from "../result/programs.ts";
import { shown } from "../tree/account.ts";
import type { Item } from "../tree/item.ts";

/** The keywords of keepalived.conf(5) whose first argument is a command, in any section. */
const NAMES_PROGRAM =
  /^(notify(?!_fifo$|_priority_changes$)\w*|\w*script|misc_path|quorum_(up|down))$/;

/** The daemon, its unit or its PID file, but not a directory or a log file of that name. */
const DAEMON = /(?<![\w-])(keepalived(\.service|\.pid)?|vrrp\.pid)(?![\w/.-])/;
const OPERATES =
  /\b(stop|(re)?start|reload|status|is-active|p?kill(all)?|pgrep|pidof|ps)\b|\.pid\b/;
/** A variable with the name of the daemon or the path of its program, for use in a later command. */
const ASSIGNS = /^\s*\w+=["']?(\S*\/(s?bin|init\.d)\/)?keepalived(\.service)?["']?\s*$/;
/** The signal 0 only tests a process, and SIGHUP makes keepalived reload its file. */
const ENDS = /\b(stop|restart|p?kill(all)?(?! +-(s +)?(0|1|(SIG)?HUP)\b))\b/;
const TESTS = /\b(status|is-active|pgrep|pidof|ps|p?kill(all)? +-(s +)?0)\b|\.pid\b/;
/** The commands that take an address away without keepalived's help. */
const DISCONNECTS =
  /\b(ifdown|reboot|poweroff|ip +a\w* +(del\w*|flush)|(ip +l\w* +set|ifconfig) .*\bdown)(?![\w./-])/;

const NO_FAILOVER = "Stopping keepalived no longer causes a failover";
const ADVICE = {
  check: `${NO_FAILOVER}. The script must exit with a nonzero status instead, and the group must ` +
    "list the check without a weight",
  test: "A test of keepalived always fails after the migration, and the cluster monitors its own " +
    "agents. Remove that test, and remove the check if it tests nothing else",
  other: `${NO_FAILOVER}, and starting it would duplicate the virtual IP addresses`,
  balancer: "A restart of keepalived no longer causes a failover; give the group a check instead",
} as const;

/** Whether a statement has a command as its first argument. */
export function namesProgram({ name, args, isSection }: Item): boolean {
  return NAMES_PROGRAM.test(name) && args.length > 0 && !isSection;
}

/** Whether a program makes its node give up the virtual IP addresses. */
export function givesUpAddresses({ lines }: Program): boolean {
  if (lines.some(({ code }) => DISCONNECTS.test(code))) return true;
  // One line can find the process, and another one can kill it.
  return lines.some(usesKeepalived) && lines.some(({ code }) => ENDS.test(code));
}

/**
 * Reports every program in a file that depends on keepalived, or for which that is unknown.
 *
 * @param replaced the statements whose programs a check has replaced
 */
export function reviewPrograms(root: Item, replaced: ReadonlySet<Item>, draft: Draft): void {
  for (const item of root.descendants()) {
    const isIdle = item.parent?.name === "vrrp_script" && item.parent.used === undefined;
    if (namesProgram(item) && !isIdle && !replaced.has(item)) review(item, draft);
  }
}

function review(item: Item, draft: Draft): void {
  const { lines, unread } = readProgram(item.value, draft.surroundings);
  // A keepalived that remains as a load balancer has a check, which notices all but a restart.
  const remains = !draft.oldUnits.has("keepalived");
  const isCheck = item.name === "script";
  const advice = remains ? ADVICE.balancer : isCheck ? ADVICE.check : ADVICE.other;
  const canRestart = lines.some(({ code }) => /\b(re)?start\b/.test(code));
  const use = remains && !canRestart ? undefined : lines.find(usesKeepalived);
  if (use !== undefined) {
    const where = use.where ?? `${shown(item)}: the command`;
    const finding = remains
      ? `may restart keepalived. ${advice}`
      : isCheck && onlyTests(lines)
      ? `tests keepalived, which no longer runs. ${ADVICE.test}`
      : `operates or tests keepalived, which no longer runs. ${advice}`;
    draft.notes.failover.add(`${where} ${finding}`);
  }
  for (const path of unread) {
    const act = remains ? "restart" : "stop, start or test";
    draft.notes.failover.add(
      `check that ${path}, which the import could not read, does not ${act} keepalived. ${advice}`,
    );
  }
}

/** Whether a program tests keepalived, and has no command that could end it. */
function onlyTests(lines: readonly CodeLine[]): boolean {
  return lines.some(({ code }) => TESTS.test(code)) && !lines.some(({ code }) => ENDS.test(code));
}

function usesKeepalived({ code }: CodeLine): boolean {
  return ASSIGNS.test(code) || DAEMON.test(code) && OPERATES.test(code);
}
