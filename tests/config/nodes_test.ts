import assert from "node:assert/strict";
import { configOf, edited, problemsOf, reports } from "./sample.ts";

// Tests the messages for errors in `[nodes]`.

reports("majority quorum with only two nodes", [[
  `[nodes.w]\nwitness = true\nlinks = ["udp://192.0.2.9:6940"]\n`,
  "",
]], [
  '8:2: nodes: quorum = "majority" requires at least 3 voters, but there are only 2 nodes; add ' +
  "a third node with witness = true",
]);

reports("a cluster in which every node is a witness", [["[nodes.a]", "[nodes.a]\nwitness = true"], [
  "[nodes.b]",
  "[nodes.b]\nwitness = true",
]], [
  "8:2: nodes: every node is a witness, so no node can run a group; remove witness = true from " +
  "the data nodes",
  "21:1: volumes.data.replicas.a: a is a witness and cannot hold a replica; specify a data node",
  "22:1: volumes.data.replicas.b: b is a witness and cannot hold a replica; specify a data node",
  "27:1: volumes.logs.replicas.a: a is a witness and cannot hold a replica; specify a data node",
  "28:1: volumes.logs.replicas.b: b is a witness and cannot hold a replica; specify a data node",
  "31:11: groups.web.prefer[0]: a is a witness and cannot run a group; specify a data node",
]);

reports("a host name with dots and without quotes", [["[nodes.w]", "[nodes.w.example.net]"]], [
  '12:8: nodes.w: a name with dots needs quotes; write [nodes."w.example.net"]',
]);

reports("only the missing cluster name in an otherwise valid two-node cluster", [
  ['name = "web"\n', ""],
  ['quorum = "majority"', 'quorum = "fencing"'],
  [
    'links = ["udp://192.0.2.1:6940", ',
    'fence = { command = ["/bin/off"] }\nlinks = ["udp://192.0.2.1:6940", ',
  ],
  [
    'links = ["udp://192.0.2.2:6940", ',
    'fence = { command = ["/bin/off"] }\nlinks = ["udp://192.0.2.2:6940", ',
  ],
  ['[nodes.w]\nwitness = true\nlinks = ["udp://192.0.2.9:6940"]\n', ""],
], ['1:2: cluster.name: this key is missing; add name = "web"']);

reports("a node name that is not a valid host name", [["[nodes.w]", '[nodes."-w"]']], [
  '12:8: nodes.-w: "-w" is not a valid host name; use letters, digits and hyphens, with at ' +
  "most 63 characters between dots",
]);

reports("node names that differ in case only", [["[nodes.w]", "[nodes.A]"]], [
  "12:8: nodes.A: host name a is already used by nodes.a (line 8); it can be used only once",
]);

reports("a node without links", [['["udp://192.0.2.9:6940"]', "[]"]], [
  "14:9: nodes.w.links: the array of links is empty; list at least 1",
]);

reports("a node that is not a table", [[
  `[nodes.w]\nwitness = true\nlinks = ["udp://192.0.2.9:6940"]\n`,
  `[nodes]\nw = "192.0.2.9"\n`,
]], ["13:5: nodes.w: a node must be a table; write [nodes.w] with its links below it"]);

const SECOND = [`"udp://198.51.100.1:6940"`, `"udp://198.51.100.2:6940"`] as const;

reports("a serial link whose other end is a UDP link", [[SECOND[0], '"serial:/dev/ttyS0"']], [
  "11:34: nodes.b.links[1]: this is a UDP link, but nodes.a.links[1] is a serial link; links " +
  "at the same position are connected to each other, so list serial links after the UDP " +
  "links that all nodes have",
]);

reports("a serial link with only one end", [[SECOND[0], `${SECOND[0]}, "serial:/dev/ttyS0"`]], [
  "9:61: nodes.a.links[2]: no other node has the other end of this serial cable; add a serial " +
  "link at the same position in that node's links",
]);

reports("a serial link whose ends have different speeds", [
  [SECOND[0], '"serial:/dev/ttyS0"'],
  [SECOND[1], '"serial:/dev/ttyS1,57600"'],
], [
  "11:34: nodes.b.links[1]: this link runs at 57600 bit/s, but nodes.a.links[1] runs at 115200 " +
  "bit/s; both ends must use the same speed",
]);

reports("a serial link between three nodes", [
  [SECOND[0], '"serial:/dev/ttyS0"'],
  [SECOND[1], '"serial:/dev/ttyS0"'],
  ['"udp://192.0.2.9:6940"', '"udp://192.0.2.9:6940", "serial:/dev/ttyS0"'],
], [
  "14:34: nodes.w.links[1]: a serial cable connects only two nodes, and nodes.a.links[1] is " +
  "already connected to another node; remove this link",
]);

