import assert from "node:assert/strict";
import {
  answerErrors,
  type Answers,
  combinationErrors,
  configurationOf,
} from "../../src/cli/init/answers.ts";
import { replicasFor } from "../../src/cli/add/placement.ts";
import { monitoringNotes } from "../../src/cli/init/monitoring.ts";
import { writeFiles } from "../../src/cli/init/this_machine.ts";
import { shellLine } from "../../src/base/quote.ts";
import { configOf } from "../config/sample.ts";
import { sh } from "../shell.ts";
import { NODES, withMachines } from "./machines.ts";

const GOOD: Answers = {
  file: "/etc/bascule/bascule.toml",
  paths: {},
  servers: ["a.example.org=192.0.2.1,2001:db8::1", "b 192.0.2.2 2001:db8::2"],
  witnessNode: "w=192.0.2.9",
  disks: ["/dev/none"],
  size: "1GiB",
  mount: "/srv",
  services: ["nginx", "lsb:cron"],
  addresses: ["192.0.2.3/24"],
};
const configWith = (change: Partial<Answers>) => configOf(configurationOf({ ...GOOD, ...change }));

// Breaks when the loss of one network stops replication, or replication competes with the clients.
Deno.test("a new volume has an address on each common network, and the clients' comes last", () => {
  const servers = ["a=192.0.2.1,198.51.100.1,203.0.113.1", "b=192.0.2.2,198.51.100.2"];
  const hostsOf = (addresses: string[]) =>
    configWith({ servers, addresses }).volumes[0]!.replicas
      .map((first) => [first, ...first.more ?? []].map(({ host }) => host).join());
  assert.deepEqual(hostsOf([]), ["198.51.100.1,192.0.2.1", "198.51.100.2,192.0.2.2"]);
  assert.deepEqual(hostsOf(["192.0.2.3/24"]), hostsOf([]));
  assert.equal(hostsOf(["198.51.100.3/24"])[0], "192.0.2.1,198.51.100.1");

  const text = configurationOf({ ...GOOD, servers });
  const added = (text: string) => {
    const config = configOf(text);
    return replicasFor(config, config.nodes[1]!, undefined, [])[0]!.addresses;
  };
  assert.deepEqual(added(text), ["198.51.100.2:6942", "192.0.2.2:6942"]);
  const ownCable = text.replace(/\["198\.51\.100\.(\d):6941", [^\]]*\]/g, '"10.0.0.$1:6941"');
  assert.deepEqual(added(ownCable), ["10.0.0.2:6942", "198.51.100.2:6942", "192.0.2.2:6942"]);
});

Deno.test("init generates a valid configuration for each quorum mode", () => {
  const { groups, volumes } = configWith({});
  assert.deepEqual(groups[0]!.resources.map(({ kind }) => kind), [
    "volume",
    "mount",
    "systemd",
    "lsb",
    "ip",
  ]);
  assert.equal(volumes[0]!.replicas[1]!.host, "2001:db8::2");
  const alone = { witnessNode: undefined };
  assert.equal(configWith({ ...alone, survivor: true }).cluster.quorum, "survivor");
  const fenceAgents = [
    "a.example.org=dummy",
    "b=ipmilan,ip=192.0.2.7,password=@/etc/x",
    "b=apc,plug=a=b",
  ];
  assert.deepEqual(
    configWith({ ...alone, fenceAgents }).nodes[1]!.fence
      .filter((method) => "agent" in method).map((
        { agent, parameters, parameterFiles },
      ) => [agent, parameters, parameterFiles]),
    [
      ["/usr/sbin/fence_ipmilan", { ip: "192.0.2.7" }, { password: "/etc/x" }],
      ["/usr/sbin/fence_apc", { plug: "a=b" }, {}],
    ],
  );
  const method = configWith({ ...alone, fence: "/off" }).nodes[1]!.fence[0]!;
  assert.deepEqual("command" in method && method.command, ["/off", "b"]);
  assert.equal(configWith({ ...alone, servers: [...GOOD.servers, "c=192.0.2.4"] }).nodes.length, 3);
});

