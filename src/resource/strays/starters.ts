/** Finds out who has started a process: the cluster, a unit or container of its own, or a person. */
import { cgroupNameOf } from "../../os/process/cgroup.ts";
import { parentOf, readFromProcess, statOf } from "../../os/process/process.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { isClusterCgroup } from "../process/unit_mark.ts";
import { executableOf } from "../profile/programs.ts";
import { hasSystemd, showUnit } from "../systemd/systemctl.ts";

const QUERY_TIMEOUT_MS = 5_000;

/** A process that no agent on this machine has started. */
export interface Foreign {
  /**
   * Names the unit or container that exists to run the process. Null means that the process has merely
   * inherited the cgroup of a login or of cron. Rejects if systemd does not answer.
   */
  keeper(): Promise<string | null>;
}

export async function starterOf(pid: number): Promise<"cluster" | Foreign> {
  const names = cgroupNameOf(pid).split("/");
  if (isClusterCgroup(names)) return "cluster";
  // A daemon may have overwritten its environment with its title.
  for (let each = pid; each > 1; each = parentOf(each)) {
    if (/(^|\0)BASCULE_RESOURCE=/.test(await readFromProcess(each, "environ"))) return "cluster";
  }
  return { keeper: () => keeperOf(pid, names.findLast((it) => /\.(service|scope)$/.test(it))) };
}

async function keeperOf(pid: number, unit: string | undefined): Promise<string | null> {
  const [own, its] = await Promise.all(
    ["self", pid].map((whose) => Deno.readLink(`/proc/${whose}/ns/pid`).catch(() => "")),
  );
  if (own !== its) return "a container";
  if (!hasSystemd() || !unit?.endsWith(".service") || unit === "rc-local.service") return null;
  const main = Number((await withTimeout(QUERY_TIMEOUT_MS, (it) => showUnit(unit, it))).MainPID);
  // sshd and cron give each command a new session. A wrapper or a supervisor does not.
  const isKept = main === 0 || executableOf(main) === executableOf(pid) ||
    statOf(main)?.session === statOf(pid)?.session;
  return isKept ? unit : null;
}
