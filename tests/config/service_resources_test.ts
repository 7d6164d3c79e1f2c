import assert from "node:assert/strict";
import { parseConfig } from "../../src/config/parse.ts";
import type { ResourceConfig } from "../../src/config/types.ts";
import { configOf, edited, problemsOf, reports } from "./sample.ts";

const TIMES: Readonly<Record<string, readonly number[]>> = {
  systemd: [300_000, 120_000, 5_000, 10_000],
  ocf: [300_000, 120_000, 5_000, 120_000],
};

/**
 * Registers a test that a resource is parsed as `expected`, with the default timeouts of its kind.
 */
function accepts(written: string, expected: Partial<ResourceConfig>): void {
  Deno.test(`the configuration check accepts ${written}`, () => {
    const [read] = configOf(edited(['"ip:192.0.2.3/24"', written])).groups[0]!.resources.slice(2);
    const { startTimeout, stopTimeout, monitorInterval, monitorTimeout, ...rest } = read!;
    const times = [startTimeout, stopTimeout, monitorInterval, monitorTimeout];
    assert.deepEqual(times, TIMES[rest.kind] ?? [30_000, 30_000, 5_000, 10_000]);
    assert.deepEqual(rest, { restarts: 3, restartWindow: 300_000, ...expected });
  });
}

/**
 * Registers a test that these resources cause exactly these problems. Each problem begins with its
 * column.
 */
function refused(written: string, problems: readonly string[]): void {
  const full = problems.map((problem) => `33:${problem}`);
  reports(written, [['"ip:192.0.2.3/24"', written]], full);
}

accepts('"systemd:nginx"', { kind: "systemd", id: "systemd:nginx", unit: "nginx.service" });
accepts('"systemd:my.app"', { kind: "systemd", id: "systemd:my.app", unit: "my.app.service" });
accepts('"systemd:getty@tty1.service"', {
  kind: "systemd",
  id: "systemd:getty@tty1",
  unit: "getty@tty1.service",
});
accepts('{ kind = "systemd", unit = "web.socket" }', {
  kind: "systemd",
  id: "systemd:web.socket",
  unit: "web.socket",
});
accepts('"lsb:nginx"', { kind: "lsb", id: "lsb:nginx", script: "/etc/init.d/nginx" });
accepts('{ kind = "lsb", script = "/opt/web//init" }', {
  kind: "lsb",
  id: "lsb:/opt/web/init",
  script: "/opt/web/init",
});
accepts('"heartbeat:Filesystem::/dev/sda1::/data1::::ext2"', {
  kind: "heartbeat",
  id: "heartbeat:Filesystem::/dev/sda1::/data1::ext2",
  script: "Filesystem",
  args: ["/dev/sda1", "/data1", "ext2"],
});
accepts('{ kind = "heartbeat", script = "Delay", args = ["1", "0"], directory = "/opt/ha" }', {
  kind: "heartbeat",
  id: "heartbeat:Delay::1::0",
  script: "Delay",
  args: ["1", "0"],
  directory: "/opt/ha",
});
accepts('"ocf:heartbeat:Dummy"', {
  kind: "ocf",
  id: "ocf:Dummy",
  provider: "heartbeat",
  agent: "Dummy",
  name: "Dummy",
  parameters: {},
  checkLevel: 0,
  advised: ["start", "stop", "monitor"],
});
accepts(
  '{ kind = "ocf", agent = "ocf:heartbeat:apache", name = "web", check_level = 10, ' +
    'parameters = { port = 80, configfile = "/etc/a", testregex = "", on = true } }',
  {
    kind: "ocf",
    id: "ocf:web",
    provider: "heartbeat",
    agent: "apache",
    name: "web",
    parameters: { port: "80", configfile: "/etc/a", testregex: "", on: "true" },
    checkLevel: 10,
    advised: ["start", "stop", "monitor"],
  },
);

