import assert from "node:assert/strict";
import { compile } from "../../tools/compile/compile.ts";
import { testWith } from "../needs.ts";
import { sh } from "../shell.ts";

const ROOT = new URL("../../", import.meta.url).pathname.replace(/\/$/, "");

/** Runs `step` with a temporary directory. */
async function withFolder(step: (folder: string) => Promise<void>): Promise<void> {
  const folder = await Deno.makeTempDir({ prefix: "bascule-test-" });
  try {
    await step(folder);
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

/** Starts the probe in `mode`, sends it `signal` once it is ready, and returns its exit status. */
async function signalled(
  probe: string,
  mode: string,
  signal: Deno.Signal,
): Promise<Deno.CommandStatus> {
  const child = new Deno.Command(probe, { args: [mode], stdin: "null", stdout: "piped" }).spawn();
  try {
    const reader = child.stdout.getReader();
    const { value } = await reader.read();
    assert.equal(new TextDecoder().decode(value), "ready\n");
    child.kill(signal);
    await reader.cancel();
  } catch (error) {
    child.kill("SIGKILL");
    await child.status;
    throw error;
  }
  return await child.status;
}

testWith("cc")(
  "the single-file executable behaves like the program that it contains",
  async (t) => {
    await withFolder(async (folder) => {
      const probe = `${folder}/probe`;
      const said: string[] = [];
      await compile({
        root: ROOT,
        entry: `${ROOT}/tests/tools/fixtures/probe.ts`,
        output: probe,
        say: (line) => said.push(line),
      });
      assert.equal(said.length, 1);

      // Run it among invalid project files and with an empty home directory.
      const cwd = `${folder}/cwd`;
      await Deno.mkdir(`${cwd}/home`, { recursive: true });
      for (const name of ["deno.json", "package.json", "deno.lock"]) {
        await Deno.writeTextFile(`${cwd}/${name}`, "{ broken");
      }

      await t.step(
        "arguments, standard input, environment, Workers and npm packages work",
        async () => {
          const args = ["report", "--help", "-A", "", "two words", "--", "é"];
          const environment = { HOME: `${cwd}/home`, DENO_DIR: "/of/the/user", WORD: "=a=b" };
          const child = new Deno.Command(probe, {
            args,
            cwd,
            clearEnv: true,
            env: environment,
            stdin: "piped",
            stdout: "piped",
            stderr: "piped",
          }).spawn();
          const writer = child.stdin.getWriter();
          await writer.write(new TextEncoder().encode("some input"));
          await writer.close();
          const { code, stdout, stderr } = await child.output();
          assert.equal(new TextDecoder().decode(stderr), "");
          assert.equal(code, 0);
          const report = JSON.parse(new TextDecoder().decode(stdout));
          assert.deepEqual(report.args, args);
          assert.equal(report.stdin, "some input");
          assert.equal(report.pid, child.pid, "there is no wrapper process");
          assert.equal(report.execPath, probe);
          assert.deepEqual(report.environment, environment);
          const lines = report.childEnvironment.trim().split("\n").sort();
          assert.deepEqual(
            lines,
            Object.entries(environment).map(([name, value]) => `${name}=${value}`).sort(),
          );
          assert.equal(report.commandLine, [probe, ...args, ""].join("\0"));
          assert.equal(report.npm, true);
          assert.equal(report.worker.pid, child.pid);
          assert.ok(report.worker.udpPort > 0);
          assert.deepEqual([...Deno.readDirSync(`${cwd}/home`)], [], "it keeps no cache");
        },
      );

      await t.step("the launcher prints nothing of its own on a terminal", async () => {
        const args = ["-qec", `${probe} exit 0`, "/dev/null"];
        const { stdout } = await new Deno.Command("script", { args, cwd, stdin: "null" }).output();
        assert.equal(new TextDecoder().decode(stdout), "");
      });

      await t.step("it starts in a working directory that has been deleted", async () => {
        const script = `mkdir lost && cd lost && rmdir ../lost && exec ${probe} exit 42`;
        const { code, stderr } = await new Deno.Command("sh", { args: ["-c", script], cwd })
          .output();
        assert.deepEqual([code, new TextDecoder().decode(stderr)], [42, ""]);
      });

      await t.step("the program's exit code is preserved", async () => {
        for (const code of [0, 1, 2, 42]) {
          const status = await new Deno.Command(probe, {
            args: ["exit", String(code)],
            cwd,
            stdin: "null",
          }).output();
          assert.equal(status.code, code);
        }
      });

      await t.step("signals reach the program itself", async () => {
        assert.equal((await signalled(probe, "wait", "SIGTERM")).signal, "SIGTERM");
        assert.equal((await signalled(probe, "wait", "SIGKILL")).signal, "SIGKILL");
        const trapped = await signalled(probe, "trap", "SIGTERM");
        assert.deepEqual([trapped.code, trapped.signal], [5, null]);
      });

      await t.step("a rule that would crash the runtime is named", async () => {
        const denial = `${cwd}/deny_write_execute`;
        await sh(cwd, `cc -o ${denial} ${import.meta.dirname}/deny_write_execute.c`);
        for (
          const [[program, ...args], advice] of [
            [["prlimit", `--as=${2 ** 33}`], /^bascule: the address space .*LimitAS=infinity/],
            [[denial], /^bascule: .* denies executable memory.*allow_execmem/],
          ] as const
        ) {
          const { code, stderr } = await new Deno.Command(program, { args: [...args, probe] })
            .output();
          assert.match(new TextDecoder().decode(stderr), advice);
          assert.equal(code, 126);
        }
      });

      await t.step("a truncated executable fails and advises reinstalling", async () => {
        const whole = await Deno.stat(probe);
        await Deno.truncate(probe, whole.size - 100);
        const { code, stderr } = await new Deno.Command(probe, { stdin: "null" }).output();
        assert.equal(code, 126);
        assert.match(
          new TextDecoder().decode(stderr),
          /damaged or truncated; reinstall bascule\n$/,
        );
      });
    });
  },
);

testWith("cc")("a bundling failure names the entry file and leaves no output", async () => {
  await withFolder(async (folder) => {
    const options = {
      root: ROOT,
      entry: `${folder}/missing.ts`,
      output: `${folder}/out`,
      say: () => {},
    };
    await assert.rejects(compile(options), /cannot bundle .*missing\.ts/);
    assert.deepEqual([...Deno.readDirSync(folder)], [], "no half-written file stays behind");
  });
});
