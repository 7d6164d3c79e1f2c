/** Fence devices are translated exactly, or they are left out and reported. */

import assert from "node:assert/strict";
import { fenceAgentsOf } from "../../src/cli/import/questions.ts";
import { parseConfig } from "../../src/config/parse.ts";
import { devicesOf } from "../../src/config/types.ts";
import { importConfiguration } from "../../src/import/import.ts";
import type { Answers } from "../../src/import/result/answers.ts";
import {
  cib,
  errorsOf,
  imported,
  importedWith,
  NOWHERE,
  pair,
  REPORTED_STATEMENT,
  topOf,
} from "./importing.ts";

const SERVERS = {
  servers: [{ name: "a", addresses: ["192.0.2.1"] }, { name: "b", addresses: ["192.0.2.2"] }],
};
const WITNESS = { witness: { name: "w", addresses: ["192.0.2.9"] } };
const SERVICE = "primitive web systemd:web\n";
const IPMI = ["a", "b"].map((node, index) =>
  `primitive ipmi-${node} stonith:fence_ipmilan params ip=203.0.113.${index + 1} ` +
  `password=sesame pcmk_host_list=${node}\n`
).join("");
const PDUS = [1, 2].map((number) =>
  `primitive pdu${number} stonith:fence_apc params ip=pdu${number} pcmk_host_map="a:1;b:2,3"\n`
).join("");

const crm = (text: string, answers: Answers = {}) =>
  importedWith({ ...SERVERS, ...answers }, `node a\nnode b\n${SERVICE}${text}`);

/** The methods of nodes a and b as the agent reads them, one line for each method. */
function fencesOf(text: string): string[][] {
  assert.deepEqual(errorsOf(text), []);
  return parseConfig(text, "").config!.nodes.slice(0, 2).map(({ fence }) =>
    fence.map((method) =>
      devicesOf(method).map((device) =>
        "command" in device ? device.command.join(" ") : [
          device.agent.replace("/usr/sbin/fence_", ""),
          ...Object.entries(device.parameters).map((entry) => entry.join("=")),
          ...Object.entries(device.parameterFiles).map((entry) => entry.join("=@")),
          device.action,
        ].join(" ")
      ).join(" + ")
    )
  );
}

Deno.test("import: two nodes with fence devices fence each other", () => {
  const text = crm(`${IPMI}location l ipmi-a -inf: a\nproperty stonith-enabled=true`);
  assert.deepEqual(fencesOf(text), [
    ["ipmilan ip=203.0.113.1 password=sesame reboot"],
    ["ipmilan ip=203.0.113.2 password=sesame reboot"],
  ]);
  assert.match(text, /^quorum = "fencing"$/m);
  assert.doesNotMatch(topOf(text), /ipmi-|stonith|add a witness/);
});

