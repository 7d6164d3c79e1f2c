/** `bascule backup check` when the agent, which holds the cluster's memory, stops answering. */
import assert from "node:assert/strict";
import { BackupRecordFile, newestCopy } from "../../src/backup/schedule/backup_record.ts";
import { selfCommand } from "../../src/os/process/self.ts";
import { SOCKET } from "../../src/api/client.ts";
import { BackupReceiver } from "../../src/backup/receiver.ts";
import { Repository } from "../../src/backup/repository.ts";
import { localTransport } from "../../src/backup/session.ts";
import { requireOwn } from "../../src/backup/jobs/ownership.ts";
import { TERMINAL } from "../../src/cli/base/terminal.ts";
import { digestOf, placeOf } from "../../src/wire/copy_memory.ts";
import { configOf } from "../config/sample.ts";
import { sh, testWhere } from "../shell.ts";
import { labelOf } from "./images.ts";

const head = { cluster: "web", lineage: "one", snapshot: labelOf(new Uint8Array()), increments: 0 };

function nodeIn(dir: string) {
  const text = `cluster.name = "web"
    paths = { state = "${dir}", runtime = "${dir}" }
    nodes.a.links = ["udp://192.0.2.1:6940"]
    nodes.b.links = ["udp://192.0.2.2:6940"]
    nodes.c.links = ["udp://192.0.2.3:6940"]
    groups.web.resources = ["volume:data"]
    [volumes.data]
    size = "4MiB"
    replicas.a = { disk = "${dir}/disk", store = "${dir}/store", address = "192.0.2.1:6941" }
    backup.to = "${dir}/vault"`;
  const loaded = configOf(text);
  Deno.writeTextFileSync(`${dir}/config`, text);
  const order = { config: loaded, node: "a", volume: "data", task: "check" };
  Deno.writeTextFileSync(`${dir}/order`, `${JSON.stringify(order)}\n`);
  Deno.mkdirSync(`${dir}/vault`);
  const options = {
    config: `${dir}/config`,
    node: "a",
    paths: {},
    volume: "data",
    loaded,
    terminal: TERMINAL,
  };
  const record = new BackupRecordFile(dir, "backup", "data");
  return {
    record: (accepted = 0) => record.update(newestCopy(`${dir}/vault`, head, accepted)),
    judge: (...ids: number[]) =>
      requireOwn(options, { list: () => Promise.resolve(ids.map((id) => ({ id, head }))) }),
  };
}

testWhere("true", "a loss is reported although the agent fails to record it", async (dir) => {
  const node = nodeIn(dir);
  const seen = [{ place: placeOf("web", `${dir}/vault`), node: digestOf("a"), id: 2 }];
  const copied = { memory: { backup: { version: 1, seen } } };
  const volumes = [{ name: "data", store: { lineage: "one", copied } }];
  let answers = 0;
  await using _ = Deno.serve(
    { path: `${dir}/${SOCKET}`, onListen() {} },
    () => answers-- > 0 ? Response.json({ volumes }) : new Response(),
  );
  for (const hasRecord of [false, true]) {
    if (hasRecord) await node.record();
    answers = 1;
    await assert.rejects(node.judge(1), /are missing/);
  }
});

testWhere("true", "without an agent, an earlier acceptance excuses no new loss", async (dir) => {
  const node = nodeIn(dir);
  await node.record(3);
  await assert.rejects(node.judge(), /are missing/);
  assert.ok((await node.judge(1)).unasked);
});

testWhere("true", "the agent's check fails if it could not ask the agent", async (dir) => {
  // Breaks when a pause of the agent postpones the next check for an hour.
  nodeIn(dir);
  await Repository.open(localTransport(new BackupReceiver(`${dir}/vault`)), "data", "write")
    .then((repository) => repository[Symbol.asyncDispose]());
  const program = selfCommand(import.meta.resolve("../../main.ts")).join(" ");
  const check = `${program} backup check data -c config --node a`;
  assert.match(await sh(dir, `${check} 2>&1`), /^warning: missing or foreign/);
  const { result } = JSON.parse(await sh(dir, `${program} --job copy <order`));
  assert.equal(result.outcome, "failed");
  assert.match(result.text, /agent/);
});
