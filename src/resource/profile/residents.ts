/** Finds the ordinary users whose homes or mailboxes are on a group's mounts. */
import { dirname, resolve } from "node:path";
import { mountPointOf } from "../../config/constraints/kind_traits.ts";
import type { ResourceConfig } from "../../config/types.ts";
import { isWithin } from "../../os/disk/mount_table.ts";

/** Every local user has a mailbox here, from the first mail on. Red Hat makes it a symbolic link. */
export const MAIL_SPOOL = "/var/mail";

/** These groups make a user an administrator of the machine, which no service needs. */
export const ADMINISTRATIVE_GROUPS: readonly string[] = ["root", "sudo", "wheel", "admin"];

/** The ids of people, according to the defaults of login.defs(5). */
export const isPerson = (id: number): boolean => id >= 1000 && id <= 60_000;

/** Whether a shell ends every login. */
export const refusesLogins = (shell: string): boolean => /\/(nologin|false)$/.test(shell);

/**
 * Each node needs these accounts even if they own no file yet, or it would reject their mail and their
 * logins. The newest account comes last. No home is accessed, because its file system may not respond.
 */
export async function residentsOf(
  resources: readonly ResourceConfig[],
  table = "/etc/passwd",
): Promise<string[]> {
  const mounts = resources.flatMap((each) => mountPointOf(each) ?? []);
  if (mounts.length === 0) return [];
  const moves = (path: string) => mounts.some((mount) => isWithin(path, mount));
  const hasMailboxes = moves(MAIL_SPOOL) ||
    moves(resolve(dirname(MAIL_SPOOL), await Deno.readLink(MAIL_SPOOL).catch(() => MAIL_SPOOL)));
  return (await Deno.readTextFile(table).catch(() => "")).split("\n").map((line) => line.split(":"))
    .filter(([, , id, , , home = ""]) => isPerson(Number(id)) && (hasMailboxes || moves(home)))
    .map(([name]) => name!);
}
