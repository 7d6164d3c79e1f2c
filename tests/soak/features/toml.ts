/** Builds and edits the parts of the configuration that several features have. */
import { statSync } from "node:fs";
import { Visitor } from "../clients.ts";
import type { Machine } from "../machine.ts";
import type { Site } from "../site.ts";

/** Registers a volume, and returns its table. */
export function volume(site: Site, name: string, settings: string): string {
  return volumeTable(site, name, 7000 + site.volumes.push(name), settings);
}

/** Returns the table of a volume. */
export function volumeTable(site: Site, name: string, port: number, settings = ""): string {
  const replicas = site.servers.map(({ name: node, disk }) => {
    const paths = ([1, 0] as const).map((n) =>
      `"${site.cluster.network.address(node, n)}:${port}"`
    );
    const store = settings.includes("snapshots") ? `, store = "${disk}/${name}.store"` : "";
    return `replicas.${node} = { disk = "${disk}/${name}.img", address = [${paths}]${store} }`;
  });
  return `[volumes.${name}]
    size = "4096KiB"
    disk_timeout = ${site.deadtimes(3)}
    ${settings}
    ${replicas.join("\n")}`;
}

/** Returns the default exports of a volume on both servers. */
export function sockets(site: Site, name: string): string[] {
  return site.servers.map(({ directory }) => `${directory}/run/${name}.sock`);
}

/** Registers a client for a group's service, and returns the beginning of the group's table. */
export function visitedGroup(site: Site, name: string, address: string, port: number): string {
  site.clients.push(new Visitor(name, address, port));
  return `[groups.${name}]`;
}

/** Returns the command line of the service. */
export function serviceCommand({ directory }: Site, port: number): string[] {
  return ["/usr/bin/python3", "-SE", `${import.meta.dirname}/../service.py`, directory, `${port}`];
}

/** Returns a shell command that succeeds if the service answers. */
export function healthCommand(port: number): string {
  return `exec 3<>/dev/tcp/127.0.0.1/${port} && echo >&3 && read -r <&3`;
}

/** Returns the keys that all services have. */
export function serviceKeys(site: Site, name: string): string {
  return `name = "${name}", environment = { REVISION = "0" }, monitor_interval = "2s", ` +
    `monitor_timeout = ${site.deadtimes(1)}, stop_timeout = ${site.deadtimes(1)}, ` +
    `start_timeout = ${site.deadtimes(3)}, restart_window = "30s"`;
}

/** Returns a resource of the kind `process`. */
export function processResource(site: Site, name: string, port: number): string {
  return `{ kind = "process", ${serviceKeys(site, name)}, ` +
    `command = ${JSON.stringify(serviceCommand(site, port))}, ` +
    `health = ["/bin/bash", "-c", "${healthCommand(port)}"] }`;
}

/** Returns the text before the revision of a service. */
export function revisionKey(name: string): string {
  return `name = "${name}", environment = { REVISION = "`;
}

/** Returns the text before the size of a volume in KiB. */
export function sizeKey(name: string): string {
  return `[volumes.${name}]\nsize = "`;
}

/** `bascule apply` finds the agents of the other nodes through their files. */
function pathsOf({ node, directory }: Machine): string {
  return `[paths]\nstate = "${node.state}"\nruntime = "${directory}/run"\n`;
}

/** Returns the text of the configuration file, without the table that differs between nodes. */
export function configuration({ machines: [first] }: Site): string {
  const text = Deno.readTextFileSync(`${first!.directory}/etc/bascule.toml`);
  return text.replace(pathsOf(first!), "");
}

/** Corrects the table `paths` in a file that was copied from another node. */
export function restorePaths(machine: Machine): void {
  const text = Deno.readTextFileSync(`${machine.directory}/etc/bascule.toml`);
  if (!text.includes(pathsOf(machine))) write(machine, text.replace(/^\[paths]\n.*\n.*\n/m, ""));
}

/** Returns the lock that an action holds while it edits the configuration. */
export function editorOn({ name }: Machine): string {
  return `editor on ${name}`;
}

/** Returns the number that follows `key` in the configuration file. */
export function numberAfter(site: Site, key: string): number {
  return parseInt(configuration(site).split(key)[1]!);
}

/** Returns a text in which the number that follows `key` is increased. */
export function increased(text: string, key: string, step: number): string {
  const old = parseInt(text.split(key)[1]!);
  return text.replace(key + old, key + (old + step));
}

/** Returns a text in which a volume extends past its metadata, unless the disk could fill up. */
export function grown(text: string, volume: string): string {
  const key = sizeKey(volume);
  return parseInt(text.split(key)[1]!) < 12_000 ? increased(text, key, 260) : text;
}

/** Increases the number that follows `key` in the configuration files of all nodes. */
export function increase(site: Site, key: string, step: number): void {
  distribute(site, increased(configuration(site), key, step));
}

/** Replaces the configuration file of one node. */
export function write(machine: Machine, text: string): void {
  const etc = `${machine.directory}/etc`;
  Deno.writeTextFileSync(`${etc}/edited`, text + pathsOf(machine));
  // An editor keeps the access. Otherwise a plan would narrow it, unless the agent had been faster.
  const former = statSync(`${etc}/bascule.toml`, { throwIfNoEntry: false });
  if (former !== undefined) {
    Deno.chownSync(`${etc}/edited`, former.uid, former.gid);
    Deno.chmodSync(`${etc}/edited`, former.mode & 0o777);
  }
  Deno.renameSync(`${etc}/edited`, `${etc}/bascule.toml`);
}

/** Replaces the configuration files of all nodes. */
export function distribute({ machines }: Site, text: string): void {
  for (const machine of machines) write(machine, text);
}
