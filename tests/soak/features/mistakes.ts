/**
 * The mistakes of an administrator. A mistake may cost availability if the verdict reports that, but
 * never an acknowledged write. Its commands may fail, because a refusal is a valid defence.
 */
import { sh } from "../../shell.ts";
import type { Machine } from "../machine.ts";
import type { Action, Feature, Turn, Undo } from "../types.ts";
import { becomes } from "../waiting.ts";
import { DATABASE } from "./database.ts";
import { reversible } from "./groups.ts";
import * as toml from "./toml.ts";

const { group, unit, data, device, volume } = DATABASE;
const FOREIGN_DISK = "vdc";
const GATE = `/etc/systemd/system/${unit}.service.d/zz-bascule-gate.conf`;
const START_DAEMON = "setpriv --reuid redis --regid redis --clear-groups " +
  "redis-server /etc/redis/redis.conf --pidfile /tmp/manual.pid";
const STOP_DAEMON =
  "start-stop-daemon --stop --retry 3 --user redis --pidfile /tmp/manual.pid --remove-pidfile";

/** A disk with a file system that does not belong to the cluster. */
export function foreignDiskOf({ disk }: Machine): string {
  return `${disk}/${FOREIGN_DISK}`;
}

function type({ site, server }: Turn, line: string): Promise<unknown> {
  return site.run(server, line, site.settings.delay);
}

/** Returns an action that runs one of the command lines, and leaves the consequences to the cluster. */
function oneOf(...lines: string[]): Action {
  return { begin: async (turn) => void await type(turn, turn.random.pick(lines)) };
}

/** Returns an action that runs a command line, and later a second one that takes it back. */
function temporary(lock: string, line: string, undo: string): Action {
  return {
    holds: ({ server }) => [`${lock} on ${server.name}`],
    async begin(turn) {
      await type(turn, line);
      return () => type(turn, undo);
    },
  };
}

/** Returns an action that makes a change while a server is down, and later corrects it likewise. */
function whileDown(
  stop: (server: Machine) => Promise<unknown>,
  change: (turn: Turn) => Undo,
): Action {
  return {
    endsAgent: true,
    holds: ({ site, server: { name } }) => [
      ...[`agent of ${name}`, `disk of ${name}`],
      // Any push would spread the mistake, and its correction would then need a push too.
      ...site.machines.map(toml.editorOn),
    ],
    async begin(turn) {
      const { server } = turn;
      const restart = async <T>(work: () => T) => {
        await stop(server);
        const result = work();
        await server.powerOn().then(() => server.start());
        return result;
      };
      const undo = await restart(() => change(turn));
      // Otherwise a brief mistake would be corrected before the agent has used the disk.
      await becomes(4 * turn.site.settings.deadtime, async () => {
        const replica = (await server.ask())?.volumes.find(({ name }) => name === volume);
        return replica?.failure !== undefined || replica?.connection === "Connected";
      });
      return () => restart(undo);
    },
  };
}

function mistypePath({ site, server }: Turn): Undo {
  const key = `replicas.${server.name} = { disk = "/dev/`;
  const edit = (from: string, to: string) =>
    toml.distribute(site, toml.configuration(site).replace(key + from, key + to));
  edit(DATABASE.disk, FOREIGN_DISK);
  return () => edit(FOREIGN_DISK, DATABASE.disk);
}

function swapNames({ server }: Turn): Undo {
  const [own, foreign] = [`${server.disk}/${DATABASE.disk}`, foreignDiskOf(server)];
  const swap = () => {
    Deno.renameSync(own, `${own}~`);
    Deno.renameSync(foreign, own);
    Deno.renameSync(`${own}~`, foreign);
  };
  swap();
  return swap;
}

/** Mistakes with the database's service, file system and disk, on the active or the passive node. */
export const mistakes: Feature = {
  async configure({ servers, directory }) {
    await sh(directory, "mkdir archive; head -c 2M /dev/urandom >archive/letters");
    await sh(directory, "mkfs.ext4 -qL archive -d archive archive.ext4 8M");
    for (const server of servers) await sh(directory, `cp archive.ext4 ${foreignDiskOf(server)}`);
    return "";
  },
  actions: {
    "unit-start": oneOf(`systemctl start ${unit}`, `systemctl restart ${unit}`),
    "unit-stop": oneOf(`systemctl stop ${unit}`),
    "unit-enable": oneOf(`systemctl enable ${unit}`, `systemctl enable --now ${unit}`),
    "unit-start-ungated": {
      holds: ({ server }) => [`gate on ${server.name}`],
      async begin(turn) {
        // The file is restored from outside, because the machine may lose power in between.
        const { host } = turn.server;
        host.edit(`[ ! -e ${GATE} ] || mv ${GATE} ${GATE}.off`);
        await type(turn, `systemctl daemon-reload; systemctl restart ${unit}`);
        host.edit(`[ ! -e ${GATE}.off ] || mv ${GATE}.off ${GATE}`);
        await type(turn, "systemctl daemon-reload");
      },
    },
    "daemon-start": temporary("daemon", START_DAEMON, STOP_DAEMON),
    "daemon-unmounted": temporary(
      "daemon",
      `systemctl stop ${unit}; umount --lazy ${data}; ${START_DAEMON}`,
      STOP_DAEMON,
    ),
    "reinstall": {
      holds: ({ server }) => [`dpkg on ${server.name}`],
      async begin(turn) {
        const file = `${turn.site.directory}/${unit}.deb`;
        const line = `dpkg --install --no-triggers --force-confold ${file}`;
        const { code, stderr } = await turn.site.run(turn.server, line);
        // Any other failure is due to a power cut.
        if (stderr.includes("dpkg: error")) {
          turn.site.find("features", `${line}: ${code} ${stderr}`);
        }
      },
    },
    "unmount": oneOf(`umount ${data}`, `umount --lazy ${data}`),
    "mount": oneOf(`mount ${device} ${data}`),
    "mount-elsewhere": temporary("/mnt", `mount ${device} /mnt`, "umount /mnt"),
    "mount-over": temporary(
      data,
      `mount -t tmpfs mistake ${data}`,
      // A start at the same moment can put the volume on top of the wrong file system.
      `while findmnt --source mistake && umount --lazy ${data}; do :; done`,
    ),
    "move-database": reversible(() => [`move ${group}`, `unmove ${group}`]),
    "wrong-disk": whileDown((server) => server.end("stop"), mistypePath),
    "swapped-disks": whileDown((server) => server.powerOff(), swapNames),
  },
};