refused('"systemd:a/b"', [
  '3: groups.web.resources[2]: "a/b" cannot be the name of a systemd unit; write a name such as "nginx.service"',
]);
refused('"systemd"', [
  '3: groups.web.resources[2]: "" cannot be the name of a systemd unit; write a name such as "nginx.service"',
]);
refused('"systemd:foo@"', [
  '3: groups.web.resources[2]: "foo@" cannot be started because it is a template; write an instance such as "foo@1.service"',
]);
refused('"systemd:web.slice"', [
  '3: groups.web.resources[2]: "web.slice" cannot be started; write a unit of type service, socket, target, mount, automount, swap, path, timer',
]);
refused('{ kind = "systemd", name = "nginx" }', [
  '3: groups.web.resources[2].unit: this key is missing; add unit = "nginx.service"',
  "23: groups.web.resources[2].name: unknown key; the valid keys are kind, unit, monitor_interval, monitor_timeout, fall, rise, health, start_timeout, stop_timeout, restarts, restart_window",
]);
refused('"lsb:/etc/init.d/nginx"', [
  '3: groups.web.resources[2]: "/etc/init.d/nginx" cannot be the name of a script in /etc/init.d/; write the script\'s name, or { kind = "lsb", script = "/opt/web/init" } for a script in another directory',
]);
refused('"heartbeat:a/b::c"', [
  '3: groups.web.resources[2]: "a/b" cannot be the name of a Heartbeat script; write only the file name, such as "IPaddr", and specify its location with directory = "/opt/ha"',
]);
refused('{ kind = "heartbeat", script = "Delay", args = "1" }', [
  "50: groups.web.resources[2].args: this is a string; write an array of arguments",
]);
refused('"ocf:Dummy"', [
  '3: groups.web.resources[2]: "Dummy" is not a valid resource agent; write PROVIDER:AGENT, such as "heartbeat:Dummy"',
]);
refused('"ocf:heartbeat:Dummy state=/run/x"', [
  '3: groups.web.resources[2]: "heartbeat:Dummy state=/run/x" is not a valid resource agent; parameters require the table form: { kind = "ocf", agent = "heartbeat:Dummy", parameters = { … } }',
]);
refused(
  '{ kind = "ocf", agent = "heartbeat:Dummy", parameters = { "a-b" = "c", CRM_meta_timeout = 1, l = [] } }',
  [
    '69: groups.web.resources[2].parameters.a-b: "a-b" is not a valid parameter name; use a name from the resource agent\'s metadata',
    '93: groups.web.resources[2].parameters.CRM_meta_timeout: "CRM_meta_timeout" is not a valid parameter name; use a name from the resource agent\'s metadata',
    "100: groups.web.resources[2].parameters.l: this is an array; write a string in quotes",
  ],
);
refused('{ kind = "ocf", name = "x/y", agent = "heartbeat:Dummy", check_level = 30 }', [
  '26: groups.web.resources[2].name: "x/y" is not a valid name; use at most 64 letters, digits, dots, hyphens and underscores, starting with a letter or digit',
  "74: groups.web.resources[2].check_level: 30 is not between 0 and 20",
]);

// These entries use the syntax of Heartbeat's haresources.
refused('"Filesystem::/dev/sdb1::/srv::ext4", "apache2"', [
  '3: groups.web.resources[2]: "Filesystem" is not a resource kind; the kinds are volume, mount, ip, process, command, systemd, lsb, heartbeat, ocf, container, route, vm, compose, external; to mount a file system, write "mount:/srv" after its volume, or "heartbeat:Filesystem::/dev/sdb1::/srv::ext4"',
  '40: groups.web.resources[3]: "apache2" is not a resource kind; the kinds are volume, mount, ip, process, command, systemd, lsb, heartbeat, ocf, container, route, vm, compose, external; write "systemd:apache2" for a service',
]);

