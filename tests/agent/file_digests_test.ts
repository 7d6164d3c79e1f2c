import assert from "node:assert/strict";
import { FileDigests } from "../../src/agent/links/file_digests.ts";
import type { Frame } from "../../src/protocol/messages.ts";
import { configOf } from "../config/sample.ts";
import { sh } from "../shell.ts";
import { withDirectory } from "../status/fixtures.ts";

const textFor = (dir: string) => `
cluster = { name = "web", key_file = "${dir}/key", keepalive = "1s", deadtime = "5s", quorum = "majority" }
[nodes]
a.links = ["udp://192.0.2.1:6940"]
b.links = ["udp://192.0.2.2:6940"]
w = { witness = true, links = ["udp://192.0.2.9:6940"] }
[volumes.data]
size = "1GiB"
export = { address = "tcp://0.0.0.0:10809", allow = ["192.0.2.0/24"], tls = { certificate = "${dir}/cert", key = "${dir}/secret" } }
replicas.a = { disk = "/disk", address = "192.0.2.1:6941" }
replicas.b = { disk = "/disk", address = "192.0.2.2:6941" }
[groups.web]
prefer = ["a", "b"]
resources = ["volume:data",
  { kind = "command", name = "one", start = ["${dir}/start"], stop = ["${dir}/stop"], status = ["${dir}/binary"] },
  { kind = "process", name = "two", command = ["/bin/ldd"], health = ["${dir}/pipe"] }]
`;

withDirectory(
  "a witness learns the other nodes' file digests from heartbeats, except those of keys",
  async (dir) => {
    const config = configOf(textFor(dir));
    const witness = new FileDigests("w", () => config);
    await witness.scan();
    const beat = (node: string, incarnation = 1) =>
      ({ node, incarnation, body: { type: "HEARTBEAT" } }) as Frame;
    const machines = {
      a: "echo one | tee start stop cert secret key; head -c 9 /dev/zero >binary; mkfifo pipe",
      b: "echo two | tee cert secret key; rm stop",
    };
    for (const [node, script] of Object.entries(machines)) {
      await sh(dir, script);
      const digests = new FileDigests(node, () => config);
      await digests.scan();
      for (let turn = 0; turn < 2; turn++) witness.hear(digests.withDigests(beat(node)));
    }
    const status = (state: "online" | "offline") =>
      witness.status([{ name: "a", state: "online" }, { name: "b", state }]);
    const [one, two] = (await sh(dir, "sha256sum start cert | cut -c-12")).split("\n");
    assert.deepEqual(status("online"), [
      { path: `${dir}/start`, hashes: { a: one, b: one } },
      { path: `${dir}/stop`, hashes: { a: one, b: "missing" } },
      { path: `${dir}/cert`, hashes: { a: one, b: two } },
    ]);
    assert.deepEqual(status("offline")[2]?.hashes, { a: one });
    witness.hear(beat("b", 2));
    assert.deepEqual(status("online")[2]?.hashes, { a: one });
  },
);
