/** A virtual machine on an ordinary volume, with real agents, libvirt and QEMU. */
import assert from "node:assert/strict";
import { DEADTIME, withCluster } from "../e2e/cluster.ts";
import { e2eTest, must } from "../e2e/network.ts";
import { GUEST_ADDRESS, Hosts, NEEDS } from "./hosts.ts";

e2eTest(
  "a virtual machine is restarted, adopted, shut down and guarded",
  NEEDS,
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta, network } = cluster;
      // On a busy machine, a restart in place can outlast the hold, so the lease must cover it.
      cluster.reconfigure([`deadtime = "${DEADTIME}ms"`, 'deadtime = "10s"']);
      const hosts = new Hosts(cluster);
      await hosts.prepare('monitor_interval = "1s"');
      const { stdout, stderr } = await alpha.bascule("check", "--host");
      assert.doesNotMatch(stdout + stderr, /vm:guest: /);
      await cluster.start();
      await hosts.assertRuns(alpha, 1);
      await must(network.on("client", ["ping", "-c1", "-w20", GUEST_ADDRESS]));

      // Neither a hung libvirt daemon nor a restart of the agent reboots the guest.
      await hosts.signalLibvirt(alpha, "STOP");
      await must(alpha.command("restart", "--disconnect"));
      await cluster.waitForOwner(alpha);
      await hosts.signalLibvirt(alpha, "KILL");
      await hosts.startLibvirt(alpha);
      await hosts.assertRuns(alpha, 1);

      Deno.kill((await hosts.qemu(alpha))!, "SIGKILL");
      await hosts.assertRuns(alpha, 2);

      await cluster.waitInSync(alpha);
      await must(alpha.command("move", "web"));
      await hosts.assertRuns(beta, 3);
      assert.equal(hosts.reported("shutdown").length, 1);

      // Only the guard is left to stop this copy.
      await cluster.waitInSync(beta);
      await hosts.signalLibvirt(beta, "KILL");
      await beta.kill();
      await cluster.until("alpha starts the guest", async () => !!await hosts.qemu(alpha));
      assert.equal(await hosts.qemu(beta), undefined);
      await hosts.assertRuns(alpha, 4);
      hosts.assertRecords(alpha);
    }),
);
