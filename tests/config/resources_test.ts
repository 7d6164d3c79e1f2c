import { reports } from "./sample.ts";

// Tests the messages for errors in resources.

reports("a resource of an unknown kind", [['"ip:192.0.2.3/24"', '"volum:data"']], [
  '33:3: groups.web.resources[2]: "volum" is not a resource kind; the kinds are volume, mount, ' +
  'ip, process, command, systemd, lsb, heartbeat, ocf, container, route, vm, compose, external; did you mean "volume"?',
]);

reports("an address without the prefix ip:", [['"ip:192.0.2.3/24"', '"192.0.2.3/24"']], [
  '33:3: groups.web.resources[2]: "192.0.2.3/24" is not a resource kind; the kinds are volume, ' +
  "mount, ip, process, command, systemd, lsb, heartbeat, ocf, container, route, vm, compose, external; write " +
  '"ip:192.0.2.3/24"',
]);

reports("a resource that is a number", [['"ip:192.0.2.3/24"', "3"]], [
  '33:3: groups.web.resources[2]: write "KIND:NAME" or a table { kind = "…", … }',
]);

reports(
  "a resource table without a kind",
  [['"ip:192.0.2.3/24"', '{ address = "192.0.2.3/24" }']],
  [
    '33:3: groups.web.resources[2]: this resource has no kind; add kind = "…", one of volume, mount, ip, process, command, systemd, lsb, heartbeat, ocf, container, route, vm, compose, external',
  ],
);

reports("a process or command resource in the short form", [[
  '"ip:192.0.2.3/24"',
  '"process:web", "command:web"',
]], [
  "33:3: groups.web.resources[2]: a process resource requires the table form; write { kind = " +
  '"process", name = "web", command = ["/usr/bin/web"] }',
  "33:18: groups.web.resources[3]: a command resource requires the table form; write { kind = " +
  '"command", name = "web", start = ["/usr/bin/web", "start"], stop = […] }',
]);

reports("a process resource without a name and a command", [[
  '"ip:192.0.2.3/24"',
  '{ kind = "process" }',
]], [
  '33:3: groups.web.resources[2].name: this key is missing; add name = "web"',
  '33:3: groups.web.resources[2].command: this key is missing; add command = ["/usr/bin/web"]',
]);

reports("a command resource without start and stop", [[
  '"ip:192.0.2.3/24"',
  '{ kind = "command", name = "x" }',
]], [
  '33:3: groups.web.resources[2].start: this key is missing; add start = ["/usr/bin/web", "start"]',
  '33:3: groups.web.resources[2].stop: this key is missing; add stop = ["/usr/bin/web", "stop"]',
]);

reports("a duplicate resource name", [[
  '"ip:192.0.2.3/24"',
  '{ kind = "process", name = "x", command = ["x"] }, { kind = "command", name = "x", start = ["x"], stop = ["x"] }',
]], [
  "33:81: groups.web.resources[3].name: resource name x is already used by " +
  "groups.web.resources[2].name (line 33); it can be used only once",
]);

reports("a command that is a string instead of an array", [[
  '"ip:192.0.2.3/24"',
  '{ kind = "process", name = "x", command = "/usr/bin/x -p 80" }',
]], [
  "33:45: groups.web.resources[2].command: a command must be an array, because it is not run " +
  'by a shell; write ["/usr/bin/x", "ARGUMENT", …]',
]);

reports("a monitor_interval without a health check", [[
  '"ip:192.0.2.3/24"',
  '{ kind = "process", name = "x", command = ["x"], monitor_interval = "5s" }',
]], [
  "33:71: groups.web.resources[2].monitor_interval: this resource has no health check to run; " +
  "add health = […]",
]);

reports("invalid options of a process resource", [[
  '"ip:192.0.2.3/24"',
  '{ kind = "process", name = "x", command = [""], user = "a b", directory = "x", environment = { "a-b" = "c" }, restarts = -1 }',
]], [
  "33:45: groups.web.resources[2].command: the program name is empty; specify a program",
  '33:58: groups.web.resources[2].user: "a b" is not a valid user; write a name or a number',
  '33:77: groups.web.resources[2].directory: "x" is not an absolute path; start it with /',
  '33:98: groups.web.resources[2].environment.a-b: "a-b" is not a valid variable name; use ' +
  "letters, digits and underscores",
  "33:124: groups.web.resources[2].restarts: -1 is not between 0 and 1000",
]);