Deno.test("import: a fence password makes the result private, and no report shows it", () => {
  const secrets = "passwd=sesame hexadecimal_kg=sesame";
  for (
    const text of [
      `node a\nnode b\nprimitive f stonith:fence_ipmilan params ${secrets} pcmk_host_list=a`,
      "node a b\nstonith_host * external/ipmi a 203.0.113.1 admin sesame lan more\n",
    ]
  ) {
    const result = importConfiguration([{ name: "old", text }], NOWHERE, {}, true);
    assert.match(result.text, /contains a password/);
    assert.match(result.text, /^parameters = .*"sesame"/m);
    assert.doesNotMatch(result.summary.join("\n"), /sesame/);
    assert.doesNotMatch(result.text, /^#.*sesame/m);
  }
});

Deno.test("import: a shared device receives the outlet or the name of each node", () => {
  const of = (agent: string, parameters: string) =>
    fencesOf(crm(`primitive f stonith:fence_${agent} params ${parameters}`)).flat();
  assert.deepEqual(of("apc", 'pcmk_host_map="a:1 b=2,3"'), [
    "apc port=1 reboot",
    "apc port=2,3 reboot",
  ]);
  assert.deepEqual(of("virsh", "pcmk_host_list=a,b pcmk_host_map=b:vm pcmk_reboot_action=off"), [
    "virsh port=a off",
    "virsh port=vm off",
  ]);
  assert.deepEqual(of("ipmilan", 'pcmk_host_map="a:x;b:y" pcmk_host_argument=ip'), [
    "ipmilan ip=x reboot",
    "ipmilan ip=y reboot",
  ]);
  assert.deepEqual(
    of("xvm", "secret=lrm://"),
    ["a", "b"].map((node) =>
      `xvm port=${node} secret=@/var/lib/pacemaker/lrm/secrets/f/secret reboot`
    ),
  );
  assert.match(topOf(crm("primitive f stonith:fence_xvm")), /name is used as its port/);
});

Deno.test("import: the action, the timeout and the monitor of a device are translated", () => {
  const text = crm(
    'primitive f stonith:fence_apc params pcmk_host_list="a b" delay=15 passwd="******" ' +
      "op monitor interval=2m\nclone c f\nproperty stonith-action=poweroff stonith-timeout=90s",
  );
  assert.deepEqual(fencesOf(text)[0], ["apc passwd=****** port=a off"]);
  assert.match(text, /^timeout = "90s"\nmonitor_interval = "2m"$/m);
  assert.match(topOf(text), /"delay=15" of f: bascule decides a fence race/);
  assert.match(topOf(text), /"passwd=…" of f: the value is masked/);
});

Deno.test("import: fencing levels are the same in XML, crm and pcs", () => {
  const devices = [
    ["bmc", "ipmilan", "ip", "bmc"],
    ["pdu1", "apc", "pcmk_host_map", "a:1;b:2"],
    ["pdu2", "apc", "pcmk_host_map", "a:3;b:4"],
  ] as const;
  const xml = cib(
    devices.map(([id, agent, name, value]) =>
      `<primitive id="${id}" class="stonith" type="fence_${agent}"><instance_attributes>
        ${pair(name, value)}</instance_attributes></primitive>`
    ).join("") + '<primitive id="web" class="systemd" type="web"/>',
    "",
    `<fencing-topology><fencing-level id="2" target="a" index="2" devices="pdu1,pdu2"/>
      <fencing-level id="1" target="a" index="1" devices="bmc"/>
      <fencing-level id="3" target-pattern="^b" index="1" devices="pdu1,pdu2"/></fencing-topology>`,
  );
  const shell = `node a\nnode b\n${SERVICE}` +
    devices.map(([id, agent, name, value]) =>
      `primitive ${id} stonith:fence_${agent} params ${name}="${value}"\n`
    ).join("") + "fencing_topology a: bmc pdu1,pdu2 pattern:^b pdu1,pdu2";
  const pcs = "Cluster Name: c\nPacemaker Nodes:\n a b\nResources:\n" +
    " Resource: web (class=systemd type=web)\nStonith Devices:\n" +
    devices.map(([id, agent, name, value]) =>
      ` Resource: ${id} (class=stonith type=fence_${agent})\n  Attributes: ${name}=${value}\n`
    ).join("") + "Fencing Levels:\n";
  for (
    const text of [
      xml,
      shell,
      `${pcs} Node: a\n  Level 1 - bmc\n  Level 2 - pdu1,pdu2\n Target: b\n  Level 1 - pdu1,pdu2`,
      `${pcs} Target (node): a\n  Level 1: bmc\n  Level 2: pdu1 pdu2\n` +
      " Target (regexp): ^b\n  Level 1: pdu1 pdu2",
    ]
  ) {
    const result = importedWith(SERVERS, text);
    assert.deepEqual(fencesOf(result), [
      ["ipmilan ip=bmc reboot", "apc port=1 reboot + apc port=3 reboot"],
      ["apc port=2 reboot + apc port=4 reboot"],
    ]);
    assert.doesNotMatch(topOf(result), REPORTED_STATEMENT);
  }
});

Deno.test("import: a device that might leave its node running is reported and left out", () => {
  const device = (rest: string) => `primitive f stonith:${rest}\n`;
  for (
    const [text, reason] of [
      [device('fence_scsi params pcmk_host_list="a b"'), /confirms that the power is off/],
      [device("external/sbd"), /confirms that the power is off/],
      [device("fence_own meta provides=unfencing"), /confirms that the power is off/],
      [device("external/riloe params hostlist=a"), /no fence agent is an exact equivalent/],
      [device("fence_ipmilan params ip=x"), /which single node/],
      [device('fence_ipmilan params ip=x pcmk_host_list="a b"'), /which single node/],
      [device('fence_apc params plug=1 pcmk_host_list="a b"'), /which single node/],
      [device("fence_apc params pcmk_host_map=a:1,b:2"), /not a list of NODE:PLUG/],
      [device("fence_apc params pcmk_host_list=c"), /belongs to no data node/],
      [device("fence_apc params action=on"), /neither off nor reboot/],
      [device("fence_apc meta target-role=Stopped"), /was stopped/],
      [`${IPMI}property stonith-enabled=false`, /fencing was disabled/],
      [`${PDUS}${device("external/rackpdu")}fencing_topology pdu1,f`, /not all of its devices/],
      [`${PDUS}fencing_topology attr:rack=1 pdu1,pdu2`, /only a level for the name/],
      [`${PDUS}fencing_topology c: pdu1,pdu2`, /applies to no data node/],
    ] as const
  ) {
    const result = crm(text);
    assert.match(topOf(result), reason, text);
    assert.match(topOf(result), /add a witness/, text);
    assert.doesNotMatch(result, /\.fence\]\]/, text);
  }
});

