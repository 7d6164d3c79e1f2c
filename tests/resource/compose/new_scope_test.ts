/** Runs new_scope.ts. */
import { systemdTest, SYSTEMS } from "../with_systemd.ts";

// Breaks when systemd uses its cached list of drop-in directories for the scope.
for (const system of SYSTEMS) {
  systemdTest("a container's new scope obeys its drop-in", ["compose/new_scope.ts"], 120, {
    system,
  });
}
