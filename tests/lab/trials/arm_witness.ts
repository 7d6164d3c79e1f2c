/** A witness on arm64, such as a Raspberry Pi, in a cluster whose data nodes run on x86-64. */
import assert from "node:assert/strict";
import { DEBIAN } from "../debian.ts";
import type { Lab } from "../lab.ts";
import { PLAIN, VIRTUAL_ADDRESS } from "../plan.ts";
import { NO_SYSTEMD_WATCHDOG } from "../services.ts";
import { keepWriting, SyncedFiles } from "../synced_files.ts";
import { secondsOf, type Trial } from "../trial.ts";

/** The surviving data node has only one of three votes, so the witness must vote for it. */
async function failOver(lab: Lab): Promise<number> {
  await lab.settle();
  const [victim, heir] = [lab.a, lab.b];
  const files = new SyncedFiles();
  const { ended } = await keepWriting(lab, files);
  await victim.powerCut();
  const seconds = await secondsOf(() => lab.waitForOwner(heir));
  await ended;
  await files.verify(heir);
  assert.ok(await files.writeOne(heir), "the new active node accepts writes");
  await lab.witness.must(`ping -c 1 -w 60 ${VIRTUAL_ADDRESS}`);
  await lab.until(
    "the witness reports the failover",
    async () =>
      new RegExp(`quorum, 2 of 3 votes[^]*^web +${heir.name} +running`, "m")
        .test(await lab.runWithRetry(lab.witness, "bascule status")),
  );
  victim.powerOn();
  await lab.waitInSync();
  return seconds;
}

function witnessOn(flavour: string, pageKiB: number): Trial {
  return {
    name: `witness-arm64-${pageKiB}k`,
    about: `an arm64 witness with pages of ${pageKiB} KiB joins, and its vote decides a failover`,
    plan: {
      ...PLAIN,
      deadtime: 30,
      files: { ...PLAIN.files, ...NO_SYSTEMD_WATCHDOG },
      witness: { debian: DEBIAN[13], architecture: "arm64", flavour },
    },
    async play(lab) {
      const machine = await lab.witness.must("uname -m; getconf PAGESIZE");
      assert.equal(machine, `aarch64\n${pageKiB * 1024}\n`);
      const failover = await failOver(lab);
      // Check that the witness never crashed, which a successful failover alone does not prove.
      assert.equal(await lab.witness.must("systemctl show -P NRestarts bascule"), "0\n");
      return { failover };
    },
  };
}

/**
 * One trial with Debian's default 4 KiB pages, and one with the 16 KiB pages of the Raspberry Pi 5.
 */
export const ARM_WITNESSES: readonly Trial[] = [witnessOn("arm64", 4), witnessOn("arm64-16k", 16)];
