/** Tests the guard with this machine's systemd and with that of Debian 13. */
import { longIf } from "../../long.ts";
import { systemdTest, SYSTEMS } from "../with_systemd.ts";

const SCENARIOS = [
  "a frozen unit stays frozen through a reload and a restart, and systemd answers",
  "the guard ends units while systemd does not answer, and none comes back",
  "a slow daemon-reload is no failure while the main process lives",
  "the cluster restarts a unit in place of systemd, and only while it runs the unit",
  "a daemon-reexec during a start or a health check is no failure",
  "a part that could not restart without a lease starts when the lease returns",
  "at a shutdown the units stop in reverse order",
  "daemons that are started through su end with the lease",
  "the addresses of scripts are removed and restored with the lease",
];

/** These are long tests on all systems but one. */
const ON_ONE_SYSTEM = [
  "all parts of a unit are frozen and stopped, with the processes that they leave",
  "without cgroup v2 a unit is frozen, thawed and ended",
];
const SLOW = "a daemon-reload that outlasts the timeout of a start or stop is no failure";

for (const system of SYSTEMS) {
  for (const name of [...SCENARIOS, ...ON_ONE_SYSTEM, SLOW]) {
    const isLong = name === SLOW || (ON_ONE_SYSTEM.includes(name) && system !== "Debian 13");
    longIf(isLong, systemdTest)(name, ["lease/scenarios.ts", name], 90, { system });
  }
}
