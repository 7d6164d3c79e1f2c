/** The store of revisions, the detection of outdated drafts, and the configuration after a crash. */
import assert from "node:assert/strict";
import { ConfigRecorder } from "../../src/agent/state/config_recorder.ts";
import { loadText } from "../../src/config/load.ts";
import { undoneKeys } from "../../src/revisions/changes.ts";
import {
  keptConfig,
  readRunningConfig,
  storeRunningConfig,
} from "../../src/revisions/running_config.ts";
import { type NodeFile, REVISIONS_KEPT, RevisionStore } from "../../src/revisions/store.ts";
import type { ReadonlyState } from "../../src/cluster/queries.ts";
import { testWith } from "../needs.ts";

function fileIn(state: string, seconds: number) {
  const text = `[cluster]\nname = "web"\nquorum = "survivor"\ndeadtime = "${seconds}s"
    alert = { command = ["${state}/alert"] }
    [nodes]\na.links = ["udp://192.0.2.1:6940"]\nb.links = ["udp://192.0.2.2:6940"]`;
  return { node: "a", text, config: loadText(text, `${state}/bascule.toml`, { state }).config! };
}

function stateTest(name: string, body: (state: string, store: RevisionStore) => Promise<void>) {
  Deno.test(name, async () => {
    const state = Deno.makeTempDirSync({ dir: "/dev/shm", prefix: "bascule-" });
    await body(state, new RevisionStore(state)).finally(() =>
      Deno.remove(state, { recursive: true })
    );
  });
}

/** Lets the agent of a cluster without other nodes record a file. */
const run = (store: RevisionStore, file: NodeFile) =>
  store.amend(file, { running: file.config.hash, isAgreed: true, peers: [] }, []);

const shown = async (store: RevisionStore) =>
  (await store.list()).map(({ number, isApplied, author = "" }) =>
    `${number} ${isApplied} ${author}`.trim()
  );

stateTest("a command and the agent record the same change once", async (state, store) => {
  const [first, second] = [fileIn(state, 1), fileIn(state, 2)];
  await run(store, first);
  await store.received(second, { author: "root@b" }, 5);
  await run(store, first);
  assert.deepEqual(await shown(store), ["5 false root@b", "1 true"]);
  await Promise.all([run(store, second), run(store, second), store.received(second, {}, 5)]);
  await run(store, first);
  assert.deepEqual(await shown(store), ["6 true", "5 true root@b", "1 true"]);
});

stateTest("damaged revisions and scripts are never returned", async (state, store) => {
  Deno.writeTextFileSync(`${state}/alert`, "echo");
  for (const seconds of [1, 2]) await run(store, fileIn(state, seconds));
  const { digest } = (await store.list())[0]!.files[0]!;
  for (const name of ["2.json", `${digest}.script`]) {
    Deno.truncateSync(`${store.directory}/${name}`, 2);
  }
  assert.equal(await store.script(digest), null);
  await run(store, fileIn(state, 2));
  assert.deepEqual(await shown(store), ["2 true", "1 true"]);
  assert.equal(new TextDecoder().decode((await store.script(digest))!), "echo");
});

stateTest("old revisions are deleted with the scripts that only they use", async (state, store) => {
  const file = fileIn(state, 1);
  for (let number = 1; number <= REVISIONS_KEPT + 2; number++) {
    Deno.writeTextFileSync(`${state}/alert`, number === 1 ? "old" : "new");
    await store.received(file, {});
  }
  const oldest = (await store.list()).at(-1)!;
  assert.equal(oldest.number, 3);
  assert.ok(await store.script(oldest.files[0]!.digest));
  assert.equal([...Deno.readDirSync(store.directory)].length, REVISIONS_KEPT + 1);
});

function startWith(state: string, seconds: number | "invalid", lastRun = 1) {
  const options = { config: `${state}/bascule.toml`, node: "a", paths: { state } };
  const inFile = seconds === "invalid" ? undefined : fileIn(state, seconds).config;
  return keptConfig(options, inFile, () => fileIn(state, lastRun).config.hash)?.keptAfter ?? "file";
}

stateTest(
  "after a crash, only the configuration that ran last replaces the file",
  async (state) => {
    const { config: { file }, text } = fileIn(state, 1);
    await storeRunningConfig(state, { file, text });
    assert.deepEqual(([1, 2, "invalid"] as const).map((it) => startWith(state, it)), [
      "file",
      "crash",
      "invalid-file",
    ]);
    assert.equal(startWith(state, 2, 3), "file", "an older version has run another file since");
  },
);

// Breaks when root runs the commands of a configuration that a confined witness has planted.
testWith("root")("a configuration that another user has stored is never used", async () => {
  const state = Deno.makeTempDirSync({ dir: "/dev/shm", prefix: "bascule-" });
  try {
    const { config: { file }, text } = fileIn(state, 1);
    await storeRunningConfig(state, { file, text });
    Deno.chownSync(`${state}/running-config.json`, 65534, 65534);
    assert.deepEqual([startWith(state, 2), startWith(state, "invalid")], ["file", "file"]);
  } finally {
    Deno.removeSync(state, { recursive: true });
  }
});

for (const waitsFor of [null, "b"]) {
  stateTest(
    `a restart ${waitsFor ? "does not force a waiting push" : "applies the file"}`,
    async (state) => {
      const recorder = new ConfigRecorder(fileIn(state, 1), "a", ({ text }) => assert.fail(text));
      const { config, text } = fileIn(state, 2);
      recorder.begin();
      recorder.offer(config, text);
      const cluster = { pushed: config, registers: new Map([["cluster", {}]]), quorumSince: null };
      const rest = { shutdown: null, transition: { waitsFor }, membership: { peers: new Map() } };
      recorder.observe({ ...cluster, ...rest } as unknown as ReadonlyState);
      await recorder.release();
      assert.deepEqual([startWith(state, 2), startWith(state, 3)], [
        waitsFor ? "waiting-push" : "file",
        "file",
      ]);
      assert.equal(startWith(state, "invalid"), "invalid-file");
      assert.equal(startWith(state, "invalid", 3), "file", "an older version has run another file");
      // Version 0.5.0 would take a stored configuration without this key for the trace of a crash.
      assert.ok(readRunningConfig(state)!.awaits);
    },
  );
}

Deno.test("a draft is outdated if it sets back the latest change", () => {
  const cases: [draft: string, history: string[], keys: string][] = [
    ["a=1\nb=5", ["a=2", "a=1"], "a"],
    ["a=2\nb=5", ["a=2", "a=1"], ""],
    ["a=1", ["a=3", "a=2", "a=1"], "a"],
    ["a=4", ["a=3", "a=2", "a=1"], ""],
    ["a=1", ["a=1\nt.k=2", "a=1"], "t.k"],
    ["a=[1,3]", ["a=[1,2]", "a=[1]"], "a"],
    ["a=[1,2,3]", ["a=[1,2]", "a=[1]"], ""],
    ["a=1", ['a=1\npaths.state="/s"', "a=1"], ""],
  ];
  for (const [draft, history, keys] of cases) {
    assert.equal(undoneKeys(draft, history).join(), keys, draft);
  }
});
