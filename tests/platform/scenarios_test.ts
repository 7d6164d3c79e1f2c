/** Runs the agent under Podman, systemd and OpenRC, and beside the managers of a host's network. */
import { long } from "../long.ts";
import { scenarioTest } from "./scenario.ts";

const [SERVICES, NETWORKS] = ["service_scenarios.ts", "network_scenarios.ts"];
const SYSTEMD = ["kill", "setpriv", "systemd-sysusers"];
const PODMAN = ["podman", "runc", "/usr/lib/podman/netavark", "/usr/share/doc/busybox-static"];

// Breaks when the image needs root, loses its votes or its health check, or keeps zombies.
scenarioTest(
  "a witness in a container casts the deciding vote",
  ["image_scenarios.ts", "witness"],
  PODMAN,
);

// Breaks when a killed container leaves its address, or cannot start again.
scenarioTest("a killed container gives up its address", ["image_scenarios.ts", "node"], PODMAN);
// Breaks when the files, the state or the shutdown of one cluster affect the other, or when a
// witness keeps privileges, or loses its votes or its files together with them.
scenarioTest("one machine is the witness of two clusters", [SERVICES, "template"], SYSTEMD);

long(scenarioTest)(
  "OpenRC starts, reloads, supervises and stops",
  [SERVICES, "openrc"],
  "Debian 13",
);
// Breaks when an upgrade moves a group, or a removal leaves an agent running.
long(scenarioTest)("rpm upgrades running agents in place", [SERVICES, "rpm"], [
  ...SYSTEMD,
  "rpmbuild",
]);
scenarioTest("dpkg upgrades running agents in place", [SERVICES, "deb"], [...SYSTEMD, "dpkg"]);
// Breaks when a reload or a lost carrier leaves clients without an address or a route, when a reload
// restarts or moves a group, when a manager makes an address permanent, or when a node does not get its
// own address back under the manager's default settings.
for (const manager of ["networkd", "networkManager"]) {
  long(scenarioTest)(
    `clients are served after reloads and lost carriers under ${manager}`,
    [NETWORKS, manager],
    "Debian 13",
  );
}
long(scenarioTest)(
  "clients are served after the reloads of firewalld",
  [NETWORKS, "firewalld"],
  "Debian 13",
);
// Breaks when a missing data disk ends the boot in emergency mode, or a service starts without its data.
scenarioTest("a released server boots without its disk", ["release_scenarios.ts", "missingDisk"], [
  "mkfs.ext4",
  "losetup",
]);
