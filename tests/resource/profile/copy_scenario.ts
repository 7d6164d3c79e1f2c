/** Servers that were started in different ways, run by copies_test.ts beside a systemd of its own. */
import assert from "node:assert/strict";
import { listeningSockets } from "../../../src/os/net/listeners.ts";
import { identityOf } from "../../../src/os/process/process.ts";
import { observeService } from "../../../src/resource/profile/observation.ts";
import type { Profile } from "../../../src/resource/profile/profile_types.ts";
import type { ResourceConfig } from "../../../src/config/types.ts";
import { PortCopies } from "../../../src/resource/strays/port_copies.ts";
import { lives, numberIn } from "../fixtures.ts";
import { systemctl, unit } from "../systemd_units.ts";

/** Listens on the same port as all others, and has a session in another process. */
const SERVER = `import os, socket, sys, time
port = int(open("/run/port").read()) if os.path.exists("/run/port") else 0
server = socket.create_server((sys.argv[2], port), reuse_port=True)
if not port: print(server.getsockname()[1], file=open("/run/port", "w"), flush=True)
name = sys.argv[1] if os.fork() else server.close() or sys.argv[1] + "-session"
print(os.getpid(), file=open(f"/run/{name}.pid", "w"), flush=True)
time.sleep(1000)`;
Deno.writeTextFileSync("/run/server.py", SERVER);
Deno.writeTextFileSync("/run/other.py", SERVER);

/** Starts a server in a unit, and returns its pid. */
async function start(name: string, command: string): Promise<number> {
  unit(`${name}.service`, [`ExecStart=${command}`]);
  await systemctl("start", name);
  await numberIn(`/run/${name}-session.pid`);
  return await numberIn(`/run/${name}.pid`);
}
const server = (name: string, address = "0.0.0.0", script = "server") =>
  `/usr/bin/python3 -S /run/${script}.py ${name} ${address}`;

const real = await start("real", server("real"));
const service = await observeService("lsb:app", [identityOf(real)!], await listeningSockets());
assert.deepEqual(service.programs.map(({ script }) => script), ["/run/server.py"]);
await systemctl("stop", "real");
const profile = { services: [service] } as unknown as Profile;
const copies = new PortCopies(() => ({ profile: () => profile, instance: "test" }));
const resources = [{ id: "lsb:app" } as ResourceConfig];

// Breaks when an instance of a supervisor or a hypervisor, or another program, is stopped.
const spared = [
  await start("kept", `/bin/sh -c 'setsid ${server("kept", "127.0.0.1")}; true'`),
  await start("atd", server("atd", "0.0.0.0", "other")),
];
const [reported = "", ...more] = await copies.describe(resources, false);
assert.match(
  reported,
  /^a copy of lsb:app on tcp 127.0.0.1:\d+ as .*, which belongs to kept.service/,
);
assert.deepEqual(more, []);

// Breaks when a server without a unit is killed although no client of the group can reach it.
spared.push(await start("cron", server("cron", "127.0.0.2")));
assert.match((await copies.describe(resources, false)).join(), /only on the loopback interface/);

// Breaks when the only server on a port is killed on the active node, because it bears no mark.
const copy = await start("crond", server("crond"));
const env = { BASCULE_RESOURCE: "lsb:app", BASCULE_INSTANCE: "test" };
const part = async (name: string, address: string) => {
  const args = ["-S", "/run/server.py", name, address];
  new Deno.Command("python3", { args, env, stdout: "null", stderr: "null" }).spawn().unref();
  return await numberIn(`/run/${name}.pid`);
};
spared.push(await part("one-address", "127.0.0.2"));
assert.deepEqual(await copies.stop(resources, "beside"), { stopped: [], survivors: [] });

spared.push(await part("all-addresses", "0.0.0.0"));
const { stopped, survivors } = await copies.stop(resources, "beside");
assert.deepEqual([stopped.length, survivors], [1, []]);
assert.match(stopped[0]!, new RegExp(`as pid ${copy} \\(python3\\)$`));
const session = await numberIn("/run/crond-session.pid");
assert.deepEqual([copy, session].map(lives), [false, false]);
assert.deepEqual(await copies.stop(resources, "orderly"), { stopped: [], survivors: [] });
assert.ok(spared.every(lives));
