/** Environment variables and parameters of resource agents that come from files. */
import assert from "node:assert/strict";
import { resourceLogs } from "../../src/agent/groups/resource_logs.ts";
import type { CommandResource, OcfResource, ProcessResource } from "../../src/config/types.ts";
import { askService } from "../../src/resource/health/ask.ts";
import type { ResourceKind } from "../../src/resource/kind.ts";
import { findingsOf } from "./checks.ts";
import { referencedFiles } from "../../src/resource/host/named_files.ts";
import { CommandKind } from "../../src/resource/kinds/command.ts";
import { OcfKind } from "../../src/resource/kinds/ocf.ts";
import { ProcessKind } from "../../src/resource/kinds/process.ts";
import { maskSecrets } from "../../src/resource/output_secrets.ts";
import { isAbsence } from "../../src/resource/process/program.ts";
import { readOwnFiles } from "../../src/revisions/own_files.ts";
import { configOf, edited, problemsOf } from "../config/sample.ts";
import { until } from "../wait.ts";
import { never, numberIn, sh, testContext, TIMES, withDirectory } from "./fixtures.ts";

const PASSWORD = ' it\'s  "$HOME"\t\\n ';
const store = (path: string, text: string) => Deno.writeTextFileSync(path, text, { mode: 0o600 });
const withResource = (table: string) => edited(["resources = [", `resources = [${table}, `]);
const processWith = (keys: string) =>
  withResource(`{ kind = "process", name = "p", command = ["/bin/true"], ${keys} }`);

function commandIn(dir: string): CommandResource {
  const note = (action: string) => `echo "${action} \${PW-unset}" >>${dir}/log`;
  return {
    ...{ kind: "command", id: "command:db", ...TIMES, environmentFiles: { PW: `${dir}/pw` } },
    start: sh(`${note("start")}; touch ${dir}/on`),
    stop: sh(`${note("stop")}; rm -f ${dir}/on`),
    status: sh(`test -e ${dir}/on || exit 3; ${note("status")}`),
  };
}

const logIn = (dir: string) => [...new Set(Deno.readTextFileSync(`${dir}/log`).trim().split("\n"))];

withDirectory(
  "a process and its health command receive the exact line of a file",
  async (dir, ends) => {
    store(`${dir}/pw`, `${PASSWORD}\r\n`);
    const config: ProcessResource = {
      ...{ kind: "process", id: "process:db", ...TIMES, environment: {} },
      environmentFiles: { PW: `${dir}/pw` },
      command: sh(`printf %s "$PW" >${dir}/got; echo $$ >${dir}/pid; exec sleep 300`),
      health: sh(`printf %s "$PW" | cmp -s - ${dir}/got`),
    };
    const kind = new ProcessKind(config, testContext());
    await kind.start(never());
    ends(await numberIn(`${dir}/pid`));
    assert.equal(Deno.readTextFileSync(`${dir}/got`), PASSWORD);
    await kind.stop(never(), false);
    assert.equal(maskSecrets(`login as <${PASSWORD}> failed`, config), "login as <…> failed");
    // Breaks when a password shows because its line was trimmed, or a shell has split it into words.
    for (const line of [` it's  "$HOME"\t\\n`, `it's "$HOME" \\n`]) {
      assert.match(maskSecrets(`as ${line}`, config), /^as +…$/);
    }
  },
);

// Breaks when a file that is being edited, or was deleted, stops a healthy service or blocks its stop.
withDirectory(
  "a command uses the newest value, and the last one while the file is unusable",
  async (dir) => {
    const config = commandIn(dir);
    const kind = new CommandKind(config, testContext());
    store(`${dir}/pw`, "first\n");
    await kind.start(never());
    for (const text of ["second\n", "", "two\nlines\n"]) {
      store(`${dir}/pw`, text);
      assert.equal((await kind.monitor(never())).state, "running");
    }
    Deno.removeSync(`${dir}/pw`);
    await kind.stop(never(), false);
    assert.deepEqual(logIn(dir).filter((it) => it !== "status first"), [
      "start first",
      "status second",
      "stop second",
    ]);
    const events: string[] = [];
    resourceLogs(
      ({ text }) => events.push(text),
      "db",
      "a",
      () => ({ config: { resources: [config] }, runner: { isRetrying: false } }),
    )
      .log("warning", "first second third");
    assert.deepEqual(events, ["… … third"]);
  },
);

