/**
 * A service that outlives its agent, like a daemon that an init script starts.
 *
 * @module
 */
import { type Cluster, type ClusterOptions, withCluster } from "./cluster.ts";
import type { Node } from "./node.ts";

/** The daemon that the script starts. The agent does not supervise it. */
export const DAEMON = ["sleep", "7654322"];
/** An init script that exits only when its action is complete. */
export const SCRIPT = `#!/bin/sh
pid=$BASCULE_RUNTIME_DIR/daemon.pid
runs() { [ -e "$pid" ] && grep -qs "^State:.[RSD]" "/proc/$(cat "$pid")/status"; }
case $1 in
start) runs || {
  ${DAEMON.join(" ")} >/dev/null 2>&1 & echo $! >"$pid"
  until grep -qs "^${DAEMON[0]}$" "/proc/$!/comm"; do sleep 0.01; done
} ;;
stop) ! runs || kill "$(cat "$pid")"; while runs; do sleep 0.01; done; rm -f "$pid" ;;
status) runs || exit 3 ;;
esac
`;

/** How many processes with this command line run on a node. */
export async function services(
  cluster: Cluster,
  node: Node,
  command: readonly string[] = DAEMON,
): Promise<number> {
  const pids = await cluster.network.pids(node.name);
  return pids.filter((pid) => {
    try {
      return Deno.readTextFileSync(`/proc/${pid}/cmdline`).endsWith(`${command.join("\0")}\0`);
    } catch {
      return false;
    }
  }).length;
}

/** Runs a test on a cluster whose group includes an init script for {@linkcode DAEMON}. */
export async function withScript(
  text: string,
  body: (cluster: Cluster) => Promise<void>,
  options: ClusterOptions = {},
): Promise<void> {
  const script = await Deno.makeTempFile({ prefix: "bascule-lsb-" });
  try {
    await Deno.writeTextFile(script, text);
    await Deno.chmod(script, 0o755);
    const resources = [`{ kind = "lsb", script = "${script}" }`, ...options.resources ?? []];
    await withCluster({ ...options, resources }, body);
  } finally {
    await Deno.remove(script);
  }
}
