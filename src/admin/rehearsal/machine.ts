/** Collects the facts about this machine that a sandbox reproduces or depends on. */
import { existsSync } from "node:fs";
import type { RehearsalOrder } from "../../agent/rehearsal/rehearsal_process.ts";
import { whyNoEnclosure } from "../../backup/attach/enclosure_needs.ts";
import { readTextOrEmpty } from "../../os/best_effort.ts";
import { whyNoFuse } from "../../os/device/fuse_file.ts";
import { labelOfFile } from "../../os/disk/attributes.ts";
import { mountTable } from "../../os/disk/mount_table.ts";
import { listAddresses, listInterfaces } from "../../os/net/netlink.ts";
import { runToEnd } from "../../os/process/run_program.ts";
import { selinuxMode } from "../../os/process/selinux.ts";
import { systemPath } from "../../resource/process/busybox.ts";
import { isLookupFailure, locateProgram } from "../../resource/process/program.ts";
import { hasSystemd } from "../../resource/systemd/systemctl.ts";
import { type Machine, overlaidPaths } from "./sandbox.ts";

/** The settings that decide whether a service can listen. A new namespace does not inherit them. */
const SETTINGS = [
  "ipv4/ip_nonlocal_bind",
  "ipv4/ip_unprivileged_port_start",
  "ipv6/ip_nonlocal_bind",
  "ipv6/bindv6only",
].map((name) => `/proc/sys/net/${name}`);
const SYSTEMD = ["/usr/lib/systemd/systemd", "/lib/systemd/systemd"];
const PROBE_TIMEOUT_MS = 60_000;
/** The memory that must stay available, in KiB and as a share of all memory. */
const RESERVE = { least: 128 * 1024, share: 0.05 } as const;

/** Returns why no sandbox can be built, or null. */
export async function whyNoSandbox(hasVolumes: boolean): Promise<string | null> {
  const obstacle = (hasVolumes ? whyNoFuse() : null) ?? await whyNoEnclosure();
  if (obstacle !== null) return obstacle;
  for (const [program, source] of [["ip", "iproute2"], ["nsenter", "util-linux"]] as const) {
    const path = await locateProgram(program, systemPath()).catch((error) =>
      isLookupFailure(error) ? null : Promise.reject(error)
    );
    if (path === null) return `the program ${program} is missing. Install ${source}`;
  }
  const { outcome } = await runToEnd(["unshare", "--user", "true"], PROBE_TIMEOUT_MS);
  if (outcome !== "failed") return null;
  return "the kernel refuses a user namespace. Check the sysctl user.max_user_namespaces";
}

/** A memory limit is not possible, because the agent's cgroup has processes of its own. */
export function isShortOfMemory(): boolean {
  const text = readTextOrEmpty("/proc/meminfo");
  const read = (key: string) => Number(new RegExp(`^${key}: +(\\d+)`, "m").exec(text)?.[1]);
  return read("MemAvailable") < Math.max(RESERVE.least, RESERVE.share * read("MemTotal"));
}

export async function describeMachine({ config, plan }: RehearsalOrder): Promise<Machine> {
  const virtual = plan.steps.flatMap(({ resource: it }) => it.kind === "ip" ? it.address : []);
  const addresses = listAddresses()
    .filter(({ address }) => !address.startsWith("fe80:") && !virtual.includes(address));
  const interfaces = listInterfaces().map(({ name, index }) => {
    const own = addresses.filter(({ interfaceIndex }) => interfaceIndex === index);
    return [name, own.map(({ address, prefix }) => `${address}/${prefix}`)] as const;
  });
  // There may be hundreds of ports of containers, and devices that every namespace has already.
  const named = JSON.stringify(plan.steps);
  const settings = SETTINGS.map((path) => [path, readTextOrEmpty(path).trim()] as const);
  return {
    paths: overlaidPaths(await mountTable(), config.groups.flatMap(({ resources }) => resources)),
    interfaces: new Map(interfaces.filter(([name, own]) => own.length > 0 || named.includes(name))),
    settings: new Map(settings.filter(([, value]) => value !== "")),
    systemd: hasSystemd() ? SYSTEMD.find((path) => existsSync(path)) ?? "systemd" : null,
    label: selinuxMode() === "enforcing" ? await labelOfFile("/") : "",
  };
}
