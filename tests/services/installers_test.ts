/** `bascule apply` installs a service with the real dnf and zypper, from a local repository. */
import assert from "node:assert/strict";
import { basculeExecutable } from "../executable.ts";
import { long } from "../long.ts";
import { skippedFor } from "../needs.ts";
import { runApart, soakMissing } from "../soak/launch.ts";
import { debianRoot } from "../soak/routine/debian.ts";
import { type Installation, SCENARIOS } from "./installations.ts";
import { MUTUAL_LOGIN } from "./machines.ts";

const TIMEOUT_MS = 20 * 60_000;
const RECIPE = `apt-get install -y --no-install-recommends dnf zypper rpm createrepo-c curl rsync
  ${MUTUAL_LOGIN}`;
const test = long(skippedFor(soakMissing()));

for (const installer of ["dnf", "zypper"] as const) {
  for (const scenario of Object.keys(SCENARIOS)) {
    test(`${installer}: ${scenario}`, async () => {
      const installation: Installation = {
        installer,
        scenario,
        debian: await debianRoot(RECIPE),
        executable: await basculeExecutable(),
      };
      const program = `${import.meta.dirname}/installations.ts`;
      const failure = await runApart(program, installation, AbortSignal.timeout(TIMEOUT_MS));
      assert.ok(failure === "", failure);
    });
  }
}
