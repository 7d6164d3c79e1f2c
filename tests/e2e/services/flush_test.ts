/** The flusher of a real agent, through the agent's restart in place, its crash and its shutdown. */
import assert from "node:assert/strict";
import { lives } from "../../resource/fixtures.ts";
import { diskTest, flushersOf, survives } from "../../resource/flush/fixtures.ts";
import { LONG_DEADTIME, withCluster } from "../cluster.ts";
import { must } from "../network.ts";

diskTest(
  "files survive before and after restarts of the agent, whose flusher ends with it",
  "ext4",
  (site) => {
    const resources = [`{ kind = "mount", path = "${site.path}", device = "${site.device}" }`];
    return withCluster({ deadtime: LONG_DEADTIME, resources }, async (cluster) => {
      const { alpha, network } = cluster;
      // "ip netns exec" would give each agent process a mount namespace of its own.
      alpha.enter = ["nsenter", `--net=/run/netns/${network.namespace("alpha")}`];
      await cluster.start();
      let previous = 0;
      const upload = async (name: string) => {
        const current = () => flushersOf(alpha.pid).find((pid) => pid !== previous);
        await cluster.until("a new flusher runs", () => current() !== undefined);
        await cluster.until("the previous flusher has ended", () => !previous || !lives(previous));
        previous = current()!;
        await Deno.writeTextFile(`${site.path}/${name}`, name);
        await survives(site, name, name);
      };
      await upload("first");
      await must(alpha.command("restart"));
      await upload("after a restart");
      await alpha.kill();
      await cluster.until("the flusher has ended", () => !lives(previous));
      alpha.start();
      await upload("after a crash");
      assert.doesNotMatch(alpha.log, /a flush has failed|lazily/);
    });
  },
  ["ip", "nsenter", "cc"],
);
