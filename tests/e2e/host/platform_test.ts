/** Real agents on a kernel that forbids io_uring, with a script whose arguments are secret. */
import assert from "node:assert/strict";
import { withCluster } from "../cluster.ts";
import { e2eTest, must, run } from "../network.ts";
import { say } from "../restarts.ts";

const SCRIPT = `#!/bin/sh
cd "$BASCULE_RUNTIME_DIR"
case $3 in
  start) [ -e broken ] && exit 1; touch up; echo started >>starts ;;
  stop) rm -f up ;;
  status) [ -e up ] && echo running || echo stopped ;;
esac
`;
const FETCH = "for (const url of Deno.args) console.log(await (await fetch(url)).text())";

e2eTest(
  "a volume fails over where io_uring is forbidden",
  ["python3"],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, beta } = cluster;
      for (const node of cluster.nodes) node.forbidIoUring();
      await cluster.start();
      const data = new Uint8Array(4096).fill(7);
      const writer = await alpha.nbd();
      await writer.write(0, data);
      await writer.flush();
      await writer.close();
      await alpha.powerCut();
      await cluster.waitForOwner(beta);
      const reader = await beta.nbd();
      assert.deepEqual(await reader.read(0, data.length), data);
      await reader.close();
      const { engine } = (await beta.volume())!;
      assert.equal(engine?.name, "epoll");
      assert.match(engine.why, /EPERM/);
    }),
);

e2eTest(
  "script arguments stay out of page, report and log",
  [],
  () =>
    withCluster({}, async (cluster) => {
      const { alpha, network } = cluster;
      Deno.writeTextFileSync(`${network.directory}/Db`, SCRIPT, { mode: 0o755 });
      const script = `{ kind = "heartbeat", script = "Db", args = ["admin", "my hunter2"], ` +
        `directory = "${network.directory}", monitor_interval = "200ms", fall = 2 }`;
      cluster.reconfigure(
        ["[groups.web]\n", '[status]\nlisten = "127.0.0.1:6940"\n[groups.web]\n'],
        ['"volume:data",', `"volume:data", ${script},`],
      );
      await cluster.start();
      const starts = () =>
        Deno.readTextFileSync(`${alpha.directory}/run/starts`).split("\n").length - 1;
      const logged = (rule: string) => alpha.journal().filter((entry) => entry.rule === rule);
      Deno.removeSync(`${alpha.directory}/run/up`);
      await cluster.until("the script is restarted", () => starts() === 2);
      await cluster.waitForOwner(alpha);
      assert.match(
        logged("check-failed")[0]!.text,
        /^heartbeat:Db#1: health check failed \(1 of 2\)/,
      );
      const { resources } = (await alpha.group())!;
      assert.equal(resources[1]!.id, "heartbeat:Db::admin::my hunter2", "the released id");

      // The reason for a ban names the resource, and the other nodes receive and store it.
      Deno.writeTextFileSync(`${alpha.directory}/run/broken`, "");
      Deno.removeSync(`${alpha.directory}/run/up`);
      await cluster.waitForOwner(cluster.beta);
      const ban = async () => (await cluster.witness.group())?.failed?.alpha;
      await cluster.until("the witness reports the ban", async () => await ban() !== undefined);

      const urls = ["", "page.json", "v1/status", "metrics"].map((it) =>
        `http://127.0.0.1:6940/${it}`
      );
      const texts = [
        await must([...alpha.enter, Deno.execPath(), "eval", FETCH, ...urls]),
        await say(alpha, "report"),
        JSON.stringify(alpha.journal()),
        alpha.log,
        (await ban())!,
        JSON.stringify((await cluster.witness.status())!.health),
      ];
      const stored = await run(["grep", "-rl", "hunter2", cluster.witness.state]);
      // Only the private copies of the witness's own configuration file may have the password.
      const copies = ["revisions/1.json", "running-config.json"].map((name) =>
        `${cluster.witness.state}/${name}`
      );
      assert.deepEqual(stored.stdout.trim().split("\n").sort(), copies);
      for (const path of copies) assert.equal(Deno.statSync(path).mode! & 0o777, 0o600);
      for (const text of texts) {
        assert.match(text, /heartbeat:Db#1/);
        assert.doesNotMatch(text, /hunter2/);
      }
    }),
);