withDirectory("a missing file prevents a start until it appears, but not a stop", async (dir) => {
  const config = commandIn(dir);
  const kind = new CommandKind(config, testContext());
  const why = /the file \S+pw, which holds the value of PW, does not exist/;
  await assert.rejects(kind.start(never()), (error) => isAbsence(error) && why.test(`${error}`));
  await assert.rejects(kind.ready(), why);
  assert.match((await findingsOf(config)).join(), why);
  await kind.stop(never(), false);
  assert.deepEqual(logIn(dir), ["stop unset"]);
  for (const text of ["", "two\nlines"]) {
    store(`${dir}/pw`, text);
    await assert.rejects(kind.start(never()), isAbsence);
  }
  store(`${dir}/pw`, "first\n");
  await kind.ready();
  assert.deepEqual(await findingsOf(config), []);
  Deno.chmodSync(`${dir}/pw`, 0o644);
  assert.match((await findingsOf(config, [], "a")).join(), /every user on a can access/);
});

/** Installs a resource agent with these cases of its action, whose password is in `dir`. */
function agentIn(dir: string, cases: string): Disposable & { readonly config: OcfResource } {
  Deno.mkdirSync(`${dir}/resource.d/test`, { recursive: true });
  const agent = `#!/bin/sh
    case $1 in
      meta-data) echo '<parameter name="passwd" required="1"/>'; exit;;
      ${cases}
    esac
    echo "$1 $OCF_RESKEY_passwd" >>${dir}/log`;
  Deno.writeTextFileSync(`${dir}/resource.d/test/Db`, agent, { mode: 0o755 });
  const config: OcfResource = {
    ...{ kind: "ocf", id: "ocf:db", ...TIMES, provider: "test", agent: "Db", name: "db" },
    ...{ parameters: {}, parameterFiles: { passwd: `${dir}/pw` }, checkLevel: 0 },
  };
  const before = Deno.env.get("OCF_ROOT");
  Deno.env.set("OCF_ROOT", dir);
  const restore = () =>
    before === undefined ? Deno.env.delete("OCF_ROOT") : Deno.env.set("OCF_ROOT", before);
  return { config, [Symbol.dispose]: restore };
}

withDirectory("a resource agent receives a required parameter from a file", async (dir) => {
  using agent = agentIn(
    dir,
    `start) touch ${dir}/on;; stop) rm -f ${dir}/on;; *) test -e ${dir}/on || exit 7;;`,
  );
  const { config } = agent;
  const kind = new OcfKind(config, testContext());
  await assert.rejects(kind.start(never()), /holds the value of passwd, does not exist/);
  await assert.rejects(kind.ready(), /does not exist/);
  store(`${dir}/pw`, "sesame\n");
  assert.deepEqual(await findingsOf(config), []);
  await kind.start(never());
  await kind.monitor(never());
  await kind.stop(never(), false);
  assert.deepEqual(logIn(dir), ["start sesame", "monitor sesame", "stop sesame"]);
});

/** Adopts a service whose file is missing, in the order of the runner. */
async function adoptWithoutValue(kind: ResourceKind): Promise<void> {
  kind.inherit?.();
  const { state, caveat } = await kind.monitor(never());
  assert.equal(state, "running");
  assert.match(caveat?.doubt ?? "", /suspended, because .* does not exist. Restore the file on a$/);
  await kind.start(never());
}

/**
 * The checks must pass with the right password, and count again with a wrong one. An adoption reads the
 * file in the background, and a check shares a read that has begun before the file was written.
 */
async function assertChecksResume(kind: ResourceKind, path: string): Promise<void> {
  store(path, "sesame\n");
  await until("the checks resume", async () => {
    const { state, caveat } = await kind.monitor(never());
    assert.equal(state, "running");
    return caveat === undefined;
  });
  store(path, "wrong\n");
  await until("a check fails", async () => (await kind.monitor(never())).state !== "running");
}

// Breaks when a restarted agent fails a healthy service, because its checks lack the password.
withDirectory("an adopted process is not checked until its file returns", async (dir, ends) => {
  const context = testContext({ runtimeDir: dir });
  const config: ProcessResource = {
    ...{ kind: "process", id: "process:db", ...TIMES, environment: { PW: "sesame" } },
    command: sh(`echo $$ >${dir}/pid; exec sleep 300`),
    health: sh('test "$PW" = sesame'),
  };
  await new ProcessKind(config, context).start(never());
  const pid = ends(await numberIn(`${dir}/pid`));
  const restarted = { ...config, environment: {}, environmentFiles: { PW: `${dir}/pw` } };
  const kind = new ProcessKind(restarted, context);
  await adoptWithoutValue(kind);
  await assertChecksResume(kind, `${dir}/pw`);
  assert.equal(await numberIn(`${dir}/pid`), pid);
  await kind.stop(never(), false);
});

