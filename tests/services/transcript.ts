/** Plays the README's transcript. `readme_test.ts` runs this program in namespaces of its own. */
import assert from "node:assert/strict";
import { blocksOf } from "../docs/pages.ts";
import { type Name, playOnMachines, SIZE_MIB } from "./machines.ts";
import { Cluster, INSTALL_SERVICE, runsOn } from "./manual/cluster.ts";
import { VIRTUAL } from "./service.ts";
import { INIT, USE_STAND_IN } from "./trial.ts";

const POWER_CUT = "(node1 loses power)";
const OMISSION = "…";

/** The numbers of steps, the ids of accounts, the times and the widths of columns may differ. */
const shapeOf = (line: string) =>
  line.trim().replace(/^\d+\. |\(\d+\)|[\d.]+ m?s\b/g, "N").replace(/ +/g, " ");

/** Requires these lines in this order. A line that ends with an omission need only begin alike. */
function assertShows(output: string, shown: readonly string[]): void {
  const printed = output.split("\n").map(shapeOf).values();
  for (const line of shown.filter((each) => !["", OMISSION].includes(each.trim()))) {
    const start = shapeOf(line.replace(OMISSION, ""));
    const matches = (each: string) =>
      line.endsWith(OMISSION) ? each.startsWith(start) : each === start;
    assert.ok(printed.some(matches), `this line is missing:\n${line}\nThe output was:\n${output}`);
  }
}

await playOnMachines<{ debian: string; executable: string }>(async (machines, { executable }) => {
  const cluster = new Cluster(machines, executable);
  const storage = `--size ${SIZE_MIB}MiB --disk ${machines.disk("node1")} --disk ${
    machines.disk("node2")
  }`;
  await cluster.on("node1", `${INSTALL_SERVICE}; ${cluster.installProgram}; ${INIT}`);
  const { text } = blocksOf("README.md").find(({ language }) => language === "console")!;
  for (const step of text.split(/^(?=node\d# |\()/m)) {
    const [first = "", ...shown] = step.split("\n");
    if (first === POWER_CUT) {
      await machines.cutPower("node1");
      await cluster.until("node2", runsOn("node2"));
      continue;
    }
    const [host, command = ""] = first.split("# ") as [Name, string];
    const script = command.replace("192.0.2.3", VIRTUAL).replace("--disk /dev/vg0/data", storage);
    const output = await cluster.on(host, `{ ${script}; } 2>&1`);
    assertShows(output, shown);
    if (command.startsWith("bascule add ")) await cluster.on(host, USE_STAND_IN);
  }
});
