/** Commands that can take a move back do so even after their terminal is gone. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { type Cluster, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import { withOwnFiles } from "../own_files.ts";

/** On a node with the file `broken`, the service exits a second after its start. */
const APP = `{ kind = "process", name = "app", restarts = 1, command = ["/bin/sh", "-c", ` +
  `'[ -e "$BASCULE_RUNTIME_DIR/broken" ] || exec sleep 900; sleep 1; exit 1'] }`;
/** Its stop waits until the file `hold` is gone. */
const SLOW =
  `{ kind = "command", name = "slow", start = ["true"], stop_timeout = "3m", stop = ["sh", "-c", ` +
  `'cd "$BASCULE_RUNTIME_DIR"; touch stopping; while [ -e hold ]; do sleep 0.05; done'] }`;

const test = long(e2eTest);
const withService = (body: (cluster: Cluster) => Promise<void>) => () =>
  withCluster({ resources: [SLOW, APP] }, body);

/** Starts a command, by default on alpha, and calls `meanwhile` while the group is stopping on alpha. */
async function moving(
  cluster: Cluster,
  words: string[],
  meanwhile: (child: Deno.ChildProcess) => unknown,
  caller = cluster.alpha,
) {
  const { alpha } = cluster;
  const [hold, stopping] = [`${alpha.directory}/run/hold`, `${alpha.directory}/run/stopping`];
  await cluster.waitUntilDrillable(alpha);
  await must(["rm", "-f", stopping]);
  Deno.writeTextFileSync(hold, "");
  const [program = "", ...args] = caller.command(...words);
  const child = new Deno.Command(program, { args, stdin: "null", stdout: "null", stderr: "piped" })
    .spawn();
  const ended = child.output();
  await cluster.until(
    "the group is stopping",
    () => Deno.stat(stopping).then(() => true, () => false),
  );
  await meanwhile(child);
  Deno.removeSync(hold);
  const { code, stderr } = await ended;
  return { code, stderr: new TextDecoder().decode(stderr) };
}

test(
  "after each signal, every planned move returns a group that fails",
  ["ssh", "sshd"],
  withService(async (cluster) => {
    const { alpha, beta } = cluster;
    const update = ["update", "--run", "true", "--yes", await withOwnFiles(cluster)];
    await cluster.start();
    Deno.writeTextFileSync(`${beta.directory}/run/broken`, "");
    for (const words of [["standby"], ["move", "web"], ["drill", "web", "--yes"], update]) {
      for (const signal of ["SIGHUP", "SIGTERM", "SIGINT"] as const) {
        const { code, stderr } = await moving(cluster, words, (child) => child.kill(signal));
        assert.equal(code, 1, `${words[0]} after ${signal}: ${stderr}`);
        assert.match(stderr, /failed on beta/);
        const { groups: [group], nodes: [node] } = (await alpha.status())!;
        assert.deepEqual([group?.owner, group?.state, group?.movedTo, node?.state], [
          "alpha",
          "running",
          null,
          "online",
        ]);
        await must(alpha.command("cleanup", "web"));
      }
    }
  }),
);

test(
  "a later command on another node ends the watch of a standby",
  [],
  withService(async (cluster) => {
    // Breaks when a forgotten process lets a node take groups while an administrator works on it.
    const { alpha, beta, witness } = cluster;
    await cluster.start();
    Deno.writeTextFileSync(`${beta.directory}/run/broken`, "");
    let repeated;
    const { stderr } = await moving(cluster, ["standby"], (child) => {
      child.kill("SIGHUP");
      repeated = cluster.waitForOwner(beta).then(() =>
        witness.bascule("standby", "alpha", "--force")
      );
    });
    await repeated;
    assert.match(stderr, /no longer watches the moved groups/);
    await cluster.until(
      "the group has failed",
      async () => (await beta.group())?.failed?.beta !== undefined,
    );
    assert.equal((await alpha.status())!.nodes[0]!.state, "standby");
  }),
);

test(
  "a standby that is repeated on the same node during the move ends the first watch",
  [],
  withService(async (cluster) => {
    const { alpha, beta } = cluster;
    await cluster.start();
    Deno.writeTextFileSync(`${beta.directory}/run/broken`, "");
    let repeated;
    const { stderr } = await moving(cluster, ["standby"], async (child) => {
      child.kill("SIGHUP");
      repeated = alpha.bascule("standby");
      await cluster.until("the agent has logged both commands", async () => {
        const { stdout } = await alpha.bascule("events");
        return stdout.split("An administrator requested").length > 2;
      });
    });
    await repeated;
    assert.match(stderr, /no longer watches the moved groups/);
  }),
);

