/** Runs `conformance.py`, which was written from the NBD specification, against the server. */
import assert from "node:assert/strict";
import { ENGINES, MIB, must, toolTest, withRig } from "./fixtures.ts";

const SCRIPT = new URL("./conformance.py", import.meta.url).pathname;

for (const engine of ENGINES) {
  for (const io of ["buffered", "direct"] as const) {
    toolTest(
      ["nbdsh"],
      `${engine}, ${io}: the server passes the NBD conformance checks with libnbd`,
      () =>
        withRig(async (rig) => {
          const replica = await rig.serve({ engine, io, size: 80 * MIB });
          const said = await must("env", [
            // nbdsh needs the system's Python, which may not be the first one in PATH.
            "PATH=/usr/bin:/bin",
            `SOCKET=${replica.socket}`,
            `SIZE=${replica.size}`,
            "nbdsh",
            "-n",
            "-c",
            `exec(compile(open("${SCRIPT}").read(), "${SCRIPT}", "exec"))`,
          ], 120);
          assert.match(said, /conformant/);
          assert.equal(replica.fatal, null);
        }),
    );
  }
}
