/** `[providers.NAME]`, and the resources that use a provider. */
import assert from "node:assert/strict";
import { diffConfigs } from "../../src/config/changes/diff.ts";
import { digestOf } from "../../src/protocol/layout.ts";
import { addressOfAgent } from "../../src/resource/guard/script_address.ts";
import { referencedFiles } from "../../src/resource/host/named_files.ts";
import { configOf, edited, problemsOf, SAMPLE } from "./sample.ts";

const HETZNER = 'kind = "hetzner"\ntoken_file = "/etc/t"\nservers = { a = 1, b = 2 }';
const AWS = 'kind = "aws"\nregion = "eu-west-1"\ncredentials_file = "/etc/t"\n' +
  'interfaces = { a = "eni-1", b = "eni-2" }';
const COMMAND = 'kind = "command"\nclaim = ["/opt/claim", "hunter2"]\nholder = ["/opt/holder"]';
const ip = (address = "192.0.2.3/24", more = "") =>
  `{ kind = "ip", address = "${address}", provider = "cloud"${more} }`;
const external = (address: string) =>
  `{ kind = "external", address = "${address}", provider = "cloud" }`;
const file = (provider: string, resources = ip()) =>
  `${edited(['"ip:192.0.2.3/24"', resources])}[providers.cloud]\n${provider}\n`;
const served = (provider: string, ...addresses: string[]) =>
  file(provider, `${addresses.map(external)}, "systemd:web"`);

Deno.test("a provider that cannot work is refused with one message", () => {
  const cases: [string, RegExp][] = [
    [file(HETZNER.replace("hetzner", "azure")), /write "hetzner" or/],
    [file(HETZNER.replace(", b = 2", "")), /add b to providers.cloud.servers/],
    [file(HETZNER.replace("2", "1")), /also the ID of a/],
    [file(`${HETZNER}\ntoken = "hunter2"`), /token_file/],
    [file(`${HETZNER}\nendpoint = "https://u:hunter2@api.example"`), /without a login/],
    [file(`${HETZNER}\nendpoint = "http://api.example"`), /without encryption/],
    [file(HETZNER, '"ip:192.0.2.3/24"'), /no resource uses/],
    [file(HETZNER, ip(undefined, ', route_tables = ["rtb-1"]')), /kind = "aws"/],
    [file(HETZNER, ip(undefined, ', mac = "02:00:00:00:00:01"')), /MAC/],
    [
      `${file(HETZNER, ip("fd00::1/64"))}[groups.b]\nresources = [${ip("fd00::2/64")}]`,
      /Floating IP/,
    ],
    [served(HETZNER, "203.0.113.7"), /use kind = "ip"/],
    [file(AWS.replace("eni-1", "i-1")), /network interface/],
    [file(AWS, ip("fd00::1/64")), /needs route_tables/],
    [file(AWS, external("203.0.113.7")), /add the service/],
    [served(AWS, "www.example.org"), /IPv4/],
    [served(AWS, "203.0.113.7", "203.0.113.8"), /public address of eni-1/],
    [served(COMMAND, "www.example.org", "WWW.example.org."), /already used/],
    [served(COMMAND, "203.0.113.7/32"), /without a prefix/],
    [file(COMMAND.replace("/opt/", "")), /absolute/],
  ];
  for (const [text, expected] of cases) {
    const [first = "", ...others] = problemsOf(text);
    assert.match(first, expected);
    assert.doesNotMatch(first, /hunter2/);
    assert.deepEqual(others, []);
  }
  const pair = file(HETZNER).replace("majority", "survivor").replace(/\[nodes.w\]\n.*\n.*/, "");
  assert.match(problemsOf(pair).join(), /both nodes would claim/);
});

Deno.test("a provider disables the probe, and probe = true does not change the hash", () => {
  assert.partialDeepStrictEqual(configOf(file(AWS)).groups[0]!.resources[2], { probe: false });
  const probed = '{ kind = "ip", address = "192.0.2.3/24", probe = true }';
  assert.equal(configOf(edited(['"ip:192.0.2.3/24"', probed])).hash, configOf(SAMPLE).hash);
});

Deno.test("a changed provider is applied without a restart, and its arguments are not shown", () => {
  const found = diffConfigs(configOf(file(COMMAND)), configOf(file(HETZNER)), "a");
  assert.deepEqual([found.restart, found.refused, found.groups], [[], [], undefined]);
  assert.deepEqual(new Set(found.live.map(({ section }) => section)), new Set(["providers"]));
  assert.doesNotMatch(JSON.stringify(found), /hunter2/);
});

Deno.test("an address has one reservation, whether it is local or external", () => {
  const digest = (text: string) => digestOf(configOf(text).groups[0]!.resources[2]!);
  assert.equal(digest(served(AWS, "192.0.2.3")), digest(SAMPLE));
});

Deno.test("the files of a provider are copied to the nodes that can run the group", () => {
  const files = referencedFiles(configOf(file(`${COMMAND}\ncredentials_file = "/etc/t"`)));
  assert.deepEqual(files.map(({ kind, path, nodes }) => `${kind} ${path} ${nodes}`), [
    "secret /etc/t a,b",
    "script /opt/claim a,b",
    "script /opt/holder a,b",
  ]);
});

Deno.test("the guard knows the address of aws-vpc-move-ip under both of its names", () => {
  for (const name of ["ip", "address"]) {
    assert.equal(addressOfAgent("aws-vpc-move-ip", { [name]: "192.0.2.3" }), "192.0.2.3");
  }
});
