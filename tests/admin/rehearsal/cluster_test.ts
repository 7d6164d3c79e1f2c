/** Rehearsals of Debian's services, with real agents. */
import assert from "node:assert/strict";
import { destroyCgroup, makeCgroup } from "../../../src/os/process/cgroup.ts";
import { basculeExecutable } from "../../executable.ts";
import { long } from "../../long.ts";
import { skippedFor, whyNot } from "../../needs.ts";
import { rootOf } from "../../resource/with_systemd.ts";
import { soakMissing } from "../../soak/launch.ts";

/** The root of a machine is an overlay already, and the kernel stacks only two. */
const PROBE = [
  'unshare --user true; test "$(findmnt -no FSTYPE /)" != overlay',
  "user namespaces, and a root file system that is not an overlay",
] as const;

const DATABASES =
  "openssh-server,e2fsprogs,openssl,python3,nginx,redis-server,postgresql,mariadb-server";

const test = skippedFor(soakMissing() ?? whyNot(["nginx", "pgrep"], PROBE));

async function play(root: string, ...services: string[]): Promise<void> {
  await basculeExecutable();
  const cgroup = makeCgroup(`machines-${crypto.randomUUID().slice(0, 8)}`).directory;
  const scratch = await Deno.makeTempDir({ prefix: "bsc-" });
  try {
    const scenario = [`${import.meta.dirname}/scenario.ts`, cgroup, root, ...services];
    const args = ["--net", "--mount", Deno.execPath(), "run", "-A", ...scenario];
    const command = new Deno.Command("unshare", { args, env: { TMPDIR: scratch }, stdin: "null" });
    assert.ok((await command.spawn().status).success, "the scenario has failed: see its output");
  } finally {
    await destroyCgroup(cgroup);
    await Deno.remove(scratch, { recursive: true });
  }
}

// Breaks when a rehearsal misses a fault, leaves a trace, or disturbs a failover.
test(
  "a rehearsal finds faults, changes nothing, and ends at a failover",
  async () => play(await rootOf("Debian 13"), "redis", "nginx"),
);

long(test)("rehearsals work on the system of this machine", () => play("/", "redis", "nginx"));

long(test)(
  "rehearsals find three faults in each of four services, and follow a schedule",
  async () => {
    // The databases have a root of their own, so that CI does not download them.
    const root = await rootOf("Debian 13", DATABASES);
    await play(root, "redis", "nginx", "postgresql", "mysql");
  },
);