reports("a serial link with an unsupported speed or an invalid device", [[
  SECOND[0],
  '"serial:/dev/ttyS0,1200"',
], [
  SECOND[1],
  '"serial:ttyS0"',
]], [
  "9:34: nodes.a.links[1]: 1200 is not a supported serial speed; write one of 9600, 19200, " +
  "38400, 57600, 115200, 230400, 460800, 921600",
  '11:34: nodes.b.links[1]: "serial:ttyS0" is not a valid serial link; write ' +
  "serial:/dev/ttyS0, or serial:/dev/ttyS0,57600 for a different speed",
]);

Deno.test("a serial link that is too slow for the deadtime causes a warning", () => {
  const warned = (speed: string) =>
    problemsOf(edited([SECOND[0], `"serial:/dev/ttyS0,${speed}"`], [
      SECOND[1],
      `"serial:/dev/ttyS0,${speed}"`,
    ])).some((problem) =>
      problem.includes(`at ${speed} bit/s, so the serial link alone may be too slow`)
    );
  assert.equal(warned("9600"), true);
  assert.equal(warned("115200"), false);
});

Deno.test("a serial cable may join two of three nodes", () => {
  const { nodes } = configOf(edited(
    [SECOND[0], `${SECOND[0]}, "serial:/dev/ttyS0"`],
    [SECOND[1], `${SECOND[1]}, "serial:/dev/ttyUSB0"`],
  ));
  const address = "serial:/dev/ttyUSB0";
  const line = { address, device: "/dev/ttyUSB0", speed: 115_200 };
  assert.deepEqual(nodes[1]!.links[2], line);
});

reports("a link with an unsupported scheme", [[
  '"udp://198.51.100.1:6940"',
  '"tcp://198.51.100.1:6940"',
]], [
  '9:34: nodes.a.links[1]: "tcp://198.51.100.1:6940" is not a link; write udp://HOST:PORT or serial:/dev/ttyS0',
]);

reports("a link without a port", [["udp://198.51.100.1:6940", "udp://198.51.100.1"]], [
  '9:34: nodes.a.links[1]: "198.51.100.1" is not HOST:PORT; write 192.0.2.1:6940 or [2001:db8::1]:6940',
]);

reports("a link with a port out of range", [[
  "udp://198.51.100.1:6940",
  "udp://198.51.100.1:70000",
]], [
  "9:34: nodes.a.links[1]: port 70000 is not between 1 and 65535",
]);

reports("a link with the wildcard address", [["udp://198.51.100.1:6940", "udp://0.0.0.0:6940"]], [
  "9:34: nodes.a.links[1]: 0.0.0.0 is the unspecified address; write the node's own address",
]);

reports("a link with an IPv6 zone", [["udp://198.51.100.1:6940", "udp://[fe80::1%eth0]:6940"]], [
  '9:34: nodes.a.links[1]: "fe80::1%eth0" is not an IP address, and zones are not supported; write a global address',
]);

reports("an IPv6 link without brackets", [["udp://198.51.100.1:6940", "udp://2001:db8::1"]], [
  '9:34: nodes.a.links[1]: "2001:db8::1" is not HOST:PORT; write [2001:db8::1]:PORT',
]);

reports("corresponding links with different address families", [[
  "udp://198.51.100.2:6940",
  "udp://[2001:db8::2]:6940",
]], [
  "11:34: nodes.b.links[1]: this is IPv6, but nodes.a.links[1] is IPv4; links at the same " +
  "position must be on the same network",
]);

reports(
  "a link address that two nodes use",
  [["udp://198.51.100.2:6940", "udp://192.0.2.1:6940"]],
  [
    "11:34: nodes.b.links[1]: address 192.0.2.1:6940 is already used by nodes.a.links[0] (line " +
    "9); it can be used only once",
  ],
);

reports("a link address that one node uses twice", [[
  "udp://198.51.100.2:6940",
  "udp://192.0.2.2:6940",
]], [
  "11:34: nodes.b.links[1]: address 192.0.2.2:6940 is already used by nodes.b.links[0] (line " +
  "11); it can be used only once",
]);

reports(
  "two links of a node with the same IP address",
  [["udp://198.51.100.2:6940", "udp://192.0.2.2:6950"]],
  [
    "11:34: nodes.b.links[1]: warning: nodes.b.links[0] has the same IP address, so both links " +
    "would fail together; use an address on a second network",
  ],
);

reports("a data node with only one link", [[', "udp://198.51.100.2:6940"', ""]], [
  "10:8: nodes.b: warning: with only one link, a cable failure cannot be distinguished from a " +
  "node failure; add a link on a second network",
]);
