/** Owner, group and mode of an export's socket. */
import assert from "node:assert/strict";
import { grantAccess, tlsProblem, unknownOwners } from "../../src/agent/volumes/export_access.ts";
import { configOf, edited, problemsOf } from "../config/sample.ts";
import { withDirectory } from "../status/fixtures.ts";

function exported(keys: string, address = "unix:/run/data.sock"): string {
  return edited(['"20GiB"', `"20GiB"\nexport = { address = "${address}", ${keys} }`]);
}

withDirectory(
  "an export's socket is opened to its group, and a symbolic link in its place is rejected",
  async (dir) => {
    const path = `${dir}/data.sock`;
    using _listener = Deno.listen({ transport: "unix", path });
    const config = configOf(exported(`group = "${Deno.gid()}"`, `unix:${path}`)).volumes[0]!.export;
    await grantAccess(config);
    assert.equal(Deno.statSync(path).mode! & 0o777, 0o660);
    Deno.symlinkSync(path, `${dir}/link`);
    await assert.rejects(grantAccess({ ...config, path: `${dir}/link` }), /is not a socket/);
  },
);

Deno.test("an export's owner or group is reported if it does not exist on the machine", async () => {
  const unknown = async (keys: string) =>
    (await unknownOwners(configOf(exported(keys)).volumes)).join();
  assert.equal(await unknown('owner = "root", group = "root"'), "");
  assert.match(await unknown('owner = "no-such"'), /^volumes\.data\.export: user no-such does not/);
  assert.match(await unknown('group = "no-such"'), /group no-such does not exist/);
});

Deno.test("an export's mode is reported if it is malformed, world-writable, for TCP or in conflict", () => {
  const said = (keys: string, address?: string) => problemsOf(exported(keys, address)).join();
  assert.match(said("mode = 660"), /write mode = "0660"/);
  assert.match(said('mode = "666"'), /warning: any local user/);
  assert.match(said('mode = "0660"', "tcp://127.0.0.1:10809"), /apply only to a Unix socket/);
  assert.match(
    said('mode = "0660"', "unix:/run/bascule/logs.sock"),
    /has a different owner, group or mode/,
  );
});

withDirectory("a missing or invalid TLS file of an export is reported", async (dir) => {
  const { volumes } = configOf(exported(`tls = { psk = "${dir}/psk" }`, "tcp://127.0.0.1:10809"));
  assert.match(tlsProblem(volumes[0]!, "a")!, /psk does not exist on a/);
  await Deno.writeTextFile(`${dir}/psk`, `alice:${"a1".repeat(32)}\n`, { mode: 0o600 });
  assert.equal(tlsProblem(volumes[0]!, "a"), null);
  await Deno.chmod(`${dir}/psk`, 0o644);
  assert.match(tlsProblem(volumes[0]!, "a")!, /chmod 600/);
});
