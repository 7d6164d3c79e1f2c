/** The guides that can be followed without a kernel of their own. tests/lab follows the others. */
import { withMachines as withMachinesOf } from "../guides/namespaces.ts";
import { type Change, follow } from "../guides/runner.ts";
import { guideText } from "../guides/steps.ts";
import {
  installExampleService,
  routeThroughClient,
  startWebServers,
  withBmcs,
} from "../guides/surroundings.ts";
import { testUnless } from "../needs.ts";
import { namespacesMissing } from "../os/namespace.ts";
import { systemdMissing } from "../resource/with_systemd.ts";

/** The Debian 13 root lacks the fence agents, the BMC simulator and BIRD. */
const withMachines: typeof withMachinesOf = (names, test) =>
  withMachinesOf(names, test, "this machine");

function guideTest(name: string, programs: readonly string[], test: () => Promise<void>): void {
  const reason = namespacesMissing(["cc", "systemctl", "ssh", "sshd", ...programs]);
  testUnless(reason ?? (systemdMissing || undefined), name, test);
}

/** The replica is a file, and the volume is replicated but not mounted. */
const WITHOUT_MOUNT: readonly Change[] = [
  ["/dev/vg0/data", "/var/data.img"],
  ['"20GiB"', '"8MiB"'],
  ['"mount:/srv",', ""],
  [/bascule volume format .*/g, "true"],
];

// Breaks when a step of the guide fails, or when its failover test does not end as described.
guideTest(
  "the HAProxy guide works as written",
  ["haproxy", "curl"],
  () =>
    withMachines(["node1", "node2", "witness", "client"], async (site) => {
      await startWebServers(site);
      await follow(site, guideText("haproxy"));
    }),
);

// Breaks when the fence agent does not power off the right node through its BMC.
guideTest(
  "the guide for two nodes with fencing works, without its mount",
  ["/usr/sbin/fence_ipmilan", "ipmitool", "ipmi_sim", "ping", "haproxy"],
  () =>
    withMachines(
      ["node1", "node2", "client"],
      async (site) => {
        await installExampleService(site);
        await withBmcs(site, () => follow(site, guideText("two-nodes"), WITHOUT_MOUNT));
      },
    ),
);

// Breaks when the route outlives a dead node, or the group stays on a node without a BGP session.
guideTest(
  "the BGP guide works as written",
  ["bird", "ping", "haproxy"],
  () =>
    withMachines(
      ["node1", "node2", "witness", "client"],
      async (site) => {
        await installExampleService(site);
        await routeThroughClient(site);
        await follow(site, guideText("bgp"), [["apt install bird2", "systemctl enable bird"]]);
      },
    ),
);
