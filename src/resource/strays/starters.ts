/** Finds out who has started a process: the cluster, a unit or container of its own, or a person. */
import { cgroupNameOf } from "../../os/process/cgroup.ts";
import { parentOf, readFromProcess } from "../../os/process/process.ts";

/** The cgroup of a systemd unit or an OpenRC service. */
const UNIT = /\.(service|scope)$|^openrc\./;
/** These run the commands of people, which merely inherit their cgroups. */
const LOGIN = new RegExp(
  "^(openrc\\.)?(sshd?|dropbear|cron(d|ie)?|atd|(\\w+-)?a?getty|(rc-)?local|user|init)[.@]|" +
    "^(session|(tmux|vte)-spawn|app)-.*\\.scope$",
);

/** Whether the process or an ancestor has the mark of any agent on this machine. */
export async function isMarked(pid: number): Promise<boolean> {
  // A daemon may have overwritten its environment with its title.
  for (let each = pid; each > 1; each = parentOf(each)) {
    if (/(^|\0)BASCULE_RESOURCE=/.test(await readFromProcess(each, "environ"))) return true;
  }
  return false;
}

/**
 * Names the unit or container that keeps a process running, or returns null if a person has started it.
 * An unknown unit counts as a keeper, because it may be a supervisor or a hypervisor.
 */
export async function keeperOf(pid: number): Promise<string | null> {
  const [own, its] = await Promise.all(
    ["self", pid].map((whose) => Deno.readLink(`/proc/${whose}/ns/pid`).catch(() => "")),
  );
  if (own !== its) return "a container";
  const unit = unitOf(pid);
  return unit === undefined || LOGIN.test(unit) || unit === unitOf("self") ? null : unit;
}

function unitOf(pid: number | "self"): string | undefined {
  return cgroupNameOf(pid).split("/").findLast((name) => UNIT.test(name));
}
