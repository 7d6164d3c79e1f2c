/** Builds and edits the parts of the configuration that several features have. */
import { Visitor } from "../clients.ts";
import type { Site } from "../site.ts";

/** Registers a volume, and returns its table. */
export function volume(site: Site, name: string, settings: string): string {
  const port = 7000 + site.volumes.push(name);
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

function configuration({ machines }: Site): string {
  return Deno.readTextFileSync(`${machines[0]!.directory}/etc/bascule.toml`);
}

/** Returns the number that follows `key` in the configuration file. */
export function numberAfter(site: Site, key: string): number {
  return parseInt(configuration(site).split(key)[1]!);
}

/** Increases the number that follows `key` in the configuration files of all nodes. */
export function increase(site: Site, key: string, step: number): void {
  const old = numberAfter(site, key);
  distribute(site, configuration(site).replace(key + old, key + (old + step)));
}

/** Replaces the configuration files of all nodes. */
export function distribute({ machines }: Site, text: string): void {
  for (const { directory } of machines) {
    Deno.writeTextFileSync(`${directory}/etc/edited`, text);
    Deno.renameSync(`${directory}/etc/edited`, `${directory}/etc/bascule.toml`);
  }
}
