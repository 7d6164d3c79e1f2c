/**
 * Tests the output of `bascule drill` on a running cluster, and that it restores the original
 * state.
 */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { type Cluster, VIRTUAL_ADDRESS, withCluster } from "../cluster.ts";
import { e2eTest, must } from "../network.ts";
import { withOwnFiles } from "../own_files.ts";

const PORT = 10809;
const PROBE = `tcp://${VIRTUAL_ADDRESS}:${PORT}`;
/** An export on the virtual IP address, which gives the drill a service to probe. */
const served = () =>
  `{ address = "${PROBE}", tls = "none", allow = ["${VIRTUAL_ADDRESS.replace(/\d+$/, "0")}/24"] }`;

/** A resource whose stop waits until the file `go` exists in the agent's runtime directory. */
const PATIENT = `{ kind = "command", name = "patient", start = ["true"], stop_timeout = "60s", ` +
  `stop = ["sh", "-c", 'while [ ! -e "$BASCULE_RUNTIME_DIR/go" ]; do sleep 0.05; done'] }`;

/** Asserts that the group runs on alpha, and that no manual move is recorded. */
async function asBefore({ alpha }: Cluster): Promise<void> {
  const group = await alpha.group();
  assert.deepEqual([group?.owner, group?.state, group?.movedTo], ["alpha", "running", null]);
}

e2eTest(
  "a drill moves the group away and back, and reports the clients' downtime",
  [],
  () =>
    withCluster({ export: served, group: [`failback = "now"`] }, async (cluster) => {
      const { alpha, beta, witness } = cluster;
      await cluster.start();
      await cluster.waitUntilDrillable(alpha);
      const epoch = await cluster.epoch(alpha);
      const { code, stdout, stderr } = await alpha.bascule(
        "drill",
        "web",
        "--yes",
        "--probe",
        PROBE,
      );
      assert.deepEqual([code, stderr], [0, ""], stdout);
      assert.match(stdout, /^web will move alpha → beta → alpha \(2 moves\)\.\n/);
      const rows = [...stdout.matchAll(
        /^(alpha|beta) +(alpha|beta) +([\d.]+) s +([\d.]+) s +(.+) \(([\d.]+ m?s)\)$/gm,
      )];
      assert.deepEqual(rows.map(([, from, to]) => [from, to]), [["alpha", "beta"], [
        "beta",
        "alpha",
      ]]);
      for (const [row, , , stood, unanswered, slowest, time] of rows) {
        assert.match(stdout, new RegExp(`${time} +\\w+ +${slowest} +\\(slowest\\)`));
        assert.ok(Number(stood) > 0 && Number(stood) < 20, row);
        assert.ok(Number(unanswered) > 0 && Number(unanswered) < 20, row);
      }
      assert.match(stdout, /The drill succeeded\. web is running on alpha again\n$/);
      await asBefore(cluster);
      assert.equal(await cluster.epoch(alpha), epoch + 2);

      // A drill refuses to move a group that has no usable target.
      assert.equal((await alpha.bascule("standby", "beta")).code, 0);
      await cluster.until("the witness knows", async () =>
        (await witness.status())?.nodes.find(({ name }) =>
          name === "beta"
        )?.state === "standby");
      const refused = await witness.bascule("drill", "web", "--yes");
      assert.equal(refused.code, 1);
      assert.match(
        refused.stderr,
        /was not moved:\n {2}beta is in standby mode\. Run "bascule unstandby beta"\n/,
      );
      assert.equal((await alpha.bascule("unstandby", "beta")).code, 0);
      const unasked = await alpha.bascule("drill", "web");
      assert.deepEqual([unasked.code, unasked.stderr], [
        2,
        "nothing was changed, because there is no terminal to ask for confirmation. Add --yes\n",
      ]);
      const silent = await alpha.bascule(
        "drill",
        "web",
        "--yes",
        "--probe",
        `tcp://${VIRTUAL_ADDRESS}:9`,
      );
      assert.match(silent.stderr, /the probe gets no response/);
      assert.equal(await cluster.epoch(beta), epoch + 2);
    }),
);

