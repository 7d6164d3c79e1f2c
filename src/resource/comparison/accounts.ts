/** Looks up the accounts of a profile, with at most one child process for each table. */
import { systemPath } from "../process/busybox.ts";
import { locateProgram } from "../process/program.ts";
import { isPerson, refusesLogins } from "../profile/residents.ts";
import type { FileView } from "./file_view.ts";
import { type Item, MISSING } from "./inventory.ts";
import type { ObservedAccount } from "./observed.ts";
import type { Query } from "./packages.ts";

const DAY_MS = 86_400_000;

/** The ids that systemd lends to a unit with DynamicUser= while it runs. See systemd.exec(5). */
const isDynamic = (id: number) => id >= 61_184 && id <= 65_519;
/** Higher ids belong to people, whose sessions a daemon runs under their own accounts. */
const isSystem = (id: number) => id < 1000 || id === 65_534;

/** A dynamic account gets no item, so that its absence on another node is no difference. */
export async function observedAccounts(
  accounts: readonly ObservedAccount[],
  view: FileView,
  query: Query,
): Promise<Item[]> {
  const items: Item[] = [];
  // An agent without root cannot read the table.
  const shadow = accounts.length > 0 ? await view.rows("shadow").catch(() => []) : [];
  const shadowOf = new Map(shadow.map((row) => [row[0], row]));
  for (const [kind, table] of [["user", "passwd"], ["group", "group"]] as const) {
    const wanted = accounts.filter((each) => each.kind === kind);
    const rows = await lookUp(table, wanted.map(({ name }) => name), view, query);
    for (const { name, runs, owns } of wanted) {
      const [, , id, gid] = rows.get(name) ?? [];
      if (isDynamic(Number(id))) continue;
      const ids = kind === "user" ? `UID ${id}, GID ${gid}` : `GID ${id}`;
      const [value, isMinor] = [id === undefined ? MISSING : ids, !runs || !isSystem(Number(id))];
      const secrets = kind === "user" && isPerson(Number(id)) && shadowOf.get(name);
      const settings = secrets && { settings: settingsOf(rows.get(name)!, secrets, view) };
      items.push({ kind, name, value, isMinor, hasAnyId: !owns, ...settings });
    }
  }
  return items;
}

/**
 * Nothing is derived from the hash, because all nodes receive the result. An account without a password
 * may be meant for SSH keys only, so it is neither locked nor unlocked.
 */
function settingsOf(
  [, , , , , home = "", shell = ""]: readonly string[],
  [, password = "", , , , , , expires = ""]: readonly string[],
  view: FileView,
): Record<string, string> {
  const day: string | null = new Date(parseInt(expires) * DAY_MS).toJSON();
  const lock = password.startsWith("!") ? "a locked password" : "an unlocked password";
  return {
    ...password.includes("$") && { lock },
    expiry: day ? `the expiry date ${day.split("T")[0]}` : "no expiry date",
    shell: refusesLogins(shell) ? "no login shell" : "a login shell",
    home: view.isMounted(home) ? `the replicated home ${home}` : "a local home",
  };
}

async function lookUp(
  table: "passwd" | "group",
  names: readonly string[],
  view: FileView,
  query: Query,
): Promise<Map<string, string[]>> {
  const byName = (rows: string[][]) => new Map(rows.reverse().map((row) => [row[0]!, row]));
  const local = byName(await view.rows(table));
  const rest = names.filter((name) => !local.has(name));
  if (rest.length === 0 || !await locateProgram("getent", systemPath()).catch(() => "")) {
    return local;
  }
  const lines = await query("getent", table, ...rest);
  return new Map([...byName(lines.map((line) => line.split(":"))), ...local]);
}
