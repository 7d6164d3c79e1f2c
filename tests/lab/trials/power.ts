/** Power outages under PostgreSQL. The witness has no UPS, and runs NUT and the client. */
import assert from "node:assert/strict";
import type { Guest } from "../guest.ts";
import type { Lab } from "../lab.ts";
import type { Plan } from "../plan.ts";
import { type Figures, secondsOf, type Trial } from "../trial.ts";
import { assertPresent, committed, PLAN as DATABASE, waitForCommits } from "./database.ts";

/** The last resource stops first, and holds up the stop of the group while /run/hold exists. */
const GATE = `trap ': >/run/stopping; while [ -e /run/hold ]; do sleep 0.5; done; exit' TERM
while :; do sleep 1; done
`;
const NUT = `export NUT_CONFPATH=/etc/ups NUT_STATEPATH=/run NUT_ALTPIDPATH=/run
[ -e /run/dummy-ups-rack ] || { /lib/nut/dummy-ups -a rack -u root && /lib/nut/upsd -u root; } &>/dev/null`;

const PLAN: Plan = {
  ...DATABASE,
  deadtime: 10,
  resources: [
    ...DATABASE.resources,
    '{ kind = "process", name = "gate", command = ["/bin/bash", "/etc/gate"], stop_timeout = "3m" }',
  ],
  tables: '[power]\nups = { node1 = "rack@10.89.0.3", node2 = "rack@10.89.0.3" }',
  files: {
    ...DATABASE.files,
    "/etc/gate": GATE,
    "/etc/ups/ups.conf": "pollinterval = 1\n[rack]\ndriver = dummy-ups\nport = rack.seq\n",
    "/etc/ups/upsd.conf": "LISTEN 10.89.0.3\n",
    "/etc/ups/upsd.users": "",
    "/etc/ups/rack.seq": "ups.status: OL\n",
  },
  packages: [...DATABASE.packages, "nut-server"],
};

async function report(lab: Lab, status: string, charge: number): Promise<void> {
  await lab.witness.write("/etc/ups/new", `battery.charge: ${charge}\nups.status: ${status}\n`);
  await lab.witness.must(`mv /etc/ups/new /etc/ups/rack.seq; ${NUT}`);
}

function bothSee(lab: Lab, status: string): Promise<void> {
  return lab.until(`both servers read ${status}`, async () => {
    const nodes = (await lab.status(lab.witness))?.nodes ?? [];
    const reports = nodes.flatMap(({ power }) => Object.values(power?.ups ?? {}));
    return reports.filter(({ reading }) => reading?.status === status).length === 2;
  });
}

async function loseMains(lab: Lab): Promise<void> {
  await report(lab, "OB", 90);
  await bothSee(lab, "OB");
  await waitForCommits(lab);
  await report(lab, "OB", 15);
}

/** PostgreSQL was stopped cleanly if it reports so at its next start. */
async function assertRecovered(lab: Lab): Promise<void> {
  await waitForCommits(lab);
  await assertPresent(lab, await committed(lab));
  const log = await (await lab.owner()).must("bascule logs web");
  assert.match(log.match(/database system was \w+ ?\w*/g)?.at(-1) ?? log, /was shut down/);
  await lab.waitInSync();
}

async function outage(lab: Lab, [first, second]: readonly Guest[]): Promise<Figures> {
  await loseMains(lab);
  const off = await secondsOf(() => Promise.all([lab.a.poweredOff(), lab.b.poweredOff()]));
  await lab.compareDisks();
  await report(lab, "OL CHRG", 15);
  first!.powerOn();
  await lab.until("the first server has quorum", async () => {
    return (await lab.status(first!))?.quorum.have === true;
  });
  second!.powerOn();
  await assertRecovered(lab);
  return { "low battery to power-off": off };
}

async function mainsReturns(lab: Lab): Promise<void> {
  const owner = await lab.owner();
  const boots = () =>
    Promise.all([lab.a, lab.b].map((it) => it.must("cat /proc/sys/kernel/random/boot_id")));
  const before = await boots();
  await owner.must("rm -f /run/stopping; : >/run/hold");
  await loseMains(lab);
  await lab.until(
    "the group is stopping",
    async () => (await owner.run("[ -e /run/stopping ]")).code === 0,
  );
  await report(lab, "OL CHRG", 15);
  await bothSee(lab, "OL CHRG");
  const { incarnation } = (await lab.status(owner))!;
  await owner.must("rm /run/hold");
  await lab.until("the agent has started again", async () => {
    return ((await lab.status(owner))?.incarnation ?? 0) > incarnation!;
  });
  await assertRecovered(lab);
  assert.deepEqual(await boots(), before);
  await lab.compareReplicas();
}

/** Each round is one of three courses of an outage. */
export const POWER: Trial = {
  name: "power",
  about: "a low battery shuts both servers down, which then boot in either order, or the mains " +
    "returns during the shutdown: no row lost, no recovery, a clean file system",
  plan: PLAN,
  rounds: [3, 12],
  async play(lab, round): Promise<Figures | void> {
    await waitForCommits(lab);
    if (round % 3 === 0) return await mainsReturns(lab);
    const owner = await lab.owner();
    const order = [owner, lab.other(owner)];
    return await outage(lab, round % 3 === 1 ? order : order.toReversed());
  },
};
