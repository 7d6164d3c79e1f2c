/**
 * Debian's Redis with its own unit, and a service that stores files without fsync. Their data are in
 * a file system on a volume with a meta_disk.
 */
import { shellQuote } from "../../../src/base/quote.ts";
import { must } from "../../e2e/network.ts";
import { sh } from "../../shell.ts";
import { DatabaseClient } from "../clients.ts";
import { FILE_PORT, FileClient } from "../file_client.ts";
import type { Feature } from "../types.ts";
import * as toml from "./toml.ts";

/** The names by which the administrator knows the database. */
export const DATABASE = {
  group: "db",
  volume: "records",
  device: "/dev/records",
  /** The disk of each replica. A file would be too easy to recognize, by its inode. */
  disk: "vdb",
  unit: "redis-server",
  data: "/var/lib/redis",
  address: "10.88.0.15",
} as const;

const { group, volume, device, unit, data, address } = DATABASE;
const SIZE_KIB = 8192;

/** Redis acknowledges a write only after it has synced its log, and often rewrites that log. */
const SETTINGS = `dir ${data}
  logfile /var/log/redis/redis-server.log
  pidfile /run/redis/redis-server.pid
  daemonize yes
  protected-mode no
  appendonly yes
  appendfsync always
  auto-aof-rewrite-min-size 16kb`;

/** Packs the package that is installed in `$root` again, so that the test needs no mirror. */
const REPACK = `mkdir -p package/DEBIAN; export DPKG_ADMINDIR=$root/var/lib/dpkg
  dpkg-query --listfiles ${unit} | grep -v ^/usr/share | while read -r file; do
    [ -d "$root$file" ] || env -C "$root" cp -P --parents ".$file" "$PWD/package"
  done
  dpkg-query --status ${unit} | grep -Ev '^(Status|Conffiles| )' >package/DEBIAN/control
  for name in conffiles preinst postinst prerm postrm; do
    cp "$DPKG_ADMINDIR"/info/${unit}.$name package/DEBIAN/$name
  done
  dpkg-deb --build package ${unit}.deb`;

/** A group that mounts a file system, starts a process and a systemd unit, and adds an address. */
export const database: Feature = {
  async configure(site) {
    const { root } = site.settings;
    await sh(site.directory, `root=${shellQuote(root)}; ${REPACK}`);
    const client = new DatabaseClient(group, address);
    site.clients.push(client, new FileClient(client));
    let table = toml.volumeTable(site, volume, 7040).replace(/\d+KiB/, `${SIZE_KIB}KiB`);
    for (const server of site.servers) {
      const [{ host, disk }, file] = [server, `/usr/lib/systemd/system/${unit}.service`];
      host.device = { volume, bytes: 1024 * SIZE_KIB, deadtime: site.settings.deadtime };
      host.write(file, Deno.readTextFileSync(root + file));
      host.write("/etc/redis/redis.conf", SETTINGS);
      host.edit(`rm -rf ${data}/* /var/log/redis/*`);
      await sh(disk, `head -c ${SIZE_KIB}K /dev/zero >${DATABASE.disk}`);
      table = table.replace(
        `disk = "${disk}/${volume}.img"`,
        `disk = "/dev/${DATABASE.disk}", meta_disk = "${disk}/${volume}.meta"`,
      );
    }
    const limits = `restart_window = "30s", stop_timeout = ${site.deadtimes(2)}`;
    const timing = `monitor_interval = "2s", ${limits}`;
    const script = `${import.meta.dirname}/../file_store.py`;
    const store = ["/usr/bin/python3", "-SE", script, site.directory, `${FILE_PORT}`, data, device];
    return `${table}
      [groups.${group}]
      prefer = ["beta"]
      resources = ["volume:${volume}",
        { kind = "mount", path = "${data}", device = "${device}", type = "ext4", ${timing} },
        { kind = "process", name = "files", command = ${JSON.stringify(store)}, ${limits} },
        { kind = "systemd", unit = "${unit}", ${timing} }, "ip:${address}/24"]`;
  },
  // The group begins on the second server, whose power the fixed plan cuts.
  async prepare({ servers: [first, second] }) {
    const owner = "root_owner=$(id -u redis):$(id -g redis)";
    const format = `mkfs.ext4 -qE ${owner},nodiscard,lazy_itable_init=0 /dev/${DATABASE.disk}`;
    await must([...second!.host.enter, "sh", "-c", format]);
    await must(second!.node.command("volume", "create", volume, "--keep-data"));
    await must(first!.node.command("volume", "create", volume));
  },
};
