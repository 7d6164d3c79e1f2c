/** Programs that hold the port of a service, run by copies_test.ts beside a systemd of its own. */
import assert from "node:assert/strict";
import type { ResourceConfig } from "../../../src/config/types.ts";
import type { Listener } from "../../../src/os/net/listeners.ts";
import type { Profile } from "../../../src/resource/profile/profile_types.ts";
import { takenServicePorts } from "../../../src/resource/strays/port_holders.ts";
import { lives, never, numberIn } from "../fixtures.ts";
import { systemctl, unit } from "../systemd_units.ts";

/** Each socket is given as PROTOCOL,ADDRESS,PORT and an optional flag. */
const HOLDER = `import os, socket, sys, time
held = []
for each in sys.argv[2:]:
    protocol, address, port, *flags = each.split(",")
    family = socket.AF_INET6 if ":" in address else socket.AF_INET
    held.append(socket.socket(family, socket.SOCK_DGRAM if protocol == "udp" else socket.SOCK_STREAM))
    if ":" in address: held[-1].setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, "only" in flags)
    held[-1].setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, "shared" in flags)
    held[-1].bind((address, int(port)))
    if protocol == "tcp": held[-1].listen()
print(os.getpid(), file=open(f"/run/{sys.argv[1]}.pid", "w"), flush=True)
time.sleep(1000)`;
Deno.writeTextFileSync("/run/holder.py", HOLDER);

async function hold(name: string, sockets: string, prefix = ""): Promise<number> {
  const command = `${prefix} /usr/bin/python3 -S /run/holder.py ${name} ${sockets}`;
  unit(`${name}.service`, [`ExecStart=${command}`]);
  await systemctl("start", name);
  return await numberIn(`/run/${name}.pid`);
}

const anyIpv4 = (port: number, protocol: Listener["protocol"] = "tcp"): Listener => (
  { protocol, address: "*", port, family: "ipv4" }
);

async function taken(own: Listener | Listener[], staying: Listener[] = []): Promise<string> {
  const service = { id: "app", units: [], programs: [], listeners: [own].flat() };
  const profile = { services: [service] } as unknown as Profile;
  const resources = [{ id: "app", kind: "systemd", unit: "app.service" } as ResourceConfig];
  const arrival = { profile, resources, virtual: [], staying: () => staying };
  return (await takenServicePorts(arrival, never())).join();
}

const other = await hold(
  "other",
  "tcp,127.0.0.1,701 tcp,::,702 tcp,::,703,only udp,127.0.0.1,704 udp,0.0.0.0,705 " +
    "udp,0.0.0.0,706,shared",
);
assert.equal(
  await taken(anyIpv4(701)),
  `app: tcp 127.0.0.1:701 is already in use by pid ${other} (python3)`,
);
// Breaks when a local resolver keeps BIND from a node, although BIND starts without that address.
const local: Listener = { protocol: "tcp", address: "127.0.0.1", port: 701 };
assert.match(await taken(local), /tcp 127.0.0.1:701/);
assert.equal(await taken([local, { ...local, address: "192.0.2.3" }]), "");
assert.match(await taken(anyIpv4(702)), /tcp \*:702/);
assert.equal(await taken(anyIpv4(703)), "");
assert.equal(await taken(anyIpv4(704)), "");
assert.match(await taken(anyIpv4(704, "udp")), /udp 127.0.0.1:704/);
assert.match(await taken(anyIpv4(705, "udp")), /udp \*:705/);
assert.equal(await taken(anyIpv4(706, "udp")), "");
assert.ok(lives(other));

await hold("apart", "tcp,0.0.0.0,707", "/usr/bin/env unshare -n");
assert.equal(await taken(anyIpv4(707)), "");

// Breaks when a restarted agent takes the service that it is about to adopt for an obstacle.
await hold("app", "tcp,0.0.0.0,708");
assert.equal(await taken(anyIpv4(708)), "");
await systemctl("stop", "app");

await hold("group", "tcp,0.0.0.0,709", "/usr/bin/env BASCULE_RESOURCE=other");
assert.equal(await taken(anyIpv4(709)), "");
assert.match(await taken(anyIpv4(709), [anyIpv4(709)]), /tcp \*:709/);

for (const [name, port] of [["app", 710], ["apart", 711]] as const) {
  await systemctl("stop", name);
  Deno.writeTextFileSync(
    `/run/systemd/system/${name}.socket`,
    `[Unit]\nDefaultDependencies=no\n[Socket]\nListenStream=${port}\n`,
  );
  await systemctl("daemon-reload");
  await systemctl("start", `${name}.socket`);
}
assert.equal(await taken(anyIpv4(710)), "");
assert.match(await taken(anyIpv4(711)), /pid 1 \(systemd\)/);
