/** One edit and one `bascule apply` for each job, while clients commit rows to PostgreSQL. */
import assert from "node:assert/strict";
import { shellQuote } from "../../../src/base/quote.ts";
import { FILE, interruptedBy, killScript, type Result, stepsOf } from "../../admin/apply/site.ts";
import type { Debian } from "../debian.ts";
import type { Lab } from "../lab.ts";
import { PLAIN, VIRTUAL_ADDRESS } from "../plan.ts";
import { NO_SYSTEMD_WATCHDOG } from "../services.ts";
import { secondsOf, type Trial } from "../trial.ts";
import { prepareSsh, RELAX_TIMEOUTS, WITHOUT_PACKAGE } from "./installation.ts";
import {
  assertHealthy,
  onDataNodes,
  ROWS,
  serverScript,
  SIZE_MIB,
  startClients,
} from "./life_cycle.ts";

type Jobs = Readonly<Record<string, (lab: Lab, version: number) => Promise<void>>>;

async function apply(lab: Lab, sed: string, outcome = "applied"): Promise<Result> {
  await lab.a.must(`sed -i ${shellQuote(sed)} ${FILE}`);
  const { code, stdout, stderr } = await lab.a.run(
    "bascule apply --yes --no-drill --json --timeout 3m",
  );
  const result: Result = JSON.parse(stdout);
  assert.deepEqual([result.outcome, code], [outcome, outcome === "restored" ? 1 : 0], stderr);
  return result;
}

/** Applies an edit, and checks that the database restarts as often as the plan has announced. */
async function edit(lab: Lab, sed: string, restarts = 0): Promise<void> {
  const starts = async () =>
    Number(await lab.a.must("grep -c 'starting PostgreSQL' /var/log/postgresql/*.log"));
  const pid = () => lab.a.must("head -1 /srv/main/postmaster.pid");
  const before = { starts: await starts(), pid: await pid() };
  const announced = interruptedBy(await apply(lab, sed)).filter((id) => id.includes("postgresql"));
  assert.deepEqual([announced.length, await starts() - before.starts], [restarts, restarts]);
  assert.equal(await pid() === before.pid, restarts === 0);
}

/** The table of a volume, as the text for a sed command. */
function volume(name: string, disk: string, port: number): string {
  return `[volumes.${name}]\\nsize = "16MiB"\\n` +
    [1, 2].map((n) =>
      `replicas.node${n} = { disk = "${disk}", address = "10.89.1.${n}:${port}" }\\n`
    ).join("");
}

const CREATE_WAL = "lvcreate --name wal --size 20M vg0";
const EXTEND = "lvextend -L +32M /dev/vg0/data";

