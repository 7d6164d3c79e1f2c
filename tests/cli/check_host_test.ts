/** What `check` finds out about ports and directories. */
import assert from "node:assert/strict";
import dgram from "node:dgram";
import { edited, SAMPLE } from "../config/sample.ts";
import { withDirectory } from "../status/fixtures.ts";
import { bascule } from "./program.ts";

function check(dir: string, text: string): ReturnType<typeof bascule> {
  Deno.writeTextFileSync(`${dir}/file`, text);
  return bascule("check", "-c", `${dir}/file`, "--node", "a", "--runtime-dir", dir);
}

withDirectory("check names ports that are in use, unless an agent runs", async (dir) => {
  using tcp = Deno.listen({ hostname: "127.0.0.1", port: 0 });
  const udp = dgram.createSocket("udp4");
  await new Promise<void>((bound) => udp.bind(0, "127.0.0.1", bound));
  try {
    const text = edited(
      ["192.0.2.1:6940", `127.0.0.1:${udp.address().port}`],
      ["192.0.2.1:6941", `127.0.0.1:${tcp.addr.port}`],
    );
    const [code, , err] = await check(dir, text);
    assert.equal(code, 0, err);
    assert.match(
      err,
      /warning: nodes\.a\.links\[0\]: UDP port \d+ on 127\.0\.0\.1 is already in use/,
    );
    assert.match(err, /warning: volumes\.data\.replicas\.a: TCP port/);
    using _agent = Deno.listen({ transport: "unix", path: `${dir}/agent.sock` });
    assert.doesNotMatch((await check(dir, text))[2], /in use/);
  } finally {
    await new Promise<void>((closed) => udp.close(closed));
  }
});

withDirectory(
  "check refuses a directory that everybody may write, as the start does",
  async (dir) => {
    Deno.chmodSync(dir, 0o777);
    const [code, , err] = await check(dir, SAMPLE);
    assert.equal(code, 2);
    assert.match(err, /any local user can change the agent's sockets/);
  },
);
