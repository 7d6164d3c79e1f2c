/** Runs the container image with Podman. */
import { FULL } from "../size.ts";
import { scenarioTest } from "./scenario.ts";

const NEEDS = ["podman", "runc", "/usr/lib/podman/netavark", "/usr/share/doc/busybox-static"];

// Breaks when the image needs root, loses its votes or its health check, or keeps zombies.
scenarioTest(
  "a witness in a container casts the deciding vote",
  ["image_scenarios.ts", "witness"],
  NEEDS,
);

if (FULL) {
  // Breaks when a killed container leaves its address, or cannot start again.
  scenarioTest("a killed container gives up its address", ["image_scenarios.ts", "node"], NEEDS);
}