// Breaks when only the mounts that "add" has chosen get the option.
Deno.test("init mounts the volume of a file server with sync", () => {
  const optionsFor = (...services: string[]) =>
    configWith({ services }).groups[0]!.resources.find((it) => it.kind === "mount")!.options;
  for (const server of ["smbd", "smb.service", "systemd:vsftpd", "lsb:proftpd"]) {
    assert.equal(optionsFor("nginx", server), "sync", server);
  }
  assert.equal(optionsFor("nginx", "postgresql"), undefined);
});

Deno.test("init writes the monitoring that was asked for", () => {
  const { notify, status, groups } = configWith({
    endpoint: "none",
    dashboard: ["192.0.2.0/24", "2001:db8::/64"],
    notify: ["root", "a@example.org", "slack=@/etc/url", "slack=https://example.org/?a=b"],
  });
  assert.deepEqual(notify?.channels.map(({ name }) => name), ["mail", "slack", "slack-2"]);
  assert.deepEqual([status?.listen, groups[0]!.endpoint], ["[::]:6940", undefined]);
  const [plain, checked] = configWith({
    services: ["redis", "lsb:app"],
    endpoint: "ldap://192.0.2.3",
  })
    .groups[0]!.resources.filter(({ kind }) => kind === "systemd" || kind === "lsb");
  assert.deepEqual([plain!.healthCheck, checked!.id], [undefined, "lsb:app"]);
  assert.deepEqual(Object.values(checked!.healthCheck!), ["ldap://192.0.2.3", 389, "192.0.2.3", 3]);
  for (const change of [{ services: ["mariadb"] }, { endpoint: "192.0.2.3:3306" }]) {
    assert.match(monitoringNotes(configWith(change)).join(), /mysql:\/\/ADDRESS/);
  }
});

Deno.test("the file is private, because a password may be added later", () => {
  const folder = Deno.makeTempDirSync();
  try {
    const file = `${folder}/bascule.toml`;
    const text = configurationOf({ ...GOOD, file });
    writeFiles({ ...configOf(text), file }, text);
    assert.equal(Deno.statSync(file).mode! & 0o777, 0o600);
  } finally {
    Deno.removeSync(folder, { recursive: true });
  }
});

Deno.test("init reports each invalid answer with the option that caused it", () => {
  const cases: [Partial<Answers>, RegExp][] = [
    [{ cluster: 'x"\n[y]' }, /is not a valid name.*--cluster$/],
    [{ witnessNode: "w" }, /NAME=ADDRESS.*--witness-node$/],
    [{ witnessNode: "b=192.0.2.9" }, /used twice/],
    [{ witnessNode: "w=192.0.2.9/24" }, /not an IP address/],
    [{ witnessNode: undefined }, /Specify one of --witness-node/],
    [{ survivor: true }, /only to a two-node cluster/],
    [{ disks: ["sdb"] }, /--disk$/],
    [{ size: "big" }, /--size$/],
    [{ size: undefined }, /^--size/],
    [{ addresses: ["192.0.2.3"] }, /--address$/],
    [{ endpoint: "http://192.0.2.4/" }, /not a virtual IP address.*--endpoint$/],
    [{ endpoint: "" }, /--endpoint$/],
    [
      { endpoint: "192.0.2.3:80", disks: [], mount: undefined, services: [], addresses: [] },
      /--endpoint applies/,
    ],
    [{ dashboard: ["yes"] }, /--dashboard$/],
    [{ notify: ["https://example.org/"] }, /KIND=URL.*--notify$/],
    [{ notify: ["slack=nowhere"] }, /--notify$/],
  ];
  for (const [change, expected] of cases) {
    const answers = { ...GOOD, ...change };
    assert.match([...combinationErrors(answers), ...answerErrors(answers)].join(), expected);
  }
});

Deno.test("special characters in an answer are quoted for TOML and for the shell", async () => {
  const odd = `/a "b" 'c' \\n $(d) \`e\` # é * ;`;
  assert.equal(configWith({ disks: [odd] }).volumes[0]!.replicas[0]!.disk, odd);
  assert.equal(await sh("/", shellLine("printf", "%s|", odd, "", "~", "\n")), `${odd}||~|\n|`);
});

