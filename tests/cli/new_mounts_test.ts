/** A running group gains a volume with a mount: `config push` and `volume format`, with a stand-in agent. */
import assert from "node:assert/strict";
import type { AgentCommand } from "../../src/api/commands.ts";
import { whyVolumeBusy } from "../../src/admin/volume/device.ts";
import { mountOf } from "../../src/config/groups/mounts.ts";
import { serveApi } from "../../src/api/api.ts";
import { Journal } from "../../src/status/journal.ts";
import type { GroupStatus, StatusDocument } from "../../src/status/types.ts";
import { diffLines } from "../config/diff_lines.ts";
import { configOf, SAMPLE } from "../config/sample.ts";
import { must } from "../e2e/network.ts";
import { deviceTest } from "../resource/loop_device.ts";
import { DOCUMENT, PROGRAM, RUNNING, withDirectory } from "../status/fixtures.ts";
import { bascule } from "./program.ts";

/** The files of the documented procedure: without the volume, with the volume, and with its mount. */
function files(disk: string) {
  const volume = SAMPLE.replaceAll("/dev/sdc", disk)
    .replace(/\[volumes\.logs\]\nsize = .*/, '[volumes.logs]\nsize = "64MiB"\ndevice = "auto"');
  return {
    before: volume.replace(/\[volumes\.logs\][^]*(?=\[groups)/, "").replace('"volume:logs",', ""),
    volume,
    mount: volume.replace('"volume:logs",', '"volume:logs", "mount:/srv",'),
  };
}

function runningGroup(text: string): GroupStatus {
  const resources = configOf(text).groups[0]!.resources
    .map(({ id, kind }) => ({ id, kind, state: "running" as const }));
  return { name: "web", owner: "a", state: "running", epoch: 1, resources };
}

type Tell = (...words: string[]) => ReturnType<typeof bascule>;

/** The agent of node a runs the group with the configuration `runs`, and its file contains `file`. */
async function withAgent(
  dir: string,
  { runs, file, device }: { runs: string; file: string; device?: string },
  body: (tell: Tell, commands: AgentCommand[]) => Promise<void>,
): Promise<void> {
  const path = `${dir}/bascule.toml`;
  await Deno.writeTextFile(path, file);
  const volumes = configOf(runs).volumes.map(({ name }) => (
    { ...DOCUMENT.volumes[0]!, name, upToDate: ["a", "b"], ...(device && { device }) }
  ));
  const status: StatusDocument = { ...DOCUMENT, node: "a", groups: [runningGroup(runs)], volumes };
  const journal = Journal.open(`${dir}/state`, { node: "a", moduleUrl: PROGRAM });
  const commands: AgentCommand[] = [];
  const api = serveApi(dir, {
    status: () => status,
    config: () => ({ ...RUNNING, ...diffLines(configOf(runs), configOf(file), "a") }),
    command: (command) => Promise.resolve(commands.push(command)).then(() => null),
    journal,
  });
  try {
    await body((...words) => bascule(...words, "-c", path, "--runtime-dir", dir), commands);
  } finally {
    await api.close();
    await journal.close();
  }
}

withDirectory("a push that adds a volume with a mount warns, also in a dry run", async (dir) => {
  const { before, mount } = files(`${dir}/missing.img`);
  await withAgent(dir, { runs: before, file: mount }, async (tell, commands) => {
    for (const [pushes, words] of [["--dry-run"], []].entries()) {
      const [code, out, err] = await tell("config", "push", ...words);
      assert.deepEqual([code, err, commands.length], [0, "", pushes]);
      assert.match(out, /web will be DOWN ON EVERY NODE[^]*format logs[^]*create logs" on a and b/);
    }
  });
});

withDirectory("a push that adds a blank volume with its mount is refused", async (dir) => {
  Deno.writeFileSync(`${dir}/blank.img`, new Uint8Array(2 << 20));
  const { before, mount } = files(`${dir}/blank.img`);
  await withAgent(dir, { runs: before, file: mount }, async (tell, commands) => {
    const [code, , err] = await tell("config", "push");
    assert.deepEqual([code, commands.length], [1, 0]);
    assert.match(err, /logs has no file system on a[^]*the last resource of web/);
  });
});

Deno.test("the mount of a volume that the group already has needs no restart of an agent", () => {
  const { volume, mount } = files("/dev/sdc");
  const { restart, refused, groups } = diffLines(configOf(volume), configOf(mount), "a");
  assert.deepEqual([restart, refused], [[], []]);
  assert.deepEqual(groups?.[0]?.keeps, ["volume:data", "volume:logs"]);
});

await deviceTest(
  "ext4",
  "a push that mounts a blank volume is refused until the volume is formatted, which needs no stop",
  async ({ device, directory }) => {
    // Breaks when `volume format` assumes that a mount is active although it has not been pushed
    // yet.
    await must(["dd", "if=/dev/zero", `of=${device}`, "bs=1M", "count=64", "conv=fsync"]);
    const { volume, mount } = files(device);
    await withAgent(directory, { runs: volume, file: mount, device }, async (tell, commands) => {
      const [code, , err] = await tell("config", "push");
      assert.deepEqual([code, commands.length], [1, 0]);
      assert.match(err, /logs has no file system.*"bascule volume format logs" on a/);
      const formatted = await tell("volume", "format", "logs", "--yes");
      assert.equal(formatted[0], 0, formatted[2]);
      const [pushed, out] = await tell("config", "push");
      assert.deepEqual([pushed, commands.map(({ type }) => type)], [0, ["push"]]);
      assert.doesNotMatch(out, /WARNING/);
    });
  },
);

Deno.test("a refused format says that a file system exists only if the local node has mounted it", () => {
  const text = files("/dev/sdc").mount;
  const [group, mount] = [runningGroup(text), mountOf(configOf(text).groups, "logs")];
  assert.match(
    whyVolumeBusy("logs", { node: "a", group }, mount),
    /has a file system, which a has/,
  );
  assert.match(
    whyVolumeBusy("logs", { node: "b", group }, mount),
    /^volume logs is served by a, so/,
  );
  const resources = group.resources.map((each) => ({ ...each, state: "failed" as const }));
  const failing = { node: "a", group: { ...group, resources } };
  assert.match(whyVolumeBusy("logs", failing, mount), /^mount:\/srv is failed/);
});
