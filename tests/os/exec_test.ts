import assert from "node:assert/strict";

const OS = new URL("../../src/os", import.meta.url).href;

/**
 * Runs code in a process that has an open descriptor, SIGUSR1 blocked and, if permitted, real-time
 * priority. Returns its output.
 */
async function printed(code: string): Promise<{ pid: number; lines: string[] }> {
  const program = `
    import { replaceProcess } from "${OS}/process/exec.ts";
    import { cString, libc } from "${OS}/libc.ts";
    import { runInRealTime } from "${OS}/process/scheduling.ts";
    const fd = libc.open(cString("/dev/zero"), 0, 0);
    Deno.dlopen("libc.so.6", { sighold: { parameters: ["i32"], result: "i32" } }).symbols.sighold(10);
    runInRealTime();
    ${code}`;
  const child = new Deno.Command(Deno.execPath(), { args: ["eval", program], stdout: "piped" })
    .spawn();
  const { stdout } = await child.output();
  return { pid: child.pid, lines: new TextDecoder().decode(stdout).trim().split("\n") };
}

Deno.test("exec keeps the pid but resets descriptors, environment, scheduling and signal mask", async () => {
  const script = 'echo "$$ $0 $ONE$HOME"; ls /proc/$$/fd; cut -d" " -f41 /proc/$$/stat';
  const words = JSON.stringify(["sh", "-c", script, "é b"]);
  const { pid, lines } = await printed(`replaceProcess("/bin/sh", ${words}, { ONE: "a=b" })`);
  assert.deepEqual(lines, [`${pid} é b a=b`, "0", "1", "2", "0"]);
  const mask = await printed(
    `replaceProcess("/bin/grep", ["grep", "SigBlk", "/proc/self/status"], {})`,
  );
  assert.match(mask.lines.join(), /^SigBlk:\s0+$/);
});

Deno.test("a failed exec leaves descriptors, scheduling and signal mask unchanged", async () => {
  const { lines: [before, error, after] } = await printed(`
    const show = () => {
      const stat = Deno.readTextFileSync("/proc/thread-self/stat").split(" ");
      console.log([libc.read(fd, new Uint8Array(1), 1), stat[31], stat[39], stat[40]].join());
    };
    show();
    try { replaceProcess("/nowhere", ["x"], {}); } catch (error) { console.log(error.code); }
    show();`);
  assert.match(before!, /^1,512,/);
  assert.deepEqual([error, after], ["ENOENT", before]);
});
