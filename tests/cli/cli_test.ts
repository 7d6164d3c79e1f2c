import assert from "node:assert/strict";
import { edited, SAMPLE } from "../config/sample.ts";
import { NO_NODE } from "./program.ts";

const MAIN = new URL("../../main.ts", import.meta.url).pathname;
const EXAMPLE = new URL("../../config/bascule.toml", import.meta.url).pathname;

interface Ended {
  readonly code: number;
  readonly out: string;
  readonly err: string;
}

/** Runs the program as a user does. */
function bascule(...args: string[]): Promise<Ended> {
  return basculeIn({}, ...args);
}

/** Runs the program with these variables in its environment. */
async function basculeIn(env: Record<string, string>, ...args: string[]): Promise<Ended> {
  const { code, stdout, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", "-A", "--quiet", MAIN, ...args],
    stdin: "null",
    env: { NO_COLOR: "1", ...env },
  }).output();
  const decode = (bytes: Uint8Array) => new TextDecoder().decode(bytes);
  return { code, out: decode(stdout), err: decode(stderr) };
}

/** Registers a test that gets a temporary directory. */
function test(name: string, body: (directory: string) => Promise<void>): void {
  Deno.test(`command line: ${name}`, async () => {
    const directory = await Deno.makeTempDir({ prefix: "bascule-cli-" });
    try {
      await body(directory);
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  });
}

/** Writes the sample, with its key file in the directory, and returns the path. */
async function writeSample(directory: string, edit: (text: string) => string = (text) => text) {
  const file = `${directory}/bascule.toml`;
  const text = SAMPLE.replace("/etc/bascule/key", `${directory}/key`);
  await Deno.writeTextFile(file, edit(text));
  return file;
}

test("check accepts a valid configuration and key file, and exits 0", async (directory) => {
  const file = await writeSample(directory);
  const made = await bascule("config", "key", `${directory}/key`);
  assert.deepEqual([made.code, made.err], [0, ""]);
  assert.equal((await Deno.stat(`${directory}/key`)).mode! & 0o777, 0o600);
  const { code, out, err } = await bascule("check", "-c", file);
  assert.deepEqual([code, err], [0, NO_NODE]);
  assert.match(
    out,
    /bascule\.toml: valid; cluster web, 3 nodes, 2 volumes, 1 group, hash [0-9a-f]{12}\n$/,
  );
});

test("check warns about a missing key file, and exits 0", async (directory) => {
  const file = await writeSample(directory);
  const { code, err } = await bascule("check", "--config", file);
  assert.equal(code, 0);
  assert.equal(
    err,
    `warning: key file ${directory}/key does not exist. Copy it from another node. ` +
      `For a new cluster, create it with "bascule config key ${directory}/key"\n${NO_NODE}`,
  );
});

test("check of a key file that others can read exits 2", async (directory) => {
  const file = await writeSample(directory);
  await Deno.writeTextFile(`${directory}/key`, `1 ${"ab".repeat(32)}\n`, { mode: 0o600 });
  await Deno.chmod(`${directory}/key`, 0o644);
  const { code, out, err } = await bascule("check", "-c", file);
  assert.deepEqual([code, out], [2, ""]);
  const why = 'so other users have access to the key; change the mode with "chmod 600"';
  assert.equal(err, `${directory}/key: has mode 0644, ${why}\n`);
});

test("check validates the TLS files of exports, and reports each file once", async (directory) => {
  const files = `certificate = "${directory}/cert.pem", key = "${directory}/key.pem"`;
  const where = `{ address = "tcp://127.0.0.1:10809", anonymous = true, tls = { ${files} } }`;
  const file = await writeSample(
    directory,
    (text) => text.replaceAll(/^size = .*$/gm, (line) => `${line}\nexport = ${where}`),
  );
  await bascule("config", "key", `${directory}/key`);
  const absent = await bascule("check", "-c", file);
  assert.equal(absent.code, 0);
  assert.equal(
    absent.err,
    ["cert", "key"].map((name) =>
      `warning: ${directory}/${name}.pem does not exist; every node that can serve the volume needs this file\n`
    ).join("") + NO_NODE,
  );
  await Deno.writeTextFile(`${directory}/cert.pem`, "no certificate\n");
  const bad = await bascule("check", "-c", file);
  assert.deepEqual([bad.code, bad.out], [2, ""]);
  assert.match(bad.err, /cert\.pem contains no certificate in PEM format; put the server cert/);
});

test("check and run fail without OpenSSL on a node that has a TLS export", async (directory) => {
  const where = `{ address = "tcp://127.0.0.1:10809", tls = { psk = "${directory}/psk" } }`;
  const file = await writeSample(
    directory,
    (text) => text.replace('size = "512MiB"', `size = "512MiB"\nexport = ${where}`),
  );
  await bascule("config", "key", `${directory}/key`);
  await Deno.writeTextFile(`${directory}/psk`, `alice:${"ab".repeat(16)}\n`, { mode: 0o600 });
  // Make the dynamic loader find an empty file instead of the library.
  await Deno.writeTextFile(`${directory}/libssl.so.3`, "");
  const without = { LD_LIBRARY_PATH: directory };
  const told =
    "volumes.logs.export: TLS requires OpenSSL 3, but libssl.so.3 was not found. Install the " +
    "package libssl3 (Fedora: openssl-libs)\n";

  const checked = await basculeIn(without, "check", "-c", file, "--node", "a");
  assert.deepEqual([checked.code, checked.err], [2, told]);
  const run = await basculeIn(without, "run", "-c", file, "--node", "a");
  assert.deepEqual([run.code, run.err], [2, `${file}: ${told}`]);
  // A witness needs no TLS, and a machine outside the cluster gets only a warning.
  assert.doesNotMatch(
    (await basculeIn(without, "check", "-c", file, "--node", "w")).err,
    /OpenSSL/,
  );
  const elsewhere = await basculeIn(without, "check", "-c", file);
  assert.deepEqual([elsewhere.code, elsewhere.err], [0, `warning: ${told}${NO_NODE}`]);
  assert.doesNotMatch((await bascule("check", "-c", file, "--node", "a")).err, /OpenSSL/);
});

test("check reports fence programs that are missing on this machine", async (directory) => {
  const file = `${directory}/bascule.toml`;
  const text = edited(
    ['"majority"', '"fencing"'],
    [`[nodes.w]\nwitness = true\nlinks = ["udp://192.0.2.9:6940"]\n`, ""],
    ["[nodes.a]", '[nodes.a]\nfence = { command = ["/nowhere/power", "a"] }'],
    ["[nodes.b]", '[nodes.b]\nfence = { command = ["/bin/true", "b"] }'],
  );
  await Deno.writeTextFile(file, text);
  const { code, err } = await bascule("check", "-c", file);
  assert.equal(code, 0, err);
  assert.match(err, /nodes\.a\.fence: \/nowhere\/power is missing or not executable on/);
  assert.ok(!err.includes("/bin/true"));
});

test("report prints its sections and redacts the secrets in the configuration", async (directory) => {
  const secrets = [
    '"/usr/sbin/thing", "--password", "hunter2"',
    'environment = { TOKEN = "hunter2" }',
    '{ kind = "ocf", agent = "heartbeat:mysql", parameters = { test_passwd = "hunter2" } }',
  ] as const;
  const thing = `{ kind = "process", name = "thing", command = [${secrets[0]}], ${secrets[1]} }`;
  const file = await writeSample(directory, () =>
    edited(["/etc/bascule/key", `${directory}/key`], [
      '"ip:192.0.2.3/24"',
      `${thing}, ${secrets[2]}`,
    ]) + '[notify.channels.chat]\nkind = "slack"\nurl = "https://example.org/hunter2"\n');
  const { code, out } = await bascule("report", "-c", file, "--node", "a");
  assert.equal(code, 0, out);
  for (const part of ["version", "status", "check", "events --last 1000"]) {
    assert.ok(out.includes(`== bascule ${part}\n`), part);
  }
  assert.match(out, /"\/usr\/sbin\/thing",\n +"…",\n +"…"\n/);
  assert.match(out, /== uname -a\nLinux /);
  assert.ok(!out.includes("hunter2"), "the report reveals a secret");
});

test("report redacts secrets in error messages, the state of the unit and mount options", async (directory) => {
  // This imitates the process list of `systemctl status`, and its excerpt of the journal.
  const tree =
    "  CGroup: /system.slice/bascule.service\n   ├─ 812 /usr/sbin/thing --password hunter2";
  const systemctl = `${directory}/systemctl`;
  const journal = 'case "$*" in *--lines=0*) ;; *) echo "login failed with hunter2" ;; esac';
  await Deno.writeTextFile(systemctl, `#!/bin/sh\necho "${tree}"\n${journal}\n`, { mode: 0o755 });
  const report = async (resource: string) => {
    const file = await writeSample(directory, () => edited(['"ip:192.0.2.3/24"', resource]));
    const env = { PATH: `${directory}:${Deno.env.get("PATH")}` };
    const { code, out } = await basculeIn(env, "report", "-c", file, "--node", "a");
    assert.equal(code, 0, out);
    assert.match(out, /├─ 812 \/usr\/sbin\/thing …\n/);
    assert.ok(!out.includes("hunter2"), out);
    return out;
  };
  const out = await report(`{ kind = "process", name = "x", command = "/bin/x -p hunter2" }`);
  assert.match(out, /:\d+:\d+: groups\.web\.resources\[2\]\.command: a command must be an array/);
  const share = `path = "/mnt", device = "/dev/sdz", options = "user=x,password=hunter2,ro"`;
  assert.match(await report(`{ kind = "mount", ${share} }`), /"user=x,password=…,ro"/);
});

test("check warns of serial lines that this node lacks", async (directory) => {
  const cable = (end: number) => `"udp://198.51.100.${end}:6940"`;
  const file = await writeSample(directory, () =>
    edited(
      [cable(1), '"serial:/dev/ttyNONE"'],
      [cable(2), '"serial:/dev/null"'],
    ));
  const { code, err } = await bascule("check", "-c", file, "--node", "a");
  assert.equal(code, 0, err);
  assert.match(err, /link serial:\/dev\/ttyNONE: the device does not exist/);
  assert.ok(!(await bascule("check", "-c", file, "--node", "b")).err.includes("link serial"));
});

test("check --host treats missing prerequisites as errors", async (directory) => {
  const file = await writeSample(directory);
  const keyless = await bascule("check", "-c", file, "--node", "a", "--host");
  assert.equal(keyless.code, 2);
  assert.match(keyless.err, /^key file \S+ does not exist\. .* "bascule config key/);
  assert.match((await bascule("check", "-c", file, "--host")).err, /is not a node of the cluster/);
  await bascule("config", "key", `${directory}/key`);
  const elsewhere = await bascule("check", "-c", file, "--node", "a");
  assert.equal(elsewhere.code, 0, elsewhere.err);
  const lacks = "volumes.data.replicas.a: /dev/sdb does not exist on a";
  const address = "nodes.a.links[0]: no interface on a has the address 192.0.2.1. Bring";
  for (const text of [lacks, address]) assert.ok(elsewhere.err.includes(`warning: ${text}`), text);
  const strict = await bascule("check", "-c", file, "--node", "a", "--host");
  assert.equal(strict.code, 2);
  assert.ok(strict.err.startsWith(address), strict.err);
  await writeSample(directory, (text) => text.replace("192.0.2.9", "127.0.0.1"));
  const whole = await bascule("check", "-c", file, "--node", "w", "--host");
  assert.deepEqual([whole.code, whole.err], [0, ""]);
});

test("check warns about missing services only on nodes that can run their group", async (directory) => {
  const file = await writeSample(directory, () =>
    edited(
      ["/etc/bascule/key", `${directory}/key`],
      [
        '"ip:192.0.2.3/24"',
        `{ kind = "lsb", script = "${directory}/none" }, "heartbeat:None::1", "ocf:none:None"`,
      ],
    ));
  const { code, err } = await bascule("check", "-c", file, "--node", "a");
  assert.equal(code, 0, err);
  for (
    const finding of [
      `groups.web: lsb:${directory}/none: on a, cannot find the executable ${directory}/none`,
      "groups.web: heartbeat:None::1: on a, cannot find the executable None in /etc/ha.d",
      "groups.web: ocf:None: on a, cannot find the resource agent ",
    ]
  ) assert.ok(err.includes(`warning: ${finding}`), err);
  assert.ok(!(await bascule("check", "-c", file, "--node", "w")).err.includes("groups.web:"));
});

test("check warns of programs and interfaces that this node lacks", async (directory) => {
  const file = await writeSample(directory, () =>
    edited(
      ["/etc/bascule/key", `${directory}/key`],
      [
        '"ip:192.0.2.3/24"',
        `{ kind = "ip", address = "192.0.2.3/24", interface = "none7" },
         { kind = "command", name = "c", start = ["/usr/bin/none", "x"], stop = ["/srv/of-a-volume"] }`,
      ],
    ));
  const { code, err } = await bascule("check", "-c", file, "--node", "a");
  assert.equal(code, 0, err);
  assert.match(
    err,
    /groups\.web: ip:192\.0\.2\.3\/24: on a, interface none7 does not exist/,
  );
  assert.match(
    err,
    /groups\.web: command:c: on a, cannot find the executable \/usr\/bin\/none\./,
  );
  assert.doesNotMatch(err, /of-a-volume/);
});

test("volume create creates the state directory if the metadata is stored in it", async (directory) => {
  const file = await writeSample(
    directory,
    (text) =>
      text.replace(/^a = \{.*$/m, (line) =>
        line.replace(
          /disk = "[^"]*"/,
          `disk = "${directory}/disk", meta_disk = "${directory}/state/m"`,
        )),
  );
  const made = await bascule(
    "volume",
    "create",
    "data",
    "-c",
    file,
    "--node",
    "a",
    "--state-dir",
    `${directory}/state`,
  );
  assert.deepEqual([made.code, made.err], [0, ""]);
  assert.equal((await Deno.stat(`${directory}/state`)).mode! & 0o777, 0o700);
});

test("check shows every problem with file, line and column, and exits 2", async (directory) => {
  const file = await writeSample(
    directory,
    (text) => text.replace('"1s"', '"90"').replace("quorum", "quorums").replace('"20GiB"', "20"),
  );
  const { code, out, err } = await bascule("-c", file, "check");
  assert.deepEqual([code, out], [2, ""]);
  assert.deepEqual(err.split("\n"), [
    `${file}:5:12: cluster.deadtime: "90" has no unit; write "90ms" or "90s"`,
    `${file}:6:1: cluster.quorums: unknown key; did you mean "quorum"?`,
    `${file}:17:8: volumes.data.size: "20" has no unit; write "20GiB" or "20MiB"`,
    `${file}: 3 errors; the key file was not checked`,
    "",
  ]);
});

test("check of a file that is absent, too long or not text exits 2", async (directory) => {
  const absent = await bascule("check", "-c", `${directory}/absent`);
  assert.equal(absent.code, 2);
  assert.match(absent.err, /^\S+\/absent: no such file; specify the .* with --config\n/);
  await Deno.writeFile(`${directory}/binary`, new Uint8Array([0xff, 0xfe, 0x00]));
  const binary = await bascule("check", "-c", `${directory}/binary`);
  assert.equal(binary.code, 2);
  assert.match(binary.err, /^\S+\/binary: the file is not UTF-8 text; save it as UTF-8\n/);
  await Deno.writeFile(`${directory}/long`, new Uint8Array((1 << 20) + 1));
  const long = await bascule("check", "-c", `${directory}/long`);
  assert.equal(long.code, 2);
  assert.match(
    long.err,
    /^\S+\/long: the file has more than 1048576 bytes; is this a bascule config/,
  );
});

test("check --node rejects a name that is not a node of the cluster", async (directory) => {
  const file = await writeSample(directory);
  const known = await bascule("check", "--node", "b", "-c", file);
  assert.equal(known.code, 0);
  const unknown = await bascule("--node", "c", "check", "-c", file);
  assert.equal(unknown.code, 2);
  assert.equal(
    unknown.err,
    `${file}: c is not a node of the cluster. Use --node to specify one of a, b, w\n`,
  );
});

test("check accepts the sample configuration", async () => {
  const { code, err } = await bascule("check", "-c", EXAMPLE);
  assert.equal(code, 0, err);
});

test("--runtime-dir overrides the configuration, and is made absolute", async (directory) => {
  const file = await writeSample(directory);
  const { code, err } = await bascule("check", "-c", file, "--runtime-dir", "x".repeat(120));
  assert.equal(code, 2);
  assert.match(err, /volumes\.data: socket path \/.*x{120}\/data\.sock has \d+ bytes/);
});

test("config key refuses an existing file or a missing directory, and suggests a fix", async (directory) => {
  const key = `${directory}/key`;
  assert.equal((await bascule("config", "key", key)).code, 0);
  const before = await Deno.readTextFile(key);
  const again = await bascule("config", "key", key);
  assert.equal(again.code, 1);
  const refusal = "already exists and was not changed. Specify a different file";
  assert.equal(again.err, `key file ${key} ${refusal}\n`);
  assert.equal(await Deno.readTextFile(key), before);
  const nowhere = await bascule("config", "key", `${directory}/no/key`);
  assert.equal(nowhere.code, 1);
  assert.match(nowhere.err, /because \S+\/no does not exist\. Run "mkdir -p \S+\/no"\n$/);
});

test("a usage error goes to standard error and exits 2", async () => {
  const cases: [string[], RegExp][] = [
    [[], /^Common commands:\n {2}demo /m],
    [["check", "--bogus"], /^bascule check: .*--bogus.*\nUsage: bascule check /],
  ];
  for (const [args, expected] of cases) {
    const { code, out, err } = await bascule(...args);
    assert.deepEqual([code, out], [2, ""], args.join(" "));
    assert.match(err, expected);
  }
});

test("help, version and completions go to standard output and exit 0", async () => {
  const help = await bascule("--help");
  assert.deepEqual([help.code, help.err], [0, ""]);
  for (const word of ["init", "apply", "status", "help --all"]) {
    assert.ok(help.out.includes(word), word);
  }
  assert.ok(
    help.out.split("\n").every((line) => line.length <= 100),
    "no line too long for a screen",
  );
  assert.equal((await bascule("-h")).out, help.out);
  const version = await bascule("version");
  assert.deepEqual([version.code, version.err], [0, ""]);
  assert.match(
    version.out,
    /^bascule \d+\.\d+\.\d+ \(Deno \S+, V8 \S+\) commit ([0-9a-f]{12,}(-modified)?|unknown)\n$/,
  );
  assert.match((await bascule("--version")).out, /^\d+\.\d+\.\d+\n$/);
  const completions = await bascule("completions", "bash");
  assert.equal(completions.code, 0);
  assert.match(completions.out, /complete .*bascule/);
});

test("an agent that cannot start prints the reason and the fix in one line", async (directory) => {
  const file = await writeSample(directory);
  await bascule("config", "key", `${directory}/key`);
  const node = /\[nodes\.([\w-]+)\]/.exec(SAMPLE)![1]!;
  const run = async (state: string, runtime: string) => {
    const options = ["--node", node, "--state-dir", state, "--runtime-dir", runtime];
    const { code, err } = await bascule("run", "-c", file, ...options);
    assert.equal(code, 1);
    const last = err.trimEnd().split("\n").at(-1)!;
    assert.doesNotMatch(err, /^\s+at /m, "no stack");
    return last;
  };
  const state = `${directory}/state`;
  // Use a path below a regular file, where even root cannot create a directory.
  assert.match(
    await run(`${file}/state`, `${directory}/run`),
    /^bascule: cannot store the agent's state in .*\/state .*--state-dir$/,
  );
  assert.match(
    await run(state, `${file}/run`),
    /^bascule: cannot store the agent's socket in .*\/run .*--runtime-dir$/,
  );
  await Deno.writeTextFile(`${state}/incarnation`, "x");
  assert.match(await run(state, `${directory}/run`), /incarnation is damaged: "x" .* Remove/);
});