withDirectory("an adopted command is not checked until its file returns", async (dir) => {
  const config = { ...commandIn(dir), status: sh('test "$PW" = sesame || exit 4') };
  const kind = new CommandKind(config, testContext());
  await adoptWithoutValue(kind);
  const question = { resource: config, group: [config], environment: {} };
  const test = { command: config.status, fall: 1 };
  assert.equal((await askService({ ...question, test }, never())).type, "excused");
  await assertChecksResume(kind, `${dir}/pw`);
  await kind.stop(never(), false);
  assert.deepEqual(logIn(dir), ["stop wrong"]);
});

withDirectory("an adopted resource agent is not checked until its file returns", async (dir) => {
  using agent = agentIn(dir, 'monitor) test "$OCF_RESKEY_passwd" = sesame || exit 6;;');
  const kind = new OcfKind(agent.config, testContext());
  await adoptWithoutValue(kind);
  await assertChecksResume(kind, `${dir}/pw`);
  assert.deepEqual(logIn(dir), ["monitor sesame"]);
});

// Breaks when a status that lacks its password hides a running service, which then runs on two nodes.
withDirectory("a status without its value does not replace or confirm a stop", async (dir) => {
  const stop = `test -e ${dir}/may-stop || exit 6; rm ${dir}/may-stop`;
  using agent = agentIn(dir, `monitor) exit 7;; stop) ${stop};;`);
  const command = { ...commandIn(dir), status: sh("exit 3"), stop: sh(stop) };
  const context = testContext();
  for (const kind of [new CommandKind(command, context), new OcfKind(agent.config, context)]) {
    await adoptWithoutValue(kind);
    await assert.rejects(kind.stop(never(), false), /code 6/);
    store(`${dir}/may-stop`, "");
    assert.deepEqual(await kind.stop(never(), true), { clean: true });
    assert.throws(() => Deno.statSync(`${dir}/may-stop`), Deno.errors.NotFound);
    await assert.rejects(kind.start(never()), isAbsence);
  }
});

withDirectory("a probe without a value suspects only what an agent has started", async (dir) => {
  const stop = `rm ${dir}/may-stop || exit 6`;
  using agent = agentIn(dir, `monitor) exit 7;; stop) ${stop};;`);
  const command = { ...commandIn(dir), status: sh("exit 3"), stop: sh(stop) };
  const context = testContext({ runtimeDir: dir });
  for (
    const create of [
      (files: object) => new CommandKind({ ...command, ...files }, context),
      (files: object) => new OcfKind({ ...agent.config, ...files }, context),
    ]
  ) {
    assert.equal((await create({}).leftover(never())).state, "stopped");
    await create({ environmentFiles: {}, parameterFiles: {} }).start(never());
    const restarted = create({});
    assert.equal((await restarted.leftover(never())).state, "failed");
    // Breaks when the status confirms a failed stop of a service that was not adopted.
    await assert.rejects(restarted.stop(never(), false), /code 6/);
    store(`${dir}/may-stop`, "");
    await restarted.stop(never(), false);
    assert.equal((await restarted.leftover(never())).state, "stopped");
  }
});

// Breaks when a password, or a digest from which it could be guessed, reaches the witness.
withDirectory(
  "only the group's nodes receive such a file, and no revision stores it",
  async (dir) => {
    store(`${dir}/pw`, "sesame\n");
    const config = configOf(processWith(`environment_files = { PW = "${dir}/pw" }`));
    const file = referencedFiles(config).find(({ path }) => path === `${dir}/pw`)!;
    assert.deepEqual([file.kind, file.nodes], ["secret", ["a", "b"]]);
    const storedOn = async (node: string) =>
      (await readOwnFiles(config, node)).filter(({ path }) => path === file.path)
        .map(({ isStored }) => isStored);
    assert.deepEqual([await storedOn("a"), await storedOn("w")], [[false], []]);
  },
);

Deno.test("a mistake in the names of such files is explained without quoting a password", () => {
  const ocf = (keys: string) =>
    withResource(`{ kind = "ocf", agent = "heartbeat:Dummy", ${keys} }`);
  const cases = [
    [processWith('environment_files = { PW = "hunter2" }'), /PW needs the absolute path of a file/],
    [processWith('environment_files = ["/etc/default/db"]'), /each value needs a file of its own/],
    [processWith('environment_files = { "A-B" = "/a" }'), /not a valid variable name/],
    [processWith('environment = { A = "hunter2" }, environment_files = { A = "/a" }'), /both/],
    [ocf('parameters = { a = "hunter2" }, parameter_files = { a = "/a" }'), /both a value and/],
    [ocf('parameter_files = { CRM_meta_name = "/a" }'), /not a valid parameter name/],
  ] as const;
  for (const [text, why] of cases) {
    assert.match(problemsOf(text).join(), why);
    assert.doesNotMatch(problemsOf(text).join(), /hunter2/);
  }
});
