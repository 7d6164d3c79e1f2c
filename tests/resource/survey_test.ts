/** The list of processes, as the launcher and the agent itself read it. */
import assert from "node:assert/strict";
import { identityOf } from "../../src/os/process/process.ts";
import { surveyProcesses } from "../../src/resource/process/survey.ts";
import { inNamespaces, PRIVILEGE } from "../os/in_namespaces.ts";
import { testWhere } from "../shell.ts";
import { withDirectory } from "./fixtures.ts";
import { installLauncher } from "./guarded_group.ts";

const SRC = import.meta.resolve("../../src");

withDirectory("a survey is the same with a launcher, without one, and if it fails", async (dir) => {
  await installLauncher(dir);
  const marks = { BASCULE_A: "1 2 3\né", BASCULE_EMPTY: "", BASCULE_LONG: "x".repeat(100_000) };
  await using child = new Deno.Command("/bin/sh", {
    args: ["-c", "printf 'a) S 1 (b' >/proc/$$/comm; exec >&-; read -r _"],
    clearEnv: true,
    env: { ...marks, BASCULE: "no", NOT_BASCULE_B: "no", OTHER: "BASCULE_C=no" },
    stdin: "piped",
    stdout: "piped",
  }).spawn();
  await new Response(child.stdout).text();
  const expected = {
    identity: identityOf(child.pid),
    parent: Deno.pid,
    marks: Object.entries(marks).map((pair) => pair.join("=")),
  };
  for (const launcher of [`${dir}/launcher`, null, `${dir}/missing`, "false"]) {
    const all = await surveyProcesses(launcher);
    const found = all.filter(({ identity }) => [child.pid, Deno.pid].includes(identity.pid));
    found[0]?.marks.sort();
    assert.deepEqual(found, [expected], `${launcher}`);
  }
  await child.stdin.close();
}, { needs: ["cc"] });

/** A FIFO stands for the environment of a process that holds the lock of its memory. */
const BLOCKED_PROCESS = `sleep 60 >&- 2>&- & mkdir proc; mkfifo proc/environ; export PID=$!
  cat /proc/$PID/stat >proc/stat; mount --bind proc /proc/$PID`;
const PREAMBLE = `import { surveyProcesses } from "${SRC}/resource/process/survey.ts";
  import { runInRealTime } from "${SRC}/os/process/scheduling.ts";
  const isIt = ({ identity }) => identity.pid == Deno.env.get("PID");
  const marks = async (launcher) => (await surveyProcesses(launcher)).find(isIt).marks;
  const ENVIRONMENT = Buffer.from("NOT_UTF8=\\xff\\0BASCULE_MARK=yes", "latin1");`;
const RECOVERY = `const writer = Deno.openSync("proc/environ", { write: true });
  Deno.removeSync("proc/environ");
  Deno.writeFileSync("proc/environ", ENVIRONMENT);
  writer.close();
  let after = [];
  while (after.length === 0) after = await marks("./launcher");`;

testWhere(
  `which mkfifo; ${PRIVILEGE}`,
  "without a launcher, an environment that cannot be read yet does not block the main thread",
  async (dir) => {
    const program = `${PREAMBLE}
      const opened = Deno.open("proc/environ", { write: true });
      const found = marks(null);
      const writer = await opened;
      writer.writeSync(ENVIRONMENT);
      writer.close();
      console.log(JSON.stringify(await found));`;
    assert.deepEqual(await inNamespaces(dir, BLOCKED_PROCESS, program), ["BASCULE_MARK=yes"]);
  },
);

testWhere(
  `which mkfifo cc chrt; ${PRIVILEGE} && chrt -r 10 true`,
  "a survey runs below the agent's priority, and skips an environment only while reading it hangs",
  async (dir) => {
    // Breaks when one process on a hung file system keeps every resource of the node from stopping.
    await installLauncher(dir);
    const program = `${PREAMBLE}
      import { childrenOf } from "${SRC}/os/process/process.ts";
      runInRealTime();
      const during = [await marks("./launcher"), await marks("./launcher")];
      const isBelowAgent = childrenOf(Deno.pid)
        .map((pid) => Deno.readTextFileSync("/proc/" + pid + "/stat").split(" ")[39] < 10);
      ${RECOVERY}
      console.log(JSON.stringify({ during, isBelowAgent, after }));`;
    const expected = { during: [[], []], isBelowAgent: [true], after: ["BASCULE_MARK=yes"] };
    assert.deepEqual(await inNamespaces(dir, BLOCKED_PROCESS, program), expected);
  },
);

testWhere(
  `which mkfifo cc; ${PRIVILEGE}`,
  "a process that has recovered is read again while another one still hangs",
  async (dir) => {
    await installLauncher(dir);
    const script = `${BLOCKED_PROCESS}; (mkdir other; cd other; ${BLOCKED_PROCESS})`;
    const program = `${PREAMBLE}
      await marks("./launcher");
      ${RECOVERY}
      console.log(JSON.stringify(after));
      Deno.exit();`;
    assert.deepEqual(await inNamespaces(dir, script, program), ["BASCULE_MARK=yes"]);
  },
);

testWhere(
  `which chrt; ${PRIVILEGE} && chrt -r 10 true`,
  "a survey that does not finish gets a real-time priority below the agent's",
  async (dir) => {
    // Breaks when busy programs starve the survey, so that a stop times out and the group is banned.
    const slow = `#!/bin/sh
      chrt -o -p 0 $$
      while read -r stat </proc/$$/stat; set -- $stat; [ \${40} = 0 ]; do :; done
      printf "$$ 1 1\\0BASCULE_PRIORITY=\${40}\\0"`;
    Deno.writeTextFileSync(`${dir}/slow`, slow, { mode: 0o755 });
    const program = `${PREAMBLE}
      runInRealTime();
      console.log(JSON.stringify((await surveyProcesses("./slow"))[0].marks));`;
    assert.deepEqual(await inNamespaces(dir, "true", program), ["BASCULE_PRIORITY=1"]);
  },
);