test(
  "a later command ends a drill and an update, which then leave the group where it is",
  ["ssh", "sshd"],
  withService(async (cluster) => {
    const { alpha, beta, witness } = cluster;
    const update = ["update", "--run", "true", "--yes", await withOwnFiles(cluster)];
    await cluster.start();
    const cases = [
      { words: ["drill", "web", "--yes"], later: ["move", "web", "beta"], movedTo: "beta" },
      { words: ["drill", "web", "--yes"], later: ["cleanup", "web"], movedTo: null },
      { words: update, later: ["standby", "alpha", "--force"], movedTo: null },
    ];
    for (const { words, later, movedTo } of cases) {
      let given;
      const { code, stderr } = await moving(cluster, words, async () => {
        const requests = async () =>
          (await alpha.bascule("events", "--all", "--last", "1000")).stdout.split("requested");
        const { length } = await requests();
        given = beta.bascule(...later);
        await cluster.until("alpha knows of it", async () => (await requests()).length > length);
      });
      await given;
      assert.equal(code, 1, stderr);
      assert.match(stderr, new RegExp(`so the ${words[0]} no longer`));
      const group = await witness.group();
      assert.deepEqual([group?.owner, group?.movedTo], ["beta", movedTo], stderr);
      if (words === update) break;
      await cluster.waitInSync(beta);
      await must(alpha.command("move", "web", "alpha"));
      await must(alpha.command("unmove", "web"));
    }
    assert.equal((await alpha.status())!.nodes[0]!.state, "standby");
  }),
);

test(
  "a command whose agent crashes during the move still judges the group on its new node",
  [],
  withService(async (cluster) => {
    // Breaks when the command ends with its connection, and the group stays down on the new node.
    const { alpha, beta, witness } = cluster;
    await cluster.start();
    const crash = async () => {
      await witness.kill();
      witness.start();
    };
    Deno.writeTextFileSync(`${beta.directory}/run/broken`, "");
    for (const words of [["standby", "alpha"], ["move", "web"], ["drill", "web", "--yes"]]) {
      const { code, stderr } = await moving(cluster, words, crash, witness);
      assert.equal(code, 1, stderr);
      assert.match(stderr, /failed on beta/);
      const { groups: [group], nodes: [node] } = (await alpha.status())!;
      assert.deepEqual([group?.owner, group?.state, node?.state], ["alpha", "running", "online"]);
      await must(alpha.command("cleanup", "web"));
    }
    Deno.removeSync(`${beta.directory}/run/broken`);
    const { code, stderr } = await moving(cluster, ["move", "web"], crash, witness);
    assert.equal(code, 0, stderr);
    assert.equal((await beta.group())?.owner, "beta");
  }),
);

test(
  "a move is not repeated after a command that was given while its agent was down",
  [],
  withService(async (cluster) => {
    const { alpha, beta, witness } = cluster;
    await cluster.start();
    const { code, stderr } = await moving(cluster, ["move", "web", "beta"], async () => {
      await witness.kill();
      const hold = `${alpha.directory}/run/hold`;
      Deno.removeSync(hold);
      await cluster.waitForOwner(beta);
      await cluster.waitInSync(beta);
      await must(beta.command("move", "web", "alpha"));
      Deno.writeTextFileSync(hold, "");
      witness.start();
    }, witness);
    assert.equal(code, 1, stderr);
    assert.match(stderr, /group web to alpha, so this command has ended/);
    assert.equal((await alpha.group())?.owner, "alpha");
  }),
);

test(
  "a second Ctrl-C abandons a move, and a stop of more than a minute does not",
  [],
  withService(async (cluster) => {
    const { alpha, beta } = cluster;
    await cluster.start();
    const abandoned = await moving(cluster, ["move", "web"], async (child) => {
      const presses = setInterval(() => child.kill("SIGINT"), 500);
      await child.status.finally(() => clearInterval(presses));
    });
    assert.equal(abandoned.code, 1);
    assert.match(abandoned.stderr, /press Ctrl-C again\.\nthe command was abandoned/);
    await cluster.waitForOwner(beta);
    await cluster.waitInSync(beta);
    await must(alpha.command("move", "web", "alpha"));
    const slow = await moving(
      cluster,
      ["move", "web"],
      () => new Promise((end) => setTimeout(end, 70_000)),
    );
    assert.equal(slow.code, 0, slow.stderr);
    assert.equal((await beta.group())?.owner, "beta");
  }),
);
