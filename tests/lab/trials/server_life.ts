/**
 * A PostgreSQL server in production joins a cluster and leaves it again. The third guest is not a
 * node: it is the administrator's workstation, and has only a draft.
 */
import assert from "node:assert/strict";
import { shellQuote } from "../../../src/base/quote.ts";
import { FILE, type Result } from "../../admin/apply/site.ts";
import type { Debian } from "../debian.ts";
import type { Lab } from "../lab.ts";
import { PLAIN, VIRTUAL_ADDRESS } from "../plan.ts";
import { secondsOf, type Trial } from "../trial.ts";
import { prepareSsh, RELAX_TIMEOUTS, WITHOUT_PACKAGE } from "./installation.ts";
import { assertCommits, onDataNodes, serverScript, SIZE_MIB, startClients } from "./life_cycle.ts";

const DRAFT = "/root/draft.toml";
const FULL_MIB = SIZE_MIB + 8;
const LARGE_MIB = FULL_MIB + 32;

async function startsOf(lab: Lab): Promise<number> {
  const count = "cat /var/log/postgresql/*.log | grep -c 'starting PostgreSQL' || :";
  return Number(await lab.a.must(count)) + Number(await lab.b.must(count));
}

/** Edits and applies the draft. The database must start no more often than the plan interrupts it. */
async function apply(lab: Lab, sed: string, options = "", outcome = "applied"): Promise<Result> {
  const before = await startsOf(lab);
  const { code, stdout, stderr } = await lab.witness.run(
    `sed -i ${
      shellQuote(sed)
    } ${DRAFT}; bascule apply ${DRAFT} --yes --no-drill --json --timeout 3m ${options}`,
  );
  const result: Result = JSON.parse(stdout);
  assert.deepEqual([result.outcome, code], [outcome, Number(outcome !== "applied")], stderr);
  const planned = result.steps.filter((it) => JSON.stringify(it.interrupts).includes("postgresql"));
  assert.ok(await startsOf(lab) - before <= planned.length, stderr);
  return result;
}

async function enterProduction(lab: Lab, version: number): Promise<void> {
  await prepareSsh(lab);
  await lab.witness.write("/root/.ssh/id_ed25519", await lab.a.must("cat ~/.ssh/id_ed25519"));
  await lab.witness.must("chmod 600 ~/.ssh/id_ed25519; apt install /usr/local/bin/bascule_*.deb");
  await lab.b.must(WITHOUT_PACKAGE);
  await onDataNodes(lab, serverScript(version));
  await lab.a.must(`set -e; apt install /usr/local/bin/bascule_*.deb
    mkfs.ext4 -q -d /var/lib/postgresql/${version} /dev/vg0/data
    echo '/dev/vg0/data /srv ext4 noatime 0 2' >>/etc/fstab; mount /srv
    ip address add ${VIRTUAL_ADDRESS}/24 dev $(ip -o address show to 10.89.0.1 | cut -d' ' -f2)
    systemctl enable --now postgresql@${version}-main
    bascule init --cluster web --server node1=10.89.0.1 --server node2=10.89.0.2 --survivor \\
      --disk /dev/vg0/data --mount /srv --service postgresql@${version}-main \\
      --address ${VIRTUAL_ADDRESS}/24
    ${RELAX_TIMEOUTS}`);
  await lab.witness.write(DRAFT, await lab.a.must(`cat ${FILE}; rm /etc/bascule/*`));
  await startClients(lab, lab.a);
}

const JOBS: Readonly<Record<string, (lab: Lab) => Promise<void>>> = {
  async "failed adoption"(lab) {
    const fstab = await lab.a.must("cat /etc/fstab");
    const broken = '{ kind = "process", name = "broken", command = ["/bin/false"] },';
    await apply(lab, `/"mount:/a ${broken}`, "--adopt data=node1", "restored");
    assert.equal(await lab.a.must("cat /etc/fstab"), fstab);
    assert.match(await lab.a.must("findmnt -n /srv"), /vg0-data .*noatime/);
    await lab.b.must("blkdiscard --zeroout --force /dev/vg0/data");
  },
  async "adoption"(lab) {
    await apply(lab, "/broken/d", "--adopt data=node1");
    await lab.a.must("findmnt /srv | grep nbd && ! grep ^/dev/vg0/data /etc/fstab");
  },
  async "larger disks"(lab) {
    await onDataNodes(lab, `lvcreate --name large --size ${LARGE_MIB}M vg0`);
    await apply(lab, `s|vg0/data|vg0/large|; s/"${FULL_MIB}MiB"/"${LARGE_MIB}MiB"/`);
    assert.ok(Number(await lab.b.must("findmnt --bytes -no SIZE /srv")) > FULL_MIB << 20);
    await onDataNodes(lab, "lvremove --yes vg0/data");
  },
  async "renumbering and return"(lab) {
    const { revisions } = JSON.parse(await lab.a.must("bascule config history --json"));
    await apply(lab, "s/10.89.0.\\([12]\\):/10.89.1.\\1:/");
    await onDataNodes(lab, "! ss -Hlntu | grep '10.89.0.[12]:694'");
    await assertCommits(lab);
    await apply(lab, "s/10.89.1./10.89.0./", `--revision ${revisions.at(-1).number}`);
    await onDataNodes(lab, "! ss -Hlntu | grep '10.89.1.[12]:694'");
  },
  async "release"(lab) {
    await apply(lab, "", "--release node1");
    await assertCommits(lab);
    await lab.a.powerCut();
    lab.a.powerOn();
    await assertCommits(lab);
    await lab.a.must("findmnt /srv | grep vg0-large && ! systemctl is-active bascule");
    await lab.witness.must("test ! -e /etc/bascule/key");
  },
};

/** The whole life of a cluster, with one edit and one command for each job. */
export function serverLifeOn(debian: Debian): Trial {
  const sizeMiB = FULL_MIB + LARGE_MIB + 16;
  return {
    name: "apply-life",
    about: `bascule apply from a workstation (${Object.keys(JOBS).join(", ")}): no row is lost`,
    plan: { ...PLAIN, sizeMiB, installed: debian, fresh: true, memoryMiB: 1024 },
    async play(lab) {
      await enterProduction(lab, debian.postgresql);
      const figures: Record<string, number> = {};
      for (const [name, job] of Object.entries(JOBS)) {
        figures[name] = await secondsOf(() => job(lab).then(() => assertCommits(lab)))
          .catch((cause) => Promise.reject(new Error(`${name}: ${cause.message}`, { cause })));
      }
      return figures;
    },
  };
}
