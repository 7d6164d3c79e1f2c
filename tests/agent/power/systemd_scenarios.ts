/**
 * Scenarios in which the packaged unit runs one agent, whose peers never appear.
 *
 * Usage: systemd_scenarios.ts NAME EXECUTABLE DIRECTORY   (through `with_systemd.sh` only)
 */
import assert from "node:assert/strict";
import { createKeyFile } from "../../../src/config/secrets/key_file.ts";
import { pause } from "../../../src/os/process/timers.ts";
import { ROOT } from "../../../tools/source_tree.ts";
import { must, run } from "../../e2e/network.ts";
import { MockUpsd } from "./mock_upsd.ts";
import { until } from "./nut.ts";

const [name = "", executable = "", directory = ""] = Deno.args;
const UNITS = "/etc/systemd/system";
const PROCESS = '{ kind = "process", name = "app", command = ["/bin/sleep", "999"] }';
const BASCULE = [executable, "--config", `${directory}/bascule.toml`, "--node", "a"];

const property = (key: string) => must(["systemctl", "show", "--value", "-p", key, "bascule"]);
const shows = (key: string, pattern: RegExp) =>
  until(`${key} matches ${pattern}`, async () => pattern.test(await property(key)))
    .catch(async (error) => assert.fail(`${error.message}: ${await property(key)}`));

/** Replaces the last program of a shutdown, so that not even the namespace calls reboot(2). */
async function prepareSystem(): Promise<void> {
  const isOwn = (await Deno.readTextFile("/proc/1/environ")).split("\0").includes("container=test");
  assert.ok(isOwn, "PID 1 is not the systemd of with_systemd.sh");
  const stub = `#!/bin/sh\nprintf %s "$1" >${directory}/ended\n`;
  await Deno.writeTextFile(`${directory}/stub`, stub, { mode: 0o755 });
  await must(["mount", "--bind", `${directory}/stub`, "/lib/systemd/systemd-shutdown"]);
  for (const verb of ["poweroff", "reboot"]) {
    const head = "[Unit]\nDefaultDependencies=no\n";
    await Deno.writeTextFile(`${UNITS}/${verb}.target`, `${head}Requires=${verb}.service\n`);
    await Deno.writeTextFile(
      `${UNITS}/${verb}.service`,
      `${head}SuccessAction=${verb}-force\n[Service]\nType=oneshot\nExecStart=/bin/true\n`,
    );
  }
  await must(["ip", "link", "set", "lo", "up"]);
}

async function startAgent(more = ""): Promise<void> {
  createKeyFile(`${directory}/key`);
  const nodes = ["a", "b", "w"].map((node, index) =>
    `[nodes.${node}]\nlinks = ["udp://127.0.0.1:${6940 + index}"]\nwitness = ${node === "w"}`
  );
  await Deno.writeTextFile(
    `${directory}/bascule.toml`,
    `[cluster]\nname = "web"\nkey_file = "${directory}/key"\nkeepalive = "200ms"\n` +
      `deadtime = "1s"\nquorum = "majority"\n[paths]\nstate = "${directory}/state"\n` +
      `${nodes.join("\n")}\n[groups.web]\nresources = [${PROCESS}]\n${more}`,
  );
  const unit = (await Deno.readTextFile(`${ROOT}/config/bascule.service`))
    .replaceAll("/usr/local/bin/bascule", BASCULE.join(" "));
  await Deno.writeTextFile(`${UNITS}/bascule.service`, unit);
  await must(["systemctl", "start", "bascule"]);
}

/** Marks that the system may end from now on, causes the end, and waits to be killed by it. */
async function endBy(cause: () => unknown): Promise<void> {
  await Deno.writeTextFile(`${directory}/expected`, "");
  const result = await cause();
  await pause(120_000);
  assert.fail(`the system still runs: ${JSON.stringify(result)} ${await property("StatusText")}`);
}

const scenarios: Readonly<Record<string, () => Promise<void>>> = {
  async "a waiting node reports on the console, and stays stopped after bascule shutdown"() {
    await startAgent();
    await shows("StatusText", /^DOWN: a has no quorum .* Bring back b and w\..* quorum force/);
    const written = () => Deno.readTextFileSync("/dev/console");
    await until("the console has the command", () => /On a: bascule quorum force/.test(written()));
    assert.match(written(), /^bascule: a has no quorum/m);
    await must([...BASCULE, "shutdown", "--yes"]);
    // A unit that is about to be restarted is "activating", never "inactive".
    await shows("ActiveState", /^inactive/);
    assert.deepEqual([await property("NRestarts"), await property("Job")], ["0\n", "\n"]);
  },
  async "bascule shutdown --poweroff ends the system"() {
    await startAgent();
    await endBy(() => run([...BASCULE, "shutdown", "--poweroff", "--yes"]));
  },
  async "bascule shutdown --reboot restarts the system"() {
    await startAgent();
    await endBy(() => run([...BASCULE, "shutdown", "--reboot", "--yes"]));
  },
  async "a low battery powers the system off only when the UPS has accepted the cycle"() {
    await using upsd = new MockUpsd();
    const report = (status: string) => upsd.variables = { "ups.status": status };
    await Deno.writeTextFile(`${directory}/password`, "secret");
    report("OB LB");
    await startAgent(
      `[power]\nups = "rack@127.0.0.1:${upsd.port}"\nuser = "bascule"\naction = "power-cycle"\n` +
        `password_file = "${directory}/password"\npoll_interval = "200ms"\n`,
    );
    await shows("StatusText", /^a is waiting for mains power/);
    report("OL");
    await shows("StatusText", /no quorum/);
    upsd.reply = (request) => request.startsWith("GET TRACKING") ? "ERR FAILED\n" : undefined;
    report("OB LB");
    await shows("StatusText", /^a is waiting for mains power/);
    report("OL");
    await shows("StatusText", /no quorum/);
    assert.equal(await property("NRestarts"), "0\n");
    upsd.reply = (request) => {
      if (request.startsWith("GET TRACKING")) Deno.writeTextFileSync(`${directory}/expected`, "");
      return undefined;
    };
    report("OB LB");
    await pause(120_000);
    assert.fail("the system still runs");
  },
};

await prepareSystem();
await scenarios[name]!();
