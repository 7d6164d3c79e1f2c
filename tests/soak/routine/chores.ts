/** The routine work of an administrator. Each chore announces only what it is known to interrupt. */
import type { SeededRandom } from "../../../src/sim/ground/seeded_random.ts";
import { VIRTUAL_ADDRESS } from "../../e2e/cluster.ts";
import { namesIn } from "../files.ts";
import type { Machine } from "../machine.ts";
import { SERVICES, type Subject } from "./announcements.ts";
import { INSTALLED } from "./installation.ts";
import type { Routine } from "./routine.ts";
import { type Daemon, DAEMONS, PHP } from "./services.ts";

/** One piece of routine work. */
export type Chore = (routine: Routine, random: SeededRandom) => Promise<unknown>;

const SWITCHOVER: readonly Subject[] = [...SERVICES, "mount", "replication"];
const ALL_DAEMONS: readonly Daemon[] = [...DAEMONS, PHP];

/** Returns the command that runs SQL statements on the active node. */
export function psql(...statements: string[]): string {
  return `runuser -u postgres -- psql -q app ${statements.map((it) => `-c "${it}"`).join(" ")}`;
}

/** Writes 1500 scattered pages, and flushes them at once. The disks need at least 10 s for that. */
function checkpoint(routine: Routine, random: SeededRandom): Promise<boolean> {
  const update = `UPDATE stock SET amount = amount + 1 WHERE item % 3 = ${random.below(3)}`;
  // Without the lock, the commits of the client would divide the flush into many short ones.
  return routine.run(routine.active, psql(update, "LOCK ledger; CHECKPOINT"));
}

async function reload(routine: Routine): Promise<void> {
  const { active } = routine;
  for (const { unit } of DAEMONS) await routine.run(active, `systemctl reload ${unit}`);
  // By default, php-fpm does not wait for the running requests.
  await routine.announce([PHP.serves], () => routine.run(active, `systemctl reload ${PHP.unit}`));
}

async function restartServices(routine: Routine): Promise<void> {
  for (const { unit, serves } of ALL_DAEMONS) {
    await routine.announce(
      [serves],
      () => routine.run(routine.active, `systemctl restart ${unit}`),
    );
  }
}

/** Occupies all 150 workers of Apache for longer than its `health` test tolerates a hang. */
async function reachConnectionLimit(routine: Routine): Promise<void> {
  const { active, passive } = routine;
  const uploads = `python3 ${import.meta.dirname}/uploads.py ${VIRTUAL_ADDRESS} 200 55`;
  await Promise.all([
    routine.run(passive, uploads),
    routine.expect(
      "the status reports that Apache does not answer",
      () => active.status?.groups[0]?.resources?.some(({ doubt }) => doubt !== undefined),
    ),
  ]);
}

/** Like unattended upgrades, this does not use maintenance mode. */
async function upgradePackage(routine: Routine, random: SeededRandom): Promise<void> {
  const { active, passive } = routine;
  const { package: name, serves } = random.pick(ALL_DAEMONS);
  const install = `DEBIAN_FRONTEND=noninteractive dpkg -i /var/cache/apt/archives/${name}_*.deb`;
  await routine.run(passive, install);
  await routine.announce([serves], () => routine.run(active, install));
}

/** Waits for a scheduled backup that begins after this call. */
async function scheduledBackup(routine: Routine): Promise<void> {
  const folder = `${routine.site.directory}/backups/data/backups`;
  const newest = () => Math.max(0, ...namesIn(folder).map(Number).filter(Number.isInteger));
  const statuses = await Promise.all(routine.site.servers.map((server) => server.ask()));
  const isRunning = statuses.some((status) => status?.volumes[0]?.backup?.running);
  const first = newest() + 1;
  for (let id = first; id <= first + Number(isRunning); id++) {
    if (!await routine.expect("a scheduled backup is complete", () => newest() >= id)) return;
  }
}