Deno.test("import: external/ipmi becomes the agent ipmilan", () => {
  const plugin = (node: string, rest: string) =>
    `primitive f${node} stonith:external/ipmi params hostname=${node} ipaddr=${node}-bmc ${rest}\n`;
  const text = plugin("a", "userid=u passwd=p interface=lanplus priv=OPERATOR") +
    plugin("b", "passwd=/etc/p passwd_method=file");
  assert.deepEqual(fencesOf(crm(text)), [
    ["ipmilan ip=a-bmc username=u password=p lanplus=1 privlvl=operator reboot"],
    ["ipmilan ip=b-bmc password=@/etc/p reboot"],
  ]);
  const haCf = "node a b\nstonith_host b external/ipmi a x u p lan\n" +
    "stonith_host a external/ipmi b y u p lanplus\n";
  assert.deepEqual(fencesOf(importedWith(SERVERS, haCf, haCf, "a 192.0.2.3/24\n")), [
    ["ipmilan ip=x username=u password=p reboot"],
    ["ipmilan ip=y username=u password=p lanplus=1 reboot"],
  ]);
});

Deno.test("import: with a witness, only a group on a shared disk requires fencing", () => {
  const disk = "primitive san Filesystem params device=/dev/sdb1 directory=/srv fstype=xfs\n";
  const text = crm(IPMI + disk, WITNESS);
  const { cluster, groups } = parseConfig(text, "").config!;
  assert.equal(cluster.quorum, "majority");
  assert.deepEqual(groups.filter((each) => each.requiresFence).map(({ name }) => name), ["san"]);
  assert.match(topOf(crm(IPMI, WITNESS)), /a failover fences no node unless/);
  const unfenced = crm(disk, WITNESS);
  assert.deepEqual(errorsOf(unfenced), []);
  assert.match(topOf(unfenced), /give each data node a fence and set requires_fence/);
});

Deno.test("import: options supply or replace the fence of a node", () => {
  const given = (...texts: string[]) => ({ fenceAgents: fenceAgentsOf(texts) });
  const text = crm(IPMI, given("b=redfish,ip=x,password=@/etc/p"));
  assert.deepEqual(fencesOf(text)[1], ["redfish ip=x password=@/etc/p off"]);
  assert.match(topOf(text), /"primitive ipmi-b": an option of the import replaces it/);
  assert.deepEqual(fencesOf(crm(IPMI, { fence: "/bin/off" })), [["/bin/off a"], ["/bin/off b"]]);
  assert.deepEqual(fencesOf(crm(IPMI, { survivor: true })), [[], []]);
  assert.match(topOf(crm("", given("a=redfish"))), /b cannot be fenced.*\n.*add a witness/);
  assert.throws(() => given("a=redfish,sesame"), /use the form SERVER=AGENT/);
  assert.throws(() => crm("", given("c=redfish")), /one of the data nodes a, b$/);
  assert.throws(() => crm("", { ...given("a=redfish"), survivor: true }), /cannot be combined/);
});

Deno.test("import: a group that writes to a network file system keeps its fence", () => {
  // Breaks when only block devices count as shared storage.
  const result = (mount: string) =>
    imported(`node 1: a\nnode 2: b\nnode 3: c
primitive pdu stonith:fence_apc params ip=203.0.113.5 pcmk_host_map="a:1;b:2;c:3"
primitive books Filesystem params directory=/srv ${mount}\n`);
  for (const mount of ["device=filer:/x fstype=nfs4", "device=//filer/x fstype=cifs"]) {
    assert.match(result(mount), /^requires_fence = true/m);
    assert.doesNotMatch(result(mount), /you can remove/);
  }
  for (const mount of ["device=filer:/x fstype=nfs options=ro", "device=none fstype=tmpfs"]) {
    assert.doesNotMatch(result(mount), /^requires_fence/m);
  }
  assert.match(
    imported("a Filesystem::filer:/x::/srv::nfs"),
    /\/srv of group \w+ is a network file/,
  );
});

Deno.test("import: a resource agent reads the file in which cibsecret keeps its password", () => {
  const text = crm(
    'primitive db ocf:heartbeat:mysql params test_user=u test_passwd="lrm://"',
    WITNESS,
  );
  const file = "/var/lib/pacemaker/lrm/secrets/db/test_passwd";
  const { groups } = parseConfig(text, "f").config!;
  const agent = groups.flatMap(({ resources }) => resources).find((it) => it.kind === "ocf")!;
  assert.deepEqual([agent.parameters, agent.parameterFiles], [{ test_user: "u" }, {
    test_passwd: file,
  }]);
});
