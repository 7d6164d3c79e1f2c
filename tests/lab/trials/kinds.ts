/**
 * Tests each resource kind with Debian's unmodified units, init scripts, Heartbeat scripts, OCF
 * resource agents and podman.
 */
import assert from "node:assert/strict";
import type { Debian } from "../debian.ts";
import type { Guest } from "../guest.ts";
import type { Lab } from "../lab.ts";
import { type Plan, VIRTUAL_ADDRESS } from "../plan.ts";
import {
  NFS_OPTIONS,
  NO_SYSTEMD_WATCHDOG,
  SEED,
  type Service,
  SERVICES,
  WRITER,
} from "../services.ts";
import { killAgent, supervise } from "../supervision.ts";
import { secondsOf, type Trial } from "../trial.ts";

const { apache, container, ftp, linked, named, nfs, nginx, postgres, rsync } = SERVICES;
const DEVICE = "/dev/nbd0";

/**
 * Defines a resource with long timeouts, because programs start slowly without hardware
 * virtualization.
 */
const slow = (kind: string, keys: string) =>
  `{ kind = "${kind}", ${keys}, start_timeout = "4m", stop_timeout = "2m", ` +
  'monitor_timeout = "2m", monitor_interval = "2m" }';
const unit = (name: string) => slow("systemd", `unit = "${name}"`);
const script = (name: string, ...args: string[]) =>
  slow("heartbeat", `script = "${name}", args = ${JSON.stringify(args)}`);
const FILL = '{ kind = "command", name = "seed", start = ["/bin/sh", "/etc/seed"], ' +
  'stop = ["/bin/true"], start_timeout = "4m" }';

function agent(name: string, parameters: Readonly<Record<string, string>>): string {
  const given = Object.entries(parameters).map(([key, value]) => `${key} = "${value}"`);
  return slow("ocf", `agent = "heartbeat:${name}", parameters = { ${given.join(", ")} }`);
}

function planOf(debian: Debian, services: readonly Service[], resources: readonly string[]): Plan {
  return {
    type: "ext4",
    sizeMiB: 128,
    memoryMiB: 1024,
    deadtime: 40,
    resources,
    files: Object.assign(
      { "/etc/seed": SEED, ...NO_SYSTEMD_WATCHDOG },
      ...services.map(({ files }) => files),
    ),
    packages: [],
    installed: debian,
    device: DEVICE,
    ownMount: resources.some((each) => each.includes("Filesystem")),
    ownAddress: resources.some((each) => each.includes("IPaddr")),
    setUp: ["set -e", "rmdir /srv/ftp", ...services.flatMap(({ setUp }) => setUp ?? [])].join("\n"),
  };
}

/** Waits until a command on the witness succeeds and its output contains `expected`. */
async function answers(lab: Lab, command: string, expected = ""): Promise<void> {
  let said = "";
  await lab.until(command, async () => {
    const { code, stdout, stderr } = await lab.witness.run(command);
    said = stdout + stderr;
    return code === 0 && stdout.includes(expected);
  }).catch((error) => assert.fail(`${error.message}: ${said}`));
}

async function storeToken(lab: Lab, owner: Guest, services: readonly Service[]): Promise<string> {
  const word = crypto.randomUUID();
  await owner.must(`word=${word}; ${WRITER}`);
  for (const { writer } of services) if (writer) await answers(lab, `word=${word}; ${writer}`);
  return word;
}

/**
 * Defines a trial with a move, a move back and a power cut. After each, every client must read the
 * token stored before it.
 */
function failoverTrial(
  debian: Debian,
  name: string,
  what: string,
  services: readonly Service[],
  resources: readonly string[],
): Trial {
  return {
    name,
    about: `${what}: each answers its own client after a move, a move back and a power cut`,
    plan: planOf(debian, services, resources),
    rounds: [3, 9],
    async play(lab, round) {
      const from = await lab.owner();
      const to = lab.other(from);
      const word = await storeToken(lab, from, services);
      const logs = [await lab.logFromNow(to)];
      const isCut = round % 3 === 0;
      if (!isCut) logs.push(await lab.logFromNow(from));
      const seconds = await secondsOf(() =>
        isCut ? from.powerCut().then(() => lab.waitForOwner(to)) : lab.move(to)
      );
      for (const { client } of services) await answers(lab, client, word);
      for (const log of logs) assert.doesNotMatch(await log(), /did not st|restarting it|by force/);
      if (isCut) from.powerOn();
      else {
        await lab.waitUntilNothingIsLeft(from);
        assert.doesNotMatch(await from.must("ss -Hltn"), /:(21|53|8[0-3]|873|2049|5432) /);
      }
      return { [isCut ? "failover" : "move"]: seconds };
    },
  };
}

