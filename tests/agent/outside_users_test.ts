/** Tests on real mounts which processes keep a failed group on its node. */
import assert from "node:assert/strict";
import type { RunningGroup } from "../../src/agent/groups/groups.ts";
import { findUsers } from "../../src/agent/groups/outside_users.ts";
import { MountKind } from "../../src/resource/mount/mount.ts";
import { holdMount } from "../../src/resource/mount/mount_hold.ts";
import { instanceOf } from "../../src/resource/process/marked.ts";
import { never, testContext, TIMES } from "../resource/fixtures.ts";
import { deviceTest } from "../resource/loop_device.ts";
import { beside, sitting } from "../resource/mount_neighbours.ts";

await deviceTest(
  "ext4",
  "only a process outside the group, a repair of the volume or a failed search counts as a use",
  async ({ device, path, directory }) => {
    const mount = { kind: "mount", id: "mount:/srv", ...TIMES, path, device } as const;
    const kind = new MountKind({ ...mount, fsck: "never" }, testContext());
    const resources = [{ kind: "volume", volume: "data" }, mount];
    const members = [{ config: { id: "process:db" }, kind: {} }];
    const groups = [{ config: { name: "web", resources }, runner: { members } }];
    const paths = { state: directory, runtime: directory };
    const isUsed = async () =>
      (await findUsers("web", groups as unknown as RunningGroup[], paths)).isUsed;
    const expecting = (expected: boolean) => async () => assert.equal(await isUsed(), expected);

    await kind.start(never());
    assert.equal(await isUsed(), false);
    await beside(sitting(directory), "sleep", expecting(false));
    await beside(sitting(path), "sleep", expecting(true));
    await beside(["unshare", "--mount", ...sitting(path)], "sleep", expecting(true));
    const marks = ["BASCULE_RESOURCE=process:db", `BASCULE_INSTANCE=${instanceOf(directory)}`];
    await beside(["env", ...marks, ...sitting(path)], "sleep", expecting(false));
    {
      using _hold = holdMount(directory, "data");
      assert.equal(await isUsed(), true);
    }
    // This path cannot be examined, because its name is too long.
    resources.push({ ...mount, path: `${directory}/${"x".repeat(300)}` });
    assert.equal(await isUsed(), true);
    await kind.stop(never(), false);
  },
);
