/** Tests the observation of real processes and files. */
import assert from "node:assert/strict";
import { ownersIn } from "../../../src/resource/profile/owners.ts";
import { testUnless, whyNot } from "../../needs.ts";
import { never } from "../fixtures.ts";
import { systemdTest } from "../with_systemd.ts";

systemdTest(
  "a copy from a login is stopped, and one with a unit of its own is only reported",
  ["profile/copy_scenario.ts"],
  60,
  { needs: ["python3"] },
);

systemdTest(
  "another program on a service's port is reported, but not its own unit or socket unit",
  ["profile/holder_scenario.ts"],
  60,
  { needs: ["python3"] },
);

// Breaks when the mount point itself is skipped, or a file name is read as an option or as two names.
testUnless(
  whyNot(["root"]),
  "the owners of a mount are named, except root and unknown ids",
  async () => {
    const mount = await Deno.makeTempDir({ suffix: " data" });
    try {
      await Deno.mkdir(`${mount}/-a\nb/mail`, { recursive: true });
      await Deno.chown(mount, 1, 0);
      await Deno.chown(`${mount}/-a\nb`, 54321, 54321);
      await Deno.chown(`${mount}/-a\nb/mail`, 2, 2);
      assert.deepEqual(await ownersIn([`${mount}/missing`, mount], never()), {
        users: ["daemon", "bin"],
        groups: ["bin"],
      });
    } finally {
      await Deno.remove(mount, { recursive: true });
    }
  },
);