const EXPORTED = {
  ...nfs,
  setUp: `echo '/srv/www 10.89.0.0/24(${NFS_OPTIONS},fsid=0)' >/etc/exports`,
};

const units = (debian: Debian) =>
  failoverTrial(
    debian,
    "units",
    "nginx, PostgreSQL and the NFS server as units, apache2 by init.d, a container of podman",
    [nginx, postgres, EXPORTED, apache, container],
    [
      '"mount:/srv"',
      FILL,
      ...[`postgresql@${debian.postgresql}-main`, "nfs-server", "nginx"].map(unit),
      slow("lsb", 'script = "/etc/init.d/apache2"'),
      slow("container", 'name = "site"'),
    ],
  );

const GUARDED: Omit<Trial, "plan"> = {
  name: "units-guarded",
  about: "a killed container restarts at once, and all services stop if their agent stays dead",
  async play(lab) {
    const owner = await lab.owner();
    const word = await storeToken(lab, owner, []);
    await owner.must("kill -KILL $(podman inspect --format '{{.State.Pid}}' site)");
    const back = await secondsOf(() => answers(lab, container.client, word));
    await lab.waitForOwner(owner);
    await supervise(owner, false);
    await killAgent(owner);
    await lab.waitForOwner(lab.other(owner));
    // Processes in state D are ignored: they are blocked on the dead agent's device and cannot run
    // again.
    const alive = await owner.run("pgrep -l -r R,S,T '^(nginx|apache2|postgres|busybox)$'");
    assert.deepEqual([alive.code, alive.stdout], [1, ""]);
    await supervise(owner, true);
    await owner.must("systemctl start bascule");
    await lab.waitUntilNothingIsLeft(owner);
    await lab.waitInSync();
    await lab.move(owner);
    for (const { client } of [nginx, apache, container]) await answers(lab, client, word);
    return { "container back": back };
  },
};

const heartbeat = (debian: Debian) =>
  failoverTrial(
    debian,
    "heartbeat",
    "Filesystem, IPaddr and apache of Debian's heartbeat, and nginx of init.d, as haresources names them",
    [apache, nginx],
    [
      script("Filesystem", DEVICE, "/srv", "ext4"),
      FILL,
      script("IPaddr", `${VIRTUAL_ADDRESS}/24/eth0`),
      script("apache", "/etc/apache2/apache2.conf"),
      script("nginx"),
    ],
  );

const ocf = (debian: Debian) =>
  failoverTrial(debian, "ocf", "twelve OCF agents", [
    nginx,
    apache,
    postgres,
    nfs,
    rsync,
    ftp,
    named,
    linked,
  ], [
    agent("Filesystem", { device: DEVICE, directory: "/srv", fstype: "ext4" }),
    FILL,
    agent("symlink", { link: "/var/www/link", target: "/srv/www" }),
    agent("IPaddr2", { ip: VIRTUAL_ADDRESS, cidr_netmask: "24" }),
    agent("pgsql", {
      pgctl: `/usr/lib/postgresql/${debian.postgresql}/bin/pg_ctl`,
      psql: `/usr/lib/postgresql/${debian.postgresql}/bin/psql`,
      socketdir: "/var/run/postgresql",
      pgdata: "/srv/db",
      config: `/etc/postgresql/${debian.postgresql}/main/postgresql.conf`,
    }),
    agent("nfsserver", { nfsv4_only: "true", rpcpipefs_dir: "/run/rpc_pipefs" }),
    agent("exportfs", {
      clientspec: "10.89.0.0/24",
      directory: "/srv/www",
      fsid: "0",
      options: NFS_OPTIONS,
    }),
    agent("nginx", { httpd: "/usr/sbin/nginx", configfile: "/etc/nginx/nginx.conf" }),
    agent("apache", { configfile: "/etc/apache2/apache2.conf" }),
    agent("rsyncd", { binpath: "/usr/bin/rsync" }),
    agent("vsftpd", { binpath: "vsftpd", conffile: "/etc/vsftpd.conf" }),
    agent("named", { named_user: "bind" }),
    agent("anything", {
      binfile: "/usr/bin/busybox",
      cmdline_options: "httpd -f -p 82 -h /var/www",
    }),
  ]);

/** Returns the trials that run real services from Debian's packages. */
export function kindsOn(debian: Debian): Trial[] {
  const first = units(debian);
  return [first, { ...GUARDED, plan: first.plan }, heartbeat(debian), ocf(debian)];
}
