/** Runs scenarios.ts. Without BASCULE_FULL=1, only its first scenario runs, and only with Docker. */
import { testUnless } from "../needs.ts";
import { systemdTest } from "../resource/with_systemd.ts";
import { FULL } from "../size.ts";
import { ENGINES, whyNoEngine } from "./engines.ts";

for (const engine of FULL ? ENGINES : ["docker"]) {
  const name = `a Compose project obeys its lease under a real ${engine}`;
  const reason = whyNoEngine(engine);
  if (reason !== undefined) testUnless(reason, name, () => {});
  else systemdTest(name, ["../compose/scenarios.ts", engine, FULL ? "" : "^the stack ends"], 1800);
}
