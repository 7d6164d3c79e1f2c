/**
 * Checks that PostgreSQL under pgbench, and fio, keep running through restarts, upgrades and
 * crashes of the agent.
 */
import assert from "node:assert/strict";
import type { Guest } from "../guest.ts";
import type { Lab } from "../lab.ts";
import { PLAIN, type Plan, VIRTUAL_ADDRESS } from "../plan.ts";
import { killAgent } from "../supervision.ts";
import type { Figures, Trial } from "../trial.ts";
import { BIN, committed, PLAN as DATABASE, waitForCommits } from "./database.ts";
import { KERNEL_IO_ERRORS } from "./stops.ts";

const PGBENCH = `${BIN}/pgbench -h ${VIRTUAL_ADDRESS} -U nobody`;
const FIO =
  "fio --name=load --thread --filename=/srv/fio --size=2M --bs=4k --rw=randwrite --direct=1 " +
  "--verify=crc32c --verify_backlog=16 --verify_fatal=1 --verify_state_save=0 --rate_iops=20 " +
  "--time_based --runtime=2h";
const PROGRAM = "/run/programs/bascule";

/**
 * The deadtime is long because a guest needs longer than a hold to start the agent, so the lease
 * must cover the restart.
 */
const PLAN: Plan = {
  ...DATABASE,
  deadtime: 45,
  memoryMiB: 1024,
  resources: [
    ...DATABASE.resources,
    PLAIN.resources.at(-1)!,
    `{ kind = "process", name = "fio", command = ["/bin/bash", "-c", "exec ${FIO}"] }`,
  ],
  files: {
    ...DATABASE.files,
    ...PLAIN.files,
    "/etc/systemd/system/bascule.service.d/upgrades.conf":
      `[Service]\nExecStart=\nExecStart=${PROGRAM} run\n` +
      `ExecStartPre=/bin/bash -c "mkdir -p /run/programs; ln -sf /usr/local/bin/bascule ${PROGRAM}"\n`,
  },
  packages: [...DATABASE.packages, "fio"],
};

/** Returns the process ids of all services, and the mount's entry with its id. */
function identities(server: Guest): Promise<string> {
  return server.must(
    "head -1 /srv/db/postmaster.pid; cat /run/nginx.pid; busybox pidof fio; " +
      "systemctl show -p MainPID web; grep ' /srv ' /proc/self/mountinfo",
  );
}

async function play(lab: Lab, restartAgent: (owner: Guest) => Promise<unknown>): Promise<Figures> {
  await waitForCommits(lab);
  await lab.witness.must(
    `[ -e /run/pgbench ] || { ${PGBENCH} -i -q -I dtGp postgres; ` +
      `${PGBENCH} -n -c 2 -R 2 -T 7200 postgres &>/run/pgbench & }`,
  );
  const owner = await lab.owner();
  const [before, first] = [await identities(owner), (await committed(lab)).length];
  const log = await lab.logFromNow(owner);
  await restartAgent(owner);
  // `systemctl reload` succeeds even if the restart was refused, so check the log.
  assert.doesNotMatch(await log(), /the agent was not restarted/);
  await lab.until(
    "the group runs again",
    async () => / running +.*[Gg]roup web /.test(await log()),
  );
  await waitForCommits(lab);
  await lab.waitInSync();
  assert.equal(await identities(owner), before);
  assert.doesNotMatch(await owner.must("dmesg"), KERNEL_IO_ERRORS);
  assert.doesNotMatch(await log(), /not-adopted|leftover|verify/);
  // pgbench exits at its first error or lost connection, so it must still be running.
  assert.doesNotMatch(
    await lab.witness.must("busybox pidof pgbench && cat /run/pgbench"),
    /error|abort/,
  );
  const rows = await committed(lab);
  return {
    pause: Math.max(...rows.slice(first).map(({ at }, nth) => at - rows[first + nth - 1]!.at)),
  };
}

/** Replaces the executable with a new file, as a package upgrade would, and reloads the unit. */
function upgrade(owner: Guest): Promise<string> {
  return owner.must(
    "cp /usr/local/bin/bascule /dev/shm/new && mv /dev/shm/new /dev/shm/bascule && " +
      `ln -sf /dev/shm/bascule ${PROGRAM} && systemctl reload bascule`,
  );
}

/** Suspends the agent before killing it, so that it dies with I/O requests pending. */
async function crash(owner: Guest): Promise<void> {
  await owner.must("systemctl kill --kill-whom=main --signal=STOP bascule; sleep 0.5");
  await killAgent(owner);
}

const SAME = "under pgbench and fio: same pids, same mount, no error";

/** These trials share one cluster. */
export const RESTARTS: readonly Trial[] = [{
  name: "adoption",
  about: `the agent is killed and its unit brings it back, ${SAME}`,
  plan: PLAN,
  rounds: [3, 3],
  play: (lab) => play(lab, crash),
}, {
  name: "upgrade",
  about: `the program is replaced and the unit reloaded, ${SAME}`,
  plan: PLAN,
  rounds: [10, 20],
  play: (lab) => play(lab, upgrade),
}, {
  name: "restart",
  about: `bascule restart ${SAME}`,
  plan: PLAN,
  rounds: [20, 50],
  play: (lab) => play(lab, (owner) => owner.must("bascule restart")),
}];
