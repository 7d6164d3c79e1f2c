/** Rehearsals of Debian's services, with real agents. */
import assert from "node:assert/strict";
import { destroyCgroup, makeCgroup } from "../../../src/os/process/cgroup.ts";
import { basculeExecutable } from "../../executable.ts";
import { long } from "../../long.ts";
import { skippedFor, whyNot } from "../../needs.ts";
import { soakMissing } from "../../soak/launch.ts";

/** The root of a machine is an overlay already, and the kernel stacks only two. */
const PROBE = [
  'unshare --user true; test "$(findmnt -no FSTYPE /)" != overlay',
  "user namespaces, and a root file system that is not an overlay",
] as const;

const testWith = (...programs: string[]) =>
  skippedFor(soakMissing() ?? whyNot(["nginx", "pgrep", ...programs], PROBE));

async function play(...services: string[]): Promise<void> {
  await basculeExecutable();
  const cgroup = makeCgroup(`machines-${crypto.randomUUID().slice(0, 8)}`).directory;
  const scratch = await Deno.makeTempDir({ prefix: "bsc-" });
  try {
    const scenario = [`${import.meta.dirname}/scenario.ts`, cgroup, ...services];
    const args = ["--net", "--mount", Deno.execPath(), "run", "-A", ...scenario];
    const command = new Deno.Command("unshare", { args, env: { TMPDIR: scratch }, stdin: "null" });
    assert.ok((await command.spawn().status).success, "the scenario has failed: see its output");
  } finally {
    await destroyCgroup(cgroup);
    await Deno.remove(scratch, { recursive: true });
  }
}

// Breaks when a rehearsal misses a fault, leaves a trace, or disturbs a failover.
testWith()(
  "a rehearsal finds faults, changes nothing, and ends at a failover",
  () => play("redis", "nginx"),
);

long(testWith("psql", "mariadbd"))(
  "rehearsals find three faults in each of four services, and follow a schedule",
  () => play("redis", "nginx", "postgresql", "mysql"),
);
