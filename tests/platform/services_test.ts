/** Runs the agent under systemd and OpenRC, and beside the programs that manage a host's network. */
import { FULL } from "../size.ts";
import { scenarioTest } from "./scenario.ts";

const [SERVICES, NETWORKS] = ["service_scenarios.ts", "network_scenarios.ts"];

// Breaks when the files, the state or the shutdown of one cluster affect the other.
scenarioTest("one machine is the witness of two clusters", [SERVICES, "template"], ["kill"]);

// These take minutes, most of them to build packages and the root of Debian 13.
if (FULL) {
  scenarioTest("OpenRC starts, reloads, supervises and stops", [SERVICES, "openrc"], "Debian 13");
  // Breaks when an upgrade moves a group, or a removal leaves an agent running.
  scenarioTest("rpm upgrades running agents in place", [SERVICES, "rpm"], ["kill", "rpmbuild"]);
  scenarioTest("dpkg upgrades running agents in place", [SERVICES, "deb"], ["kill", "dpkg"]);
  // Breaks when a reload restarts or moves a group, or makes its address permanent.
  for (const manager of ["networkd", "networkManager", "firewalld"]) {
    scenarioTest(`addresses survive the reloads of ${manager}`, [NETWORKS, manager], "Debian 13");
  }
}
