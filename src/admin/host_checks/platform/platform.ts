/** Checks a node against the settings of its distribution, and against the way its agent is run. */
import { loadConfig } from "../../../config/load.ts";
import type { Config, GroupConfig, NodeConfig } from "../../../config/types.ts";
import { namesIn, readTextOrEmpty } from "../../../os/best_effort.ts";
import { isInContainer } from "../../../os/process/container.ts";
import { EXPIRY_DELAY_MS } from "../../../resource/service_address.ts";
import { WITNESS_INSTANCES } from "../../witness_instances.ts";
import { apparmorWarnings, type Machine, selinuxWarnings } from "./confinement.ts";
import { blockedPorts, otherTraffic } from "./firewalld.ts";
import { query } from "./query.ts";

/** The length of a lease, as a fraction of `deadtime`. */
const LEASE = 0.8;

/** The problems with which the node may work nevertheless. */
export async function platformWarnings(
  config: Config,
  node: NodeConfig,
  machine: Machine = { read: readTextOrEmpty, query },
): Promise<string[]> {
  const groups = config.groups.filter(({ candidates }) => candidates.includes(node.name));
  return [
    ...await blockedPorts(otherTraffic(config, node), node.name),
    ...disabledIoUring(config, node.name, machine),
    ...await missingFileSystems(groups, node.name, machine),
    ...await selinuxWarnings(groups, machine),
    ...await apparmorWarnings(groups, machine),
    ...(isInContainer() ? containerWarnings(config, groups) : []),
  ];
}

/** Keeps `bascule apply` from starting a second agent, without the votes of the first. */
export function ownInstances({ cluster }: Config, node: string): string[] {
  return namesIn(WITNESS_INSTANCES).filter((name) =>
    loadConfig(`${WITNESS_INSTANCES}/${name}/bascule.toml`).config?.cluster.name === cluster.name
  ).map((name) =>
    `${node} is the witness of ${cluster.name} as bascule-witness@${name}, so bascule.service ` +
    'must not run that cluster there. To change the configuration, run "bascule config push --copy"'
  );
}

/** RHEL sets 2, which also applies to root. With 1, only privileged processes may use io_uring. */
function disabledIoUring({ volumes }: Config, node: string, { read }: Machine): string[] {
  const hasReplica = volumes.some(({ replicas }) => replicas.some((it) => it.node === node));
  if (!hasReplica || read("/proc/sys/kernel/io_uring_disabled").trim() !== "2") return [];
  return [
    `io_uring is disabled on ${node}, so volumes use epoll, which is slower. To allow it for root, ` +
    'write "kernel.io_uring_disabled = 1" to /etc/sysctl.d/bascule.conf, and run "sysctl --system"' +
    (/\.el\d/.test(read("/proc/sys/kernel/osrelease"))
      ? ". Check your support terms first, because RHEL introduced it as a Technology Preview"
      : ""),
  ];
}

/** RHEL has no btrfs. Other types may belong to a mount helper, and OCFS2 and GFS2 have their own check. */
async function missingFileSystems(
  groups: readonly GroupConfig[],
  node: string,
  { read, query }: Machine,
): Promise<string[]> {
  const loaded = read("/proc/filesystems").split(/\s/);
  const resources = groups.flatMap((group) => group.resources);
  const found: string[] = [];
  for (const type of ["ext4", "xfs", "btrfs"].filter((it) => !loaded.includes(it))) {
    const mount = resources.find((it) => it.kind === "mount" && it.type === type);
    if (mount === undefined) continue;
    // The kernel runs this program itself, which need not be in the user's PATH.
    const modprobe = read("/proc/sys/kernel/modprobe").trim() || "/sbin/modprobe";
    if (await query(modprobe, "-D", type) !== "") continue;
    found.push(
      `${mount.id}: the kernel of ${node} has no ${type} module, so the mount will fail. ` +
        "Install a kernel that includes it, or use a different file system",
    );
  }
  return found;
}

/** Reports what a killed container would leave behind, because its guards die with it. */
export function containerWarnings({ cluster }: Config, groups: readonly GroupConfig[]): string[] {
  const resources = groups.flatMap((group) => group.resources);
  const least = (EXPIRY_DELAY_MS + cluster.keepalive) / LEASE;
  const routes = resources.filter(({ kind }) => kind === "route").map(({ id }) =>
    `${id}: if the container is killed, the route remains until the container starts again. ` +
    'Create the container with "--restart on-failure"'
  );
  if (cluster.deadtime >= least || !resources.some(({ kind }) => kind === "ip")) return routes;
  return [
    "cluster.deadtime: if the container is killed, its addresses outlive the lease, and the " +
    `failover waits for them to expire. Set deadtime = "${Math.ceil(least / 1_000)}s"`,
    ...routes,
  ];
}
