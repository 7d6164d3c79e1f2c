/**
 * Creates the scope of a container directly after its drop-in, on an otherwise idle systemd.
 *
 * Usage: with_systemd.sh deno run -A new_scope.ts
 */
import assert from "node:assert/strict";
import { prepareScopes } from "../../../src/resource/kinds/container_scopes.ts";
import { startBlockPath } from "../../../src/resource/systemd/drop_in.ts";
import { run } from "../../e2e/network.ts";
import { never, testContext } from "../fixtures.ts";

for (const id of ["a", "b", "c"]) {
  const unit = `docker-${id}.scope`;
  const isBlocked = id !== "a";
  const container = { id, runtime: "docker", cgroupParent: "" } as const;
  await prepareScopes(testContext(), "compose:shop", [container], never());
  if (isBlocked) Deno.writeTextFileSync(startBlockPath(unit), "");
  const { stdout } = await run(["systemd-run", "--scope", `--unit=${unit}`, "echo", "started"]);
  assert.equal(stdout.includes("started"), !isBlocked, unit);
}
