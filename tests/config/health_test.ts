/** The key `health` of a resource. */
import assert from "node:assert/strict";
import { missesHangs } from "../../src/config/constraints/hang_checks.ts";
import { planRehearsal } from "../../src/config/constraints/rehearsal_plan.ts";
import { diffConfigs } from "../../src/config/changes/diff.ts";
import { parseConfig } from "../../src/config/parse.ts";
import { diffLines } from "./diff_lines.ts";

const NGINX = 'kind = "systemd", unit = "nginx"';
const PROCESS = 'kind = "process", name = "p", command = ["/bin/p"]';
const COMMAND = 'kind = "command", name = "c", start = ["/bin/c"], stop = ["/bin/c"]';

function parse(resource: string, more = "") {
  const nodes = [1, 2, 9].map((n) => `[nodes.n${n}]\nlinks = ["udp://192.0.2.${n}:6940"]\n`);
  const group = `[groups.web]\nresources = [{ ${resource} }, "ip:192.0.2.3/24"]\n${more}\n`;
  const { config, problems } = parseConfig(
    `[cluster]\nname = "t"\n${nodes.join("")}${group}`,
    "/t",
  );
  const messages = problems.map(({ message }) => message).filter((it) => !/one link/.test(it)).join(
    "\n",
  );
  return { config: config!, messages, resource: config?.groups[0]?.resources[0] };
}

const checkOf = (settings: string) => parse(`${NGINX}, ${settings}`).resource?.healthCheck;

Deno.test("health is a command or a URL, and needs three failures unless fall is set", () => {
  assert.deepEqual(checkOf('health = ["/bin/ask"]'), { command: ["/bin/ask"], fall: 3 });
  assert.deepEqual(
    checkOf('health = "ldaps://localhost", fall = 1'),
    { url: "ldaps://localhost", address: "127.0.0.1", port: 636, fall: 1 },
  );
  assert.deepEqual(
    checkOf('health = "https://shop.example"'),
    { url: "https://shop.example/", port: 443, fall: 3 },
  );
  const guest = parse('kind = "vm", name = "g", health = "http://192.0.2.50/"');
  assert.equal(guest.resource!.healthCheck!.fall, 60, "a reboot of the guest is no failure");
  assert.equal(checkOf('health = "smtp://192.0.2.3"')!.interval, 30_000);
  assert.equal(
    checkOf('health = "smtp://192.0.2.3", monitor_interval = "9s"')!.interval,
    undefined,
  );
});

Deno.test("a process keeps its released form of a command, and a URL makes it monitored", () => {
  const { resource } = parse(`${PROCESS}, health = ["/bin/ask"]`);
  assert.deepEqual([resource!.kind === "process" && resource!.health], [["/bin/ask"]]);
  assert.ok(!("healthCheck" in resource!), "the hash of the file must not change");
  for (const kind of [PROCESS, COMMAND]) {
    assert.equal(parse(`${kind}, health = "redis://localhost"`).resource!.monitorInterval, 5000);
  }
});

Deno.test("a health check that cannot work is refused, and one of another machine is questioned", () => {
  const messageOf = (settings: string) => parse(`${NGINX}, ${settings}`).messages;
  assert.match(messageOf('health = "curl http://localhost/"'), /must be an array/);
  assert.match(messageOf('health = "gopher://localhost"'), /the schemes are tcp, http/);
  assert.match(messageOf('health = "mysql://me:secret@localhost"'), /^a URL cannot log in/);
  assert.match(messageOf('health = "http://0.0.0.0/"'), /unspecified address/);
  assert.match(
    messageOf('health = ["/bin/ask"], monitor_interval = "0s"'),
    /disables health checks/,
  );
  assert.match(messageOf('health = "http://192.0.2.1/"'), /not an address of the group/);
  assert.equal(messageOf('health = "http://192.0.2.3/"'), "");
});

Deno.test("adding a health check restarts nothing, and its secrets are not shown", () => {
  for (const kind of [NGINX, PROCESS, COMMAND]) {
    const [before, after] = ["", ', health = "http://localhost/?token=1"']
      .map((more) => parse(kind + more).config);
    assert.equal(diffConfigs(before!, after!, "n1").groups, undefined, kind);
    assert.match(diffLines(before!, after!, "n1").live.join(), /health .*"http:\/\/localhost\/…"/);
  }
});

Deno.test("a volume accepts a health check, which restarts nothing when it is added", () => {
  const volume = (shared: boolean) =>
    `[volumes.v]\nsize = "8MiB"\nshared = ${shared}\n` +
    [1, 2].map((n) => `replicas.n${n} = { disk = "/v", address = "192.0.2.${n}:7790" }\n`).join("");
  for (const shared of [false, true]) {
    const [before, after] = ["", ', health = ["/bin/ask"]']
      .map((more) => parse(`kind = "volume", volume = "v"${more}`, volume(shared)));
    assert.ok(after!.config, after!.messages);
    assert.deepEqual(after!.resource!.healthCheck, { command: ["/bin/ask"], fall: 3 });
    assert.equal(after!.resource!.monitorInterval, 5000);
    assert.equal(diffConfigs(before!.config, after!.config, "n1").groups, undefined);
    assert.deepEqual(after!.config.groups[1], before!.config.groups[1], "the Primary is not asked");
  }
});

Deno.test("a hang is noticed by a health check, or by an endpoint that needs an answer", () => {
  const misses = (resource: string, more?: string) =>
    missesHangs(parse(resource, more).config.groups[0]!);
  assert.ok(misses(NGINX));
  assert.ok(misses(NGINX, 'endpoint = "tcp://192.0.2.3:80"'));
  assert.ok(!misses(NGINX, 'endpoint = ["tcp://192.0.2.3:80", "ldap://192.0.2.3"]'));
  assert.ok(!misses(`${NGINX}, health = ["/bin/ask"]`));
  assert.ok(misses(`${NGINX}, health = "tcp://localhost:80"`));
  assert.ok(!misses('kind = "ip", address = "192.0.2.4/24"'));
});

Deno.test("a rehearsal leaves out a health check whose address is outside the sandbox", () => {
  const planOf = (host: string) =>
    planRehearsal(parse(`${NGINX}, health = "http://${host}/"`).config.groups[0]!);
  for (const host of ["localhost", "192.0.2.3", "shop.example"]) {
    assert.ok(planOf(host).steps[0]!.resource.healthCheck, host);
  }
  const { steps, omitted } = planOf("192.0.2.1");
  assert.equal(steps[0]!.resource.healthCheck, undefined);
  assert.deepEqual(omitted.map(({ id }) => id), ["health of systemd:nginx"]);
});
