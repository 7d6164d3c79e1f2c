/** Tests the agent's unit under a real systemd while the kernel keeps the process from exiting. */
import assert from "node:assert/strict";
import { basculeExecutable } from "../../executable.ts";
import { skippedFor, whyNot } from "../../needs.ts";
import { besideSystemd, outputOf, whyNotOn } from "../../resource/with_systemd.ts";
import { must, run } from "../network.ts";
import { long } from "../../long.ts";

const SCRIPT = `${import.meta.dirname}/hung_store.sh`;
const UNIT = `${import.meta.dirname}/../../../config/bascule.service`;

const test = skippedFor(
  whyNotOn("Debian 13") ?? whyNot(["fsfreeze", "mkfs.ext4", "/dev/loop-control"]),
);

long(test)(
  "systemd restarts an agent whose store hangs, and the locks of an exited agent are explained",
  async () => {
    // Breaks when systemd waits for the old process, or when that process keeps a disk or a port.
    const folder = await Deno.makeTempDir({ prefix: "bascule-hung-store-" });
    const [program, stores] = [`${folder}/bascule`, `${folder}/stores`];
    try {
      await Deno.copyFile(await basculeExecutable(), program);
      const mount = 'mkdir "$0" && mkfs.ext4 -q "$0.img" 32M && mount -o loop "$0.img" "$0"';
      await must(["sh", "-c", mount, stores]);
      const command = ["timeout", "120", "bash", SCRIPT, program, UNIT, stores];
      const { code, said } = await outputOf(await besideSystemd("Debian 13", command));
      assert.equal(code, 0, said);
    } finally {
      await run(["fsfreeze", "-u", stores]);
      await run(["umount", "--lazy", stores]);
      await Deno.remove(folder, { recursive: true });
    }
  },
);
