/** Tests with real agents what happens to a service that runs but does not answer. */
import assert from "node:assert/strict";
import { LATE } from "../../../src/base/request_failures.ts";
import { readTextOrEmpty } from "../../../src/os/best_effort.ts";
import { LONG_DEADTIME, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, run } from "../network.ts";

/**
 * A mail server that leaves its new clients waiting while the file `mute` or `stuck` exists. A start
 * removes `stuck`. The file `asked` gets a letter for each greeting that alpha has received.
 */
const SERVER = `
import contextlib, os, socket
os.chdir(os.environ["BASCULE_RUNTIME_DIR"] + "/..")
open("asked", "w").close()
if os.path.exists("stuck"): os.remove("stuck")
server, other = socket.create_server(("", 25)), socket.create_server(("", 26), backlog=4096)
waiting = []
while True:
    client, (address, _) = server.accept()
    if os.path.exists("mute") or os.path.exists("stuck"):
        waiting.append(client)
        continue
    with client, contextlib.suppress(OSError):
        client.send(b"220 mail\\r\\n")
        if address == "10.88.0.1": print(end="x", file=open("asked", "a"))
`;
const MAIL = `{ kind = "process", name = "mail", command = ${
  JSON.stringify(["python3", "-Sc", SERVER])
}, health = "smtp://${VIRTUAL_ADDRESS}", monitor_interval = "300ms", monitor_timeout = "2s", fall = 2, start_timeout = "6s", restarts = 1 }`;

e2eTest(
  "a service that does not answer is restarted, then fails over, and is not moved for ever",
  ["python3"],
  () =>
    withCluster({
      sizeMiB: 8,
      deadtime: LONG_DEADTIME,
      resources: [MAIL],
      group: [
        'failure_timeout = "1s"',
        `endpoint = ["tcp://${VIRTUAL_ADDRESS}:26", "smtp://${VIRTUAL_ADDRESS}"]`,
        'endpoint_interval = "2s"',
      ],
    }, async (cluster) => {
      const { alpha, beta, network } = cluster;
      const greeting = network.on("client", [
        "bash",
        "-c",
        `timeout 2 head -1 </dev/tcp/${VIRTUAL_ADDRESS}/25`,
      ]);
      const isServed = async () =>
        readTextOrEmpty(`${alpha.directory}/asked`).length > 1 &&
        (await run(greeting)).stdout !== "";
      await cluster.start();
      await cluster.until("the service greets", isServed);
      const epoch = await cluster.epoch(alpha);

      // Breaks when only the exit of a service counts as its failure.
      Deno.writeTextFileSync(`${alpha.directory}/stuck`, "");
      await cluster.until("the service greets again", isServed);
      assert.equal(await cluster.epoch(alpha), epoch);

      // Breaks when a fault that follows the group moves it whenever a ban expires.
      for (const { directory } of [beta, alpha]) Deno.writeTextFileSync(`${directory}/mute`, "");
      await cluster.until(
        "the group has failed over",
        async () => await cluster.epoch(beta) > epoch,
      );
      await cluster.until("alpha has the group back, and keeps it", async () => {
        const { groups: [group] = [], health } = await alpha.status() ?? {};
        const failure = group?.resources.at(-1)?.failure ?? "";
        return /keeps running because a failover from alpha/.test(failure) &&
          health?.verdict === "DOWN";
      });
      await cluster.until(
        "beta sees which endpoint fails",
        async () => (await beta.group())?.endpoint?.failure === `port 25: ${LATE}`,
      );

      Deno.removeSync(`${alpha.directory}/mute`);
      await cluster.until("the service has recovered", isServed);
      await cluster.until(
        "beta sees it",
        async () => (await beta.group())?.endpoint?.state === "up",
      );
    }),
);
