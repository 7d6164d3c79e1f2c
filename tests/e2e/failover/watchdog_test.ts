/** Tests that the watchdog resets a machine whose agent has died or could not stop its group. */
import assert from "node:assert/strict";
import type { Cluster } from "../cluster.ts";
import { SCRIPT, services, withScript } from "../daemon.ts";
import { e2eTest, must } from "../network.ts";

/**
 * A fake watchdog for alpha that reads from a pipe. It kills the host's processes if the pipe is
 * closed without the magic character V, or if it receives R, which requests a reset.
 */
const WATCHER = `
letter=V
while [ "$letter" = V ]; do
  while read -rN1 next; do letter=$next; echo "$letter" >"$1.last"; [ "$next" = R ] && break; done <"$1"
done
echo "$letter" >"$1.fired"
for pid in $(ip netns pids "$2"); do kill -9 "$pid"; done`;

/**
 * A resource that cannot be stopped while the file `stuck` exists in the agent's runtime directory.
 */
const STUCK = `{ kind = "command", name = "stuck", start = ["true"], ` +
  `stop = ["sh", "-c", '[ ! -e "$BASCULE_RUNTIME_DIR/stuck" ]'] }`;

/**
 * Runs a test with the fake watchdog, a service that outlives its agent, and a resource that can
 * get stuck.
 */
