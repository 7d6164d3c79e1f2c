/** Tests how `check` examines the ports, directories and other prerequisites of a host. */
import assert from "node:assert/strict";
import dgram from "node:dgram";
import { edited, SAMPLE } from "../config/sample.ts";
import { long } from "../long.ts";
import { withDirectory } from "../status/fixtures.ts";
import { ran, testWhere } from "../shell.ts";
import { bascule } from "./program.ts";

function check(dir: string, text: string): ReturnType<typeof bascule> {
  Deno.writeTextFileSync(`${dir}/file`, text);
  return bascule("check", "-c", `${dir}/file`, "--node", "a", "--runtime-dir", dir);
}

withDirectory("check reports ports that are in use, unless an agent is running", async (dir) => {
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
  "check rejects a world-writable runtime directory",
  async (dir) => {
    Deno.chmodSync(dir, 0o777);
    const [code, , err] = await check(dir, SAMPLE);
    assert.equal(code, 2);
    assert.match(err, /any local user can change the agent's sockets/);
  },
);

testWhere(
  "unshare -m true",
  "check --host reports a missing nbd module on a new node",
  async (dir) => {
    const main = new URL("../../main.ts", import.meta.url).pathname;
    const checkWith = async (modprobe: string) => {
      await Deno.writeTextFile(`${dir}/modprobe`, `#!/bin/sh\n${modprobe}\n`, { mode: 0o755 });
      // Hide /sys/module, because the test machine may have the nbd module loaded.
      const hide = '[ ! -d /sys/module ] || mount -t tmpfs none /sys/module; exec "$@"';
      const [code, , err] = await ran([
        ...[
          "unshare",
          "-m",
          "sh",
          "-ec",
          hide,
          "sh",
          Deno.execPath(),
          "run",
          "-A",
          "--quiet",
          main,
        ],
        ...["check", "--host", "-c", `${dir}/file`, "--node", "a", "--runtime-dir", dir],
      ], { env: { PATH: `${dir}:${Deno.env.get("PATH")}` } });
      assert.equal(code, 2, err);
      return err;
    };
    assert.match(await checkWith("exit 1"), /cannot mount volumes, because the kernel has no NBD/);
    const text = edited(['"ip:192.0.2.3/24"', '"mount:/srv"']);
    Deno.writeTextFileSync(`${dir}/file`, text.replace(/key_file = .*/, `key_file = "${dir}/key"`));
    assert.match(
      await checkWith("exit 1"),
      /^key file .* does not exist[^]*volume logs: .* no NBD/,
    );
    assert.match(await checkWith("echo install /bin/false"), /"install nbd \/bin\/false"/);
    assert.doesNotMatch(await checkWith("echo insmod nbd.ko"), /nbd/i);
  },
);

withDirectory("check reports a hook whose user does not exist", async (dir) => {
  const hook = '[hooks.dns]\non = ["active"]\ncommand = ["/bin/true"]\nuser = "no-such-user"\n';
  assert.match((await check(dir, SAMPLE + hook))[2], /hooks\.dns: on a, .*no-such-user/);
});

// Breaks when a test that times out counts as a pass.
long(withDirectory)("check reports a test of prerequisites that does not finish", async (dir) => {
  Deno.writeTextFileSync(`${dir}/docker`, "#!/bin/sh\nexec sleep 600\n", { mode: 0o755 });
  const container = `{ kind = "container", name = "web", engine = "${dir}/docker" }`;
  const [code, , err] = await check(dir, edited(['"ip:192.0.2.3/24"', container]));
  assert.equal(code, 0, err);
  assert.match(err, /warning: .*container:web: on a, the test of its prerequisites did not finish/);
});