e2eTest(
  "an interrupted drill reports where the group runs, and clears its manual move",
  ["ss"],
  () =>
    withCluster({ resources: [PATIENT] }, async (cluster) => {
      const { alpha, beta } = cluster;
      await cluster.start();
      await cluster.waitUntilDrillable(alpha);
      const [program = "", ...args] = alpha.command("drill", "web", "--yes");
      const drill = new Deno.Command(program, {
        args,
        stdin: "null",
        stdout: "piped",
        stderr: "piped",
      })
        .spawn();
      let [said, errors] = ["", ""];
      const hear = async (from: ReadableStream<Uint8Array>, take: (text: string) => void) => {
        for await (const text of from.pipeThrough(new TextDecoderStream())) take(text);
      };
      const heard = Promise.all([
        hear(drill.stdout, (text) => said += text),
        hear(drill.stderr, (text) => errors += text),
      ]);
      await cluster.until("it moves the group", () => said.includes("alpha → beta …"));
      drill.kill("SIGINT");
      await cluster.until("the drill reports the interruption", () =>
        errors.includes("Interrupted. "));
      // alpha is still Primary. The list includes a connection that has expired meanwhile.
      const sockets = ["ss", "-Hatn", "dst", `${cluster.network.address("alpha", 1)}:6941`];
      await cluster.until("beta has prepared its replication link", async () =>
        await must(cluster.network.on("beta", sockets)) !== "");
      await Deno.writeTextFile(`${alpha.directory}/run/go`, "");
      await heard;
      assert.equal((await drill.status).code, 1);
      assert.doesNotMatch(said, /beta → alpha …/);
      assert.match(
        errors,
        /Interrupted\. .*\nweb is running on beta\. To move it back, run "bascule move web alpha && bascule unmove web"\n$/,
      );
      await cluster.until("beta knows of no move any more", async () => {
        const group = await beta.group();
        return group?.owner === "beta" && group.movedTo === null;
      });
    }),
);

e2eTest(
  "a drill and a standby find the node on which the service does not start, and return",
  [],
  () =>
    withCluster({
      resources: [
        `{ kind = "command", name = "app", start = ["/bin/sh", "-c", "test $BASCULE_NODE = alpha"], ` +
        `stop = ["/bin/true"], restarts = 0 }`,
      ],
    }, async (cluster) => {
      const { alpha } = cluster;
      await cluster.start();
      await cluster.waitUntilDrillable(alpha);
      const { code, stdout, stderr } = await alpha.bascule("drill", "web", "--yes");
      assert.equal(code, 1);
      assert.match(
        stderr,
        /the move to beta failed: group web could not start on beta \(.*app.*running on alpha again/,
      );
      assert.match(
        stderr,
        /web failed on beta\. Fix the cause, then run "bascule cleanup web"\n$/,
      );
      assert.doesNotMatch(stdout, /The drill succeeded/);
      await cluster.waitForOwner(alpha);
      await asBefore(cluster);

      // Breaks when one node is banned and the other stays in standby mode, so that neither serves.
      assert.equal((await alpha.bascule("cleanup", "web")).code, 0);
      await cluster.waitUntilDrillable(alpha);
      const standby = await alpha.bascule("standby");
      assert.equal(standby.code, 1);
      assert.match(standby.stderr, /could not start on beta \(.*alpha has therefore left standby/);
      assert.equal((await alpha.status())!.nodes[0]!.state, "online");
      await asBefore(cluster);
    }),
);

long(e2eTest)(
  "every planned move notices a service that exits a second after its start, and returns",
  ["ssh", "sshd"],
  () =>
    withCluster({
      resources: [
        `{ kind = "process", name = "app", restarts = 1, command = ["/bin/sh", "-c", ` +
        `'[ -e "$BASCULE_RUNTIME_DIR/broken" ] || exec sleep 900; sleep 1; echo no licence; exit 1'] }`,
      ],
    }, async (cluster) => {
      // Breaks when a completed start, or the evidence of an earlier one, counts as a success.
      const { alpha, beta } = cluster;
      const update = ["update", "--run", "true", "--yes", await withOwnFiles(cluster)];
      await cluster.start();
      await cluster.waitUntilDrillable(alpha);
      await must(alpha.command("drill", "web", "--yes"));
      Deno.writeTextFileSync(`${beta.directory}/run/broken`, "");
      for (const words of [["drill", "web", "--yes"], ["standby"], ["move", "web"], update]) {
        await must(alpha.command("cleanup", "web"));
        await cluster.waitUntilDrillable(alpha);
        const { code, stderr } = await alpha.bascule(...words);
        assert.equal(code, 1, stderr);
        assert.match(stderr, /failed on beta[^]*no licence/);
        await cluster.waitForOwner(alpha);
        assert.equal((await alpha.status())!.nodes[0]!.state, "online");
        await asBefore(cluster);
      }
    }),
);