// All three name the same service: systemd generates a unit for each init script, and Heartbeat
// runs init scripts too.
refused('"systemd:nginx", "lsb:nginx", "heartbeat:nginx"', [
  "20: groups.web.resources[3]: service nginx is already used by groups.web.resources[2] (line 33); it can be used only once",
  "33: groups.web.resources[4]: service nginx is already used by groups.web.resources[2] (line 33); it can be used only once",
]);

reports("a systemd unit that is in two groups", [
  ["[groups.web]", `[groups.other]\nresources = ["systemd:nginx"]\n[groups.web]`],
  ['"ip:192.0.2.3/24"', '{ kind = "systemd", unit = "nginx.service" }'],
], [
  "35:30: groups.web.resources[2].unit: service nginx is already used by " +
  "groups.other.resources[0] (line 29); it can be used only once",
]);

// An address that a script adds does not expire in the kernel when the lease is lost.
for (const written of ["heartbeat:192.0.2.7/24/eth0", "heartbeat:IPaddr::192.0.2.7"]) {
  refused(`"${written}"`, [
    '3: groups.web.resources[2]: warning: the address of IPaddr stays if the agent and its guard are killed together, so two nodes could have the address; use "ip:ADDRESS/PREFIX", which expires without them',
  ]);
}

accepts('"container:web"', { kind: "container", id: "container:web", name: "web" });
accepts('{ kind = "container", name = "web", engine = "docker" }', {
  kind: "container",
  id: "container:web",
  name: "web",
  engine: "docker",
});

const problemsWith = (written: string) => problemsOf(edited(['"ip:192.0.2.3/24"', written])).join();

Deno.test("configuration: an invalid container name or an unknown engine is an error", () => {
  assert.match(
    problemsWith('"container:nginx:1.27"'),
    /not a valid container name; create the container/,
  );
  assert.match(problemsWith('"container:--all"'), /not a valid container name/);
  assert.match(
    problemsWith('{ kind = "container", name = "a", engine = "lxc" }'),
    /"lxc" is not a container engine; write/,
  );
});

Deno.test("configuration: running a container outside the group's cgroup causes a warning", () => {
  for (
    const [isLoose, ...words] of [
      [true, "/usr/bin/docker", "run", "-d", "web"],
      [true, "podman", "--root", "/srv", "container", "run", "web"],
      [true, "sh", "-c", "podman run a; podman run --cgroup-parent=$BASCULE_CGROUP b"],
      [false, "sh", "-c", 'docker run \\\n --cgroup-parent "$BASCULE_CGROUP" web'],
      [false, "podman", "run", "--cgroups=split", "web"],
      [false, "docker", "exec", "web", "run", "it"],
    ]
  ) {
    for (
      const keys of ['kind = "process", command', 'kind = "command", stop = ["/bin/true"], start']
    ) {
      const said = problemsWith(`{ name = "box", ${keys} = ${JSON.stringify(words)} }`);
      assert.match(said, isLoose ? /run starts a container outside .* "container:NAME"/ : /^$/);
    }
  }
});

Deno.test("configuration: fall and rise need a health check, and 1 changes nothing", () => {
  const parsed = (table: string) => parseConfig(edited(['"ip:192.0.2.3/24"', `{ ${table} }`]), "");
  const unit = 'kind = "systemd", unit = "nginx"';
  const { fall, rise } = parsed(`${unit}, fall = 3, rise = 2`).config!.groups[0]!.resources[2]!;
  assert.deepEqual([fall, rise], [3, 2]);
  assert.equal(parsed(`${unit}, fall = 1, rise = 1`).config!.hash, parsed(unit).config!.hash);
  const cases: [string, RegExp][] = [
    [`${unit}, fall = 0`, /1 .* 100/],
    [`${unit}, rise = 2, monitor_interval = "0s"`, /disables health checks/],
    ['kind = "ip", address = "192.0.2.3/24", fall = 2, monitor_interval = "0s"', /disables/],
    ['kind = "process", name = "p", command = ["/bin/p"], fall = 2', /add health = /],
  ];
  for (const [table, why] of cases) assert.match(parsed(table).problems[0]!.message, why);
});