async function scrub(routine: Routine): Promise<void> {
  const [{ active }, begun] = [routine, Date.now()];
  if (!await routine.run(active, "bascule volume verify data")) return;
  await routine.expect(
    "the scrub is complete",
    () => (active.status?.volumes[0]?.verified?.at ?? 0) >= begun,
  );
}

/** Runs a command that moves the group, and waits until every node knows the result. */
async function moveTo(routine: Routine, target: Machine, command: string): Promise<void> {
  if (!await routine.run(routine.active, command)) return;
  await routine.expect(
    `the group runs on ${target.name}`,
    () => routine.site.machines.every(({ status }) => status?.groups[0]?.owner === target.name),
  );
}

async function switchover(routine: Routine): Promise<void> {
  const { passive } = routine;
  await routine.announce(
    SWITCHOVER,
    () => moveTo(routine, passive, `bascule move web ${passive.name}`),
  );
  await routine.run(passive, "bascule unmove web");
}

/** Takes the passive node down for a while, and then empties the active node without delay. */
async function patchNodes(routine: Routine, random: SeededRandom): Promise<void> {
  const { active, passive } = routine;
  await routine.announce(["replication", "redundancy"], async () => {
    await routine.run(active, `bascule standby ${passive.name}`);
    await passive.end("stop");
    await checkpoint(routine, random);
    await passive.start();
    await routine.expect(`the agent of ${passive.name} answers`, () => passive.ask());
    await routine.run(active, `bascule unstandby ${passive.name}`);
    await routine.announce(SWITCHOVER, async (announcement) => {
      // The services must keep running until the resync has ended.
      const resync = routine.expect("the resync has ended", async () => {
        const askedAt = Date.now();
        const isDone = (await active.ask())?.volumes[0]?.upToDate.length === 2;
        if (!isDone) announcement.from = askedAt;
        return isDone;
      });
      await Promise.all([resync, moveTo(routine, passive, `bascule standby ${active.name}`)]);
    });
    await routine.run(active, `bascule unstandby ${active.name}`);
    await routine.expectRedundancy();
  });
}

/** The old agents must still run their jobs after the executable has been replaced. */
async function upgradeBascule(routine: Routine): Promise<void> {
  const { site, active, passive } = routine;
  const nodes = [site.machine("witness"), passive, active];
  for (const node of nodes) {
    await routine.run(node, `install ${site.directory}/bascule ${INSTALLED}`);
  }
  await scheduledBackup(routine);
  for (const node of nodes) {
    // Clients do not wait for a restarting peer, and a new agent takes the group without its peer.
    const subjects: Subject[] = site.servers.includes(node) ? ["replication", "redundancy"] : [];
    if (node === active) subjects.push("adoption");
    await routine.announce(subjects, async () => {
      // The stand-in for the NBD driver counts as a foreign client.
      await routine.run(node, `bascule restart${node === active ? " --disconnect" : ""}`);
      await routine.expectRedundancy(4 * site.settings.deadtime);
    });
    await routine.expect(
      "every node reports OK",
      async () =>
        (await Promise.all(nodes.map((it) => it.ask()))).every((it) =>
          it?.health?.verdict === "OK"
        ),
    );
  }
}

/** The chores by name. */
export const CHORES: Readonly<Record<string, Chore>> = {
  checkpoint,
  "connection-limit": reachConnectionLimit,
  "log-rotation": async (routine) => {
    for (const server of routine.site.servers) {
      await routine.run(server, "logrotate --force /etc/logrotate.conf");
    }
  },
  reload,
  "service-restart": restartServices,
  "package-upgrade": upgradePackage,
  "restore-test": async (routine) => {
    await scheduledBackup(routine);
    await routine.run(routine.passive, "bascule backup test data");
  },
  scrub: (routine, random) => Promise.all([scrub(routine), checkpoint(routine, random)]),
  switchover,
  "node-patching": patchNodes,
  "bascule-upgrade": upgradeBascule,
};
