/** Data nodes that differ from an x86-64 Debian: another architecture, and BusyBox's programs. */
import assert from "node:assert/strict";
import { DEBIAN } from "../debian.ts";
import type { Guest } from "../guest.ts";
import type { Lab } from "../lab.ts";
import { PLAIN, VIRTUAL_ADDRESS } from "../plan.ts";
import { NO_SYSTEMD_WATCHDOG } from "../services.ts";
import { keepWriting, SyncedFiles } from "../synced_files.ts";
import { secondsOf, type Trial } from "../trial.ts";

const DROP_IN = "/etc/systemd/system/bascule.service.d/portability.conf";
const BUNDLED = "[Service]\nEnvironment=BASCULE_LIBC=bundled\n";

/** Cuts the power of node1 during writes, and later moves the group back with node2's writes. */
async function thereAndBack(lab: Lab, beforeReturn?: (heir: Guest) => Promise<unknown>) {
  await lab.settle();
  const [victim, heir] = [lab.a, lab.b];
  await heir.must("grep -q memfd:libc.so.6 /proc/$(systemctl show -P MainPID bascule)/maps");
  const files = new SyncedFiles();
  const { ended } = await keepWriting(lab, files);
  await victim.powerCut();
  const failover = await secondsOf(() => lab.waitForOwner(heir));
  await ended;
  await files.verify(heir);
  assert.ok(await files.writeOne(heir), "the new active node accepts writes");
  await lab.witness.must(`ping -c 1 -w 60 ${VIRTUAL_ADDRESS}`);
  victim.powerOn();
  await lab.waitInSync();
  assert.ok(await files.writeOne(heir), "the new active node replicates writes");
  await beforeReturn?.(heir);
  await lab.move(victim);
  await files.verify(victim);
  await lab.waitUntilNothingIsLeft(heir);
  await lab.compareReplicas();
  assert.equal(await heir.must("systemctl show -P NRestarts bascule"), "0\n");
  return { failover };
}

function dataNodeOn(flavour: string, pageKiB: number): Trial {
  return {
    name: `data-arm64-${pageKiB}k`,
    about: `an arm64 node with pages of ${pageKiB} KiB takes over a mounted volume from x86-64`,
    plan: {
      ...PLAIN,
      deadtime: 30,
      files: { ...PLAIN.files, ...NO_SYSTEMD_WATCHDOG, [DROP_IN]: BUNDLED },
      node2: { debian: DEBIAN[13], architecture: "arm64", flavour },
    },
    async play(lab) {
      assert.equal(await lab.a.must("uname -m"), "x86_64\n");
      assert.equal(await lab.b.must("uname -m; getconf PAGESIZE"), `aarch64\n${pageKiB * 1024}\n`);
      return await thereAndBack(lab);
    },
  };
}

const BUSYBOX: Trial = {
  name: "busybox",
  about: "agents that find only BusyBox's programs fail over a mounted volume, and free a busy one",
  plan: {
    ...PLAIN,
    resources: PLAIN.resources.slice(0, 2),
    files: { [DROP_IN]: `${BUNDLED}Environment=PATH=/applets\n` },
    setUp: "mkdir /applets && /bin/busybox --install -s /applets",
  },
  play: (lab) =>
    thereAndBack(lab, (heir) => heir.must("systemd-run -p WorkingDirectory=/srv sleep infinity")),
};

/** The agents of these trials run on the bundled glibc. */
export const PORTABILITY: readonly Trial[] = [
  BUSYBOX,
  dataNodeOn("arm64", 4),
  dataNodeOn("arm64-16k", 16),
];
