/** Finds what SELinux or AppArmor would deny to the agent or to the services of a group. */
import { shellLine } from "../../../base/quote.ts";
import { isBind } from "../../../config/groups/bind_mounts.ts";
import type { GroupConfig, ResourceConfig } from "../../../config/types.ts";
import { isWithin } from "../../../os/disk/mount_table.ts";
import { selinuxMode } from "../../../os/process/selinux.ts";
import type { Query } from "./query.ts";

/** The view of the machine. */
export interface Machine {
  /** The text of a file, or "" if it cannot be read. */
  readonly read: (path: string) => string;
  readonly query: Query;
}

const PROGRAMS = ["/usr/bin/bascule", "/usr/local/bin/bascule"];
/** The types that a file keeps when it is moved from a home directory or from /tmp. */
const MOVED = /:(\w+_home_t|\w*tmp_t|unlabeled_t)\b/;

/** With the targeted policy, the agent is unconfined if its executable has the type `bin_t`. */
export async function selinuxWarnings(
  groups: readonly GroupConfig[],
  { read, query }: Machine,
): Promise<string[]> {
  if (selinuxMode(read) !== "enforcing") return [];
  const labelOf = (path: string) => query("stat", "-L", "-c", "%C", path);
  const found: string[] = [];
  for (const path of PROGRAMS) {
    const [, type] = MOVED.exec(await labelOf(path)) ?? [];
    if (type === undefined) continue;
    found.push(
      `${path} has the SELinux type ${type}, so systemd cannot start it. Run "restorecon ${path}"`,
    );
  }
  for (const { name, resources } of groups) {
    for (const path of mountPoints(resources)) {
      if (!(await labelOf(path)).includes(":unlabeled_t")) continue;
      const remedy = await labellingOf(path, resources, query);
      if (remedy === null) continue;
      found.push(
        `groups.${name}: ${path} has no SELinux label, so confined services cannot use it. ${remedy}`,
      );
    }
  }
  return found;
}

/** Returns how to label a mounted file system, or null if it needs no label. */
async function labellingOf(
  path: string,
  resources: readonly ResourceConfig[],
  query: Query,
): Promise<string | null> {
  // The source of a bind mount must keep the labels of the path at which the service uses it.
  const sources = resources.flatMap((it) => it.kind === "mount" && isBind(it) ? [it.device] : [])
    .filter((source) => isWithin(source, path));
  if (sources.includes(path)) return null;
  const restore = shellLine("restorecon", "-R", ...sources.flatMap((it) => ["-e", it]), path);
  // The policies define no label below /mnt/NAME and /media/NAME, where restorecon changes nothing.
  const isDefined = (await query("restorecon", "-n", "-v", path)).startsWith("Would relabel");
  if (isDefined) return `Run "${restore}" while it is mounted`;
  if (sources.length > 0) return null;
  const pattern = `${path.replace(/[.+*?^$|()[\]{}\\]/g, "\\$&")}(/.*)?`;
  return "The policy defines none for that path. Choose a TYPE that the service may use, run " +
    `"${shellLine("semanage", "fcontext", "-a", "-t", "TYPE", pattern)}" on each data node, and ` +
    `then run "${restore}" while it is mounted`;
}

/** The agent has no profile. A service that has one may use only the paths that it lists. */
export async function apparmorWarnings(
  groups: readonly GroupConfig[],
  machine: Machine,
): Promise<string[]> {
  const loaded = machine.read("/sys/kernel/security/apparmor/profiles").split("\n");
  if (!loaded.some((line) => line.endsWith("(enforce)"))) return [];
  const found: string[] = [];
  for (const { name, resources } of groups) {
    for (const [index, resource] of resources.entries()) {
      const mounts = mountPoints(resources.slice(0, index));
      const program = mounts.length > 0 ? await programOf(resource, machine) : undefined;
      if (program === undefined) continue;
      const file = program.slice(1).replaceAll("/", ".");
      const rules = [file, `local/${file}`, "tunables/alias"]
        .map((path) => machine.read(`/etc/apparmor.d/${path}`)).join("\n").replace(/#.*/g, "");
      const [, profile = program] = /^profile +(\S+)/m.exec(rules) ?? [];
      if (!loaded.includes(`${profile} (enforce)`)) continue;
      if (mounts.some((path) => mentions(rules, path))) continue;
      found.push(
        `groups.${name}: ${resource.id}: the AppArmor profile of ${program} does not list ` +
          `${mounts[0]}. If the service uses that directory, add "${mounts[0]}/{,**} rwk," to ` +
          `/etc/apparmor.d/local/${file}, and run "apparmor_parser -r /etc/apparmor.d/${file}"`,
      );
    }
  }
  return found;
}

/** Whether a rule names something in the directory, or everything below one of its parents. */
function mentions(rules: string, path: string): boolean {
  return (rules.match(/(?<=[\s"])\/[^\s"]*/g) ?? []).some((rule) =>
    rule.startsWith(`${path}/`) || rule.includes("**") && path.startsWith(rule.split(/[*{]/)[0]!)
  );
}

async function programOf(resource: ResourceConfig, { query }: Machine) {
  if (resource.kind === "process") return resource.command[0];
  if (resource.kind !== "systemd") return undefined;
  const shown = await query("systemctl", "show", "--property=ExecStart", "--", resource.unit);
  return /path=(\S+)/.exec(shown)?.[1];
}

function mountPoints(resources: readonly ResourceConfig[]): string[] {
  return resources.flatMap((resource) => resource.kind === "mount" ? [resource.path] : []);
}
