/** Sets up GFS2 on three fresh machines with `bascule apply`, from the example in the manual. */
import assert from "node:assert/strict";
import { ROOT } from "../../../tools/source_tree.ts";
import { FILE } from "../../admin/apply/site.ts";
import type { Debian } from "../debian.ts";
import type { Lab } from "../lab.ts";
import { PLAIN } from "../plan.ts";
import type { Trial } from "../trial.ts";
import { prepareSsh, RELAX_TIMEOUTS, WITHOUT_PACKAGE } from "./installation.ts";
import { onDataNodes } from "./life_cycle.ts";

/** The device of softdog has the number 1 in User-mode Linux. */
const WATCHDOG = 'watchdog = { device = "/run/watchdog", timeout = "2m" }';

/** The tables of the example that `init` does not write. */
function example(): string {
  const page = Deno.readTextFileSync(`${ROOT}/docs/storage/cluster-file-systems.md`);
  return /^\[volumes\.files\][^`]*/m.exec(page)![0].replace("20GiB", "256MiB")
    .replaceAll("/dev/vg/files", "/dev/vdc").replaceAll("198.51.100.", "10.89.1.");
}

async function apply(lab: Lab, outcome: string): Promise<void> {
  const { stdout, stderr } = await lab.a.run("bascule apply --yes --no-drill --json --timeout 5m");
  assert.equal(JSON.parse(stdout).outcome, outcome, stdout + stderr);
}

async function setUp(lab: Lab): Promise<void> {
  await prepareSsh(lab);
  for (const guest of [lab.b, lab.witness]) await guest.must(WITHOUT_PACKAGE);
  await onDataNodes(lab, "modprobe softdog && ln -s /dev/watchdog[0-9] /run/watchdog");
  await lab.a.must(`set -e; apt install /usr/local/bin/bascule_*.deb
    bascule init --server node1=10.89.0.1,10.89.1.1 --server node2=10.89.0.2,10.89.1.2 \\
      --witness-node witness=10.89.0.3,10.89.1.3
    ${RELAX_TIMEOUTS}
    sed -i 's|^.cluster.$|&\\n${WATCHDOG}|' ${FILE}
    cat >>${FILE} <<'END'\n${example()}END`);
  await apply(lab, "applied");
}

/** The trial of `apply` with GFS2. */
export const gfs2AppliedOn = (debian: Debian): Trial => ({
  name: "gfs2-apply",
  about: "bascule apply formats, mounts and grows GFS2 as in docs/storage/cluster-file-systems.md",
  plan: { ...PLAIN, sizeMiB: 320, installed: debian, fresh: true, memoryMiB: 1024 },
  async play(lab) {
    const { a, b } = lab;
    await setUp(lab);
    await onDataNodes(lab, "findmnt -t gfs2 /files && hostname >>/files/names");
    assert.equal(await b.must("sort /files/names"), "node1\nnode2\n");

    const blocks = async () => Number(await b.must("stat -f -c %b /files"));
    const [before, boots] = [await blocks(), [a.boots, b.boots]];
    await a.must(`sed -i 's/"256MiB"/"320MiB"/' ${FILE}`);
    await apply(lab, "applied");
    await lab.until("the other server sees the new size", async () => await blocks() > before);
    await apply(lab, "unchanged");
    assert.equal(await a.must("sort /files/names"), "node1\nnode2\n");
    assert.deepEqual([a.boots, b.boots], boots);
  },
});