reports("an invalid stop_signal, including STOP", [[
  '"ip:192.0.2.3/24"',
  `{ kind = "process", name = "a", command = ["x"], stop_signal = "SIGITN" },
{ kind = "process", name = "b", command = ["x"], stop_signal = 32 },
{ kind = "process", name = "c", command = ["x"], stop_signal = 0 },
{ kind = "process", name = "d", command = ["x"], stop_signal = ["INT"] },
{ kind = "process", name = "e", command = ["x"], stop_signal = "STOP" }`,
]], [
  '33:66: groups.web.resources[2].stop_signal: "SIGITN" is not a valid signal; write a name ' +
  'such as "INT", or a number from 1 to 31 or from 34 to 64; did you mean "INT"?',
  "34:64: groups.web.resources[3].stop_signal: 32 is not a valid signal; write a name such as " +
  '"INT", or a number from 1 to 31 or from 34 to 64',
  "35:64: groups.web.resources[4].stop_signal: 0 is not a valid signal; write a name such as " +
  '"INT", or a number from 1 to 31 or from 34 to 64',
  "36:64: groups.web.resources[5].stop_signal: this array is not a valid signal; write a name " +
  'such as "INT", or a number from 1 to 31 or from 34 to 64',
  "37:64: groups.web.resources[6].stop_signal: STOP suspends a program and does not terminate " +
  'it; write "TERM" or "INT"',
]);

reports("a monitor_interval on a volume", [[
  '"volume:logs"',
  '{ kind = "volume", volume = "logs", monitor_interval = "5s" }',
]], [
  "32:58: groups.web.resources[1].monitor_interval: this resource has no health check to run; " +
  "add health = […]",
]);

reports("an interface name that is too long", [[
  '"ip:192.0.2.3/24"',
  '{ kind = "ip", address = "192.0.2.3/24", interface = "much-too-long-name" }',
]], [
  '33:56: groups.web.resources[2].interface: "much-too-long-name" is not a valid interface ' +
  'name; "ip link" lists the interfaces',
]);

reports("a virtual IP without a prefix length", [["ip:192.0.2.3/24", "ip:192.0.2.3"]], [
  '33:3: groups.web.resources[2]: "192.0.2.3" has no prefix length; write for example 192.0.2.3/24',
]);

reports("a prefix length that is too large for IPv4", [["ip:192.0.2.3/24", "ip:192.0.2.3/33"]], [
  '33:3: groups.web.resources[2]: prefix length "33" is not between 1 and 32 (IPv4)',
]);

reports("a network address as a virtual IP", [["ip:192.0.2.3/24", "ip:192.0.2.0/24"]], [
  "33:3: groups.web.resources[2]: 192.0.2.0 is the network address of its /24; choose a host " +
  "address",
]);

reports("a broadcast address as a virtual IP", [["ip:192.0.2.3/24", "ip:192.0.2.255/24"]], [
  "33:3: groups.web.resources[2]: 192.0.2.255 is the broadcast address of its /24; choose a " +
  "host address",
]);

reports("a multicast address as a virtual IP", [["ip:192.0.2.3/24", "ip:224.0.0.1/24"]], [
  "33:3: groups.web.resources[2]: 224.0.0.1 is a multicast address; choose a host address",
]);

reports("a subnet-router anycast address as a virtual IP", [[
  "ip:192.0.2.3/24",
  "ip:2001:db8::/64",
]], [
  "33:3: groups.web.resources[2]: 2001:db8:: is the subnet-router anycast address of its /64; " +
  "choose a host address",
]);

reports("a node's own address as a virtual IP", [["ip:192.0.2.3/24", "ip:192.0.2.1/24"]], [
  "33:3: groups.web.resources[2]: 192.0.2.1 is a node's own address, used by nodes.a.links[0] " +
  "(line 9); choose a different address for the virtual IP",
]);

reports("a virtual IP that is in two groups", [[
  "[groups.web]",
  `[groups.other]\nresources = ["ip:192.0.2.3/25"]\n[groups.web]`,
]], [
  "35:3: groups.web.resources[2]: virtual IP address 192.0.2.3 is already used by " +
  "groups.other.resources[0] (line 29); it can be used only once",
]);