async function withWatchdog(
  group: readonly string[],
  test: (cluster: Cluster, said: (what: "fired" | "last") => string) => Promise<void>,
): Promise<void> {
  const folder = await Deno.makeTempDir({ prefix: "bascule-watchdog-" });
  const pipe = `${folder}/pipe`;
  await must(["mkfifo", pipe]);
  const said = (what: "fired" | "last") => {
    try {
      return Deno.readTextFileSync(`${pipe}.${what}`).trim();
    } catch {
      return "";
    }
  };
  const options = { cluster: [`watchdog = "${pipe}"`], group, resources: [STUCK] };
  try {
    await withScript(SCRIPT, async (cluster) => {
      const watcher = new Deno.Command("bash", {
        args: ["-c", WATCHER, "watcher", pipe, cluster.network.namespace("alpha")],
      }).spawn();
      try {
        await test(cluster, said);
      } finally {
        if (said("fired") === "") watcher.kill("SIGKILL");
        await watcher.status;
      }
    }, options);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

e2eTest(
  "the watchdog resets the machine of a dead agent, and the service runs on only one node",
  [],
  () =>
    withWatchdog([], async (cluster, said) => {
      // Breaks when a service outlives its agent and runs beside its copy on the new active node.
      const { alpha, beta } = cluster;
      await cluster.start();
      await cluster.until("only alpha's is armed", async () => {
        const states = [alpha, beta].map(async (node) => (await node.status())?.watchdog?.state);
        return (await Promise.all(states)).join() === "armed,off";
      });
      // Both nodes write to the same pipe, so wait until alpha has fed it last.
      await cluster.until("only alpha feeds the watchdog", () => said("last") === ".");
      assert.equal(said("fired"), "");
      await alpha.kill();
      await cluster.waitForOwner(beta);
      await cluster.until("alpha is reset", async () => await services(cluster, alpha) === 0);
      assert.equal(said("fired"), ".");
      assert.equal(await services(cluster, beta), 1);
    }),
);

e2eTest(
  "an agent that is stopped before it has joined the cluster leaves the watchdog disarmed",
  [],
  () =>
    withWatchdog([], async (cluster, said) => {
      // Breaks when a trial start or an upgrade resets a machine that runs nothing.
      const { alpha } = cluster;
      await cluster.createVolumes();
      alpha.start();
      await cluster.until("it answers", async () => await alpha.status() !== null);
      assert.equal(await alpha.stop(), 0);
      assert.equal(said("fired"), "");
    }),
);

e2eTest(
  "a node that cannot stop its group announces a self-fence and resets, and the other takes over",
  [],
  () =>
    withWatchdog(['on_stop_failure = "self-fence"'], async (cluster, said) => {
      // Breaks when a group fails over although one of its resources may still be running.
      const { alpha, beta } = cluster;
      await cluster.start();
      await Deno.writeTextFile(`${alpha.directory}/run/stuck`, "");
      const move = alpha.bascule("move", "web", "beta");
      await cluster.waitForOwner(beta);
      await move;
      assert.equal(said("fired"), "R");
      assert.equal(await services(cluster, alpha), 0);
      assert.equal(await services(cluster, beta), 1);
      const why = /stuck of web could not be stopped, even by force/;
      assert.match(alpha.journal().find(({ rule }) => rule === "self-fence")?.text ?? "", why);
      const heard = beta.journal().filter(({ rule }) => rule === "peer-unfit" || rule === "take");
      assert.match(heard.at(-2)?.text ?? "", why);
    }),
);

e2eTest(
  "an agent that leaves its watchdog armed exits without waiting for alerts",
  [],
  () =>
    withWatchdog([], async (cluster, said) => {
      // Breaks when a slow alert command delays a restart of the agent until the watchdog resets
      // the machine.
      const { alpha, beta } = cluster;
      const alert = 'alert = { command = ["/bin/sleep", "60"] }';
      cluster.reconfigure(["watchdog =", `${alert}\nwatchdog =`]);
      await cluster.start();
      await Deno.writeTextFile(`${alpha.directory}/run/stuck`, "");
      await alpha.bascule("move", "web", "beta");
      await cluster.waitForOwner(beta);
      assert.equal(said("fired"), "");
      await alpha.stop();
      const left = alpha.journal().find(({ rule }) => rule === "watchdog-left");
      const took = Date.now() - Date.parse(left?.time ?? "");
      // After a clean stop, the agent would wait 5 s for its alerts.
      assert.ok(took < 4900, `${took} ms`);
    }),
);

e2eTest(
  "a resource whose program is not installed causes no self-fence",
  [],
  () =>
    withWatchdog(['on_stop_failure = "self-fence"'], async (cluster, said) => {
      // Breaks when a mistyped path causes both servers to be reset alternately and indefinitely.
      const { alpha } = cluster;
      cluster.reconfigure(['start = ["true"]', 'start = ["/nowhere"]'], [
        '"sh", "-c"',
        '"/nowhere"',
      ]);
      await cluster.createVolumes();
      for (const node of cluster.nodes) node.start();
      const over = /^(released|self-fence)$/;
      await cluster.until("alpha has released the group or fenced itself", () =>
        alpha.journal().some(({ rule }) => over.test(rule)));
      assert.equal(said("fired"), "");
    }),
);

e2eTest(
  "nodes without their required watchdog run no group, and report why",
  [],
  () =>
    withScript(SCRIPT, async (cluster) => {
      // Breaks when the absence of a required watchdog goes unnoticed until the watchdog is needed.
      const { alpha, beta } = cluster;
      await cluster.createVolumes();
      for (const node of cluster.nodes) node.start();
      await cluster.until("both say so", async () => {
        const groups = await Promise.all([alpha.group(), beta.group()]);
        return groups.every((group) => /watchdog cannot be armed/.test(group?.reason ?? ""));
      });
      assert.match(
        (await alpha.bascule("status")).stdout,
        /alpha cannot run any group\.\s+the watchdog [^]*?load\s+the\s+driver/,
      );
      assert.equal(await services(cluster, alpha) + await services(cluster, beta), 0);
    }, { cluster: [`watchdog = { device = "/dev/no-watchdog", required = true }`] }),
);

e2eTest(
  "the first group that a push gives to a node arms its watchdog",
  [],
  () =>
    withWatchdog([], async (cluster) => {
      const { alpha, configuration } = cluster;
      const text = Deno.readTextFileSync(configuration);
      Deno.writeTextFileSync(configuration, text.slice(0, text.indexOf("[groups.web]")));
      await cluster.createVolumes();
      for (const node of cluster.nodes) node.start();
      await cluster.until("there is a quorum", async () => !!(await alpha.status())?.quorum.have);
      // Only alpha may use the pipe.
      Deno.writeTextFileSync(
        configuration,
        text.replace('"volume:data",', "").replace("prefer", "nodes"),
      );
      await must(alpha.command("config", "push"));
      await cluster.waitForOwner(alpha);
      assert.equal((await alpha.status())?.watchdog?.state, "armed");
    }),
);