withMachines(
  "init prints the next steps, and a second init overwrites nothing",
  async (machines) => {
    const volume = [`--disk=${machines.home}/disk`, "--size=8MiB", `--mount=${machines.home}/srv`];
    const init = () =>
      machines.bascule("a", "init", ...NODES, ...volume, `--state-dir=${machines.home}/state`);
    assert.equal((await machines.bascule("a", "init", ...NODES, "--address=x"))[0], 2);
    assert.equal(await machines.sh("ls -A a"), "");
    const [code, out, err] = await init();
    assert.equal(code, 0, err);
    assert.match(err, /warning: groups.main: mount:/);
    assert.match(out, /^ {2}bascule apply -c /m);
    const files = await machines.sh("cat a/etc/*");
    assert.match((await init()).join(), /^1,.*already exists/);
    await machines.sh("rm a/etc/bascule.toml; /sbin/mkfs.ext4 -q a/disk 8M");
    const [, again] = await init();
    assert.match(again, /The disk contains .*ext/);
    const apply = `${
      again.match(/^ {2}bascule apply --adopt .*/m)
    } ${machines.ssh} --json --dry-run`;
    const [, plan] = await machines.on("a", "sh", "-ec", apply);
    assert.match(plan, /keep the data on .* as the new volume data/);
    assert.match(plan, /there is no systemd or OpenRC/);
    assert.equal(await machines.sh("find b w -mindepth 1"), "");
    assert.equal(await machines.sh("cat a/etc/*"), files);
  },
);

withMachines(
  "init prompts on a terminal, and asks again after an invalid answer",
  async (machines) => {
    const init = shellLine(
      "script",
      "-qec",
      shellLine("bascule", "init", "-c", machines.file),
      "/dev/null",
    );
    const type = (...lines: string[]) =>
      machines.on("a", "sh", "-c", `${shellLine("printf", "%s\n", ...lines)} | ${init}`);
    assert.match((await type("web", "\x04")).join(), /^1,.*No files were written/s);
    const said = await type(
      "",
      "a=192.0.2.1",
      "b=x",
      "b=192.0.2.2",
      "",
      "",
      "survivor",
      "",
      "",
      "192.0.2.3/24",
      "192.0.2.4:80",
      "192.0.2.3:80",
      "192.0.2.0/24",
      "ntfy=https://example.org/topic",
    );
    assert.match(said.join(), /^0,.*"x" is not an IP address/s);
    const { cluster, groups, status } = configOf(await machines.sh("cat a/etc/bascule.toml"));
    assert.deepEqual([groups[0]!.endpoint?.url, status?.port], ["tcp://192.0.2.3:80", 6940]);
    assert.equal(await machines.sh("stat -c %a a/etc/bascule.toml"), "600\n");
    assert.deepEqual([cluster.name, cluster.quorum, groups[0]!.prefer], ["main", "survivor", [
      "a",
      "b",
    ]]);
  },
);

withMachines(
  "init --witness fetches the configuration and the key only on the witness",
  async (machines) => {
    await machines.bascule("a", "init", ...NODES);
    const fetch = async (name: string) =>
      (await machines.bascule(name, "init", "--witness", "--from=a", machines.ssh)).join();
    await machines.sh(
      "echo hostname small | tee b.boot >w.boot; echo ip address flush lo >>b.boot",
    );
    assert.match(await fetch("b"), /^2,.*in place of w:\n {2}\[nodes.small\]/);
    assert.match(await fetch("w"), /^0,.*witness of cluster main.*set-hostname w/s);
    assert.equal(await machines.sh("diff -r a w; ls -A b; stat -c %a w/etc/key"), "600\n");
  },
);

Deno.test("init accepts a host name for the witness, and its deadtime suits a distant one", () => {
  const named = { witnessNode: "w=vote.example.org" };
  assert.deepEqual(answerErrors({ ...GOOD, ...named }), []);
  assert.equal(configWith(named).nodes[2]!.links[0]!.address, "udp://vote.example.org:6940");
  assert.deepEqual([named, {}].map((each) => configWith(each).cluster.deadtime), [3000, 3000]);
});