const STORAGE: Jobs = {
  async "growth"(lab) {
    const size = async () => Number(await lab.a.must("findmnt --bytes -no SIZE /srv"));
    const before = await size();
    await onDataNodes(lab, EXTEND);
    await edit(lab, `s/"${SIZE_MIB}MiB"/"${SIZE_MIB + 32}MiB"/`);
    assert.ok(await size() > before + (24 << 20), "the file system has not grown");
  },
  async "unrelated volumes"(lab) {
    const tables = volume("outer", "/var/outer", 6950) + volume("inner", "/var/inner", 6951);
    const resources = '["volume:outer", "mount:/files", "volume:inner", "mount:/files/in"]';
    await edit(lab, `$a ${tables}[groups.files]\\nresources = ${resources}`);
    await lab.a.must("findmnt /files/in");
  },
  async "snapshots"(lab) {
    const table = '[volumes.data.snapshots]\\nsize = "64MiB"\\nevery = "1h"\\nkeep = 2';
    await edit(lab, `s|"/dev/vg0/data"|&, store = "/var/data.store"|; $a ${table}`);
    await lab.a.must("bascule snapshot create data one && bascule snapshot delete data one");
    await edit(lab, "s/^keep = 2/keep = 3/");
  },
  async "inserted mount"(lab) {
    await onDataNodes(lab, CREATE_WAL);
    const table = volume("wal", "/dev/vg0/wal", 6952);
    await edit(lab, `s|"mount:/srv"|&, "volume:wal", "mount:/srv/wal"|; $a ${table}`, 1);
    await lab.a.must("findmnt /srv/wal && echo kept >/srv/wal/word");
  },
  async "replaced server"(lab, version) {
    const key = await lab.a.must("cat ~/.ssh/*.pub");
    await lab.b.destroy();
    lab.b.powerOn();
    for (const [path, text] of Object.entries(NO_SYSTEMD_WATCHDOG)) await lab.b.write(path, text);
    await lab.b.write("/root/.ssh/authorized_keys", key);
    await lab.b.must(`set -e; ${WITHOUT_PACKAGE}; ${serverScript(version)}
      ${EXTEND}; ${CREATE_WAL}; : >${ROWS}; systemctl start ssh`);
    await edit(lab, "");
  },
  async "failing edit"(lab) {
    const wrongType = 's|"mount:/srv/wal"|{ kind = "mount", path = "/srv/wal", type = "xfs" }|';
    await apply(lab, `${wrongType}; /^.volumes.outer/,/^size/s/16MiB/32MiB/`, "restored");
    assert.ok(Number(await lab.a.must("findmnt --bytes -no SIZE /files")) > 16 << 20);
  },
  async "switchover after a format"(lab) {
    await onDataNodes(lab, "lvcreate --name late --size 20M vg0");
    const sed = 's|"mount:/files/in"|&, "volume:late", "mount:/late"|; ' +
      `$a ${volume("late", "/dev/vg0/late", 6953)}`;
    await lab.a.must(
      `set -e; sed -i ${shellQuote(sed)} ${FILE}; ${killScript("write", "/run/apply.log")}
      bascule move files node2`,
    );
    for (const guest of [lab.a, lab.b, lab.witness]) await guest.must("flock /etc/bascule true");
    const result = await apply(lab, "");
    assert.deepEqual(stepsOf(result).slice(0, 2), ["node1 unformat", "node2 format"]);
    assert.deepEqual(interruptedBy(result), []);
    await lab.b.must("findmnt /late");
  },
  async "switchover"(lab) {
    const other = lab.other(await lab.owner());
    await lab.move(other);
    assert.equal(await other.must("cat /srv/wal/word"), "kept\n");
  },
};

const WITNESS =
  '[nodes.witness]\\nwitness = true\\nlinks = ["udp://10.89.0.3:6940", "udp://10.89.1.3:6940"]';
const QUORUM: Jobs = {
  "new witness": (lab) => edit(lab, `/^quorum/d; $a ${WITNESS}`),
  "deadtime": (lab) => edit(lab, '/^deadtime/c deadtime = "30s"'),
};

async function install(lab: Lab, version: number, quorum: string): Promise<void> {
  await prepareSsh(lab);
  for (const guest of [lab.b, lab.witness]) await guest.must(WITHOUT_PACKAGE);
  await onDataNodes(lab, serverScript(version));
  await lab.a.must(`set -e; apt install /usr/local/bin/bascule_*.deb
    bascule init --cluster web --server node1=10.89.0.1,10.89.1.1 \\
      --server node2=10.89.0.2,10.89.1.2 ${quorum} \\
      --disk /dev/vg0/data --size ${SIZE_MIB}MiB --mount /srv \\
      --service postgresql@${version}-main --address ${VIRTUAL_ADDRESS}/24
    ${RELAX_TIMEOUTS}
    mkfs.ext4 -q -d /var/lib/postgresql/${version} /dev/vg0/data ${SIZE_MIB}M
    bascule apply --yes --no-drill --adopt data=node1`);
  await startClients(lab, lab.a);
}

function trial(debian: Debian, name: string, quorum: string, jobs: Jobs): Trial {
  return {
    name,
    about: `bascule apply under PostgreSQL load (${Object.keys(jobs).join(", ")}): no row is lost`,
    plan: { ...PLAIN, sizeMiB: SIZE_MIB + 56, installed: debian, fresh: true, memoryMiB: 1024 },
    async play(lab) {
      await install(lab, debian.postgresql, quorum);
      const figures: Record<string, number> = {};
      for (const [name, job] of Object.entries(jobs)) {
        figures[name] = await secondsOf(() =>
          job(lab, debian.postgresql).then(() => assertHealthy(lab))
        ).catch((cause) => Promise.reject(new Error(`${name}: ${cause.message}`, { cause })));
      }
      await apply(lab, "", "unchanged");
      return figures;
    },
  };
}

/** The edits of a cluster with a witness, and those of a pair that gains one. */
export const appliedEditsOn = (debian: Debian): Trial[] => [
  trial(debian, "apply", "--witness-node witness=10.89.0.3,10.89.1.3", STORAGE),
  trial(debian, "apply-quorum", "--survivor", QUORUM),
];
