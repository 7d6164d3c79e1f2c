import assert from "node:assert/strict";

const MODULE = import.meta.resolve("../../src/os/process/scheduling.ts");
/** Prints "priority policy" of each kind of thread: fields 40 and 41 of proc_pid_stat(5). */
const PROGRAM = `
import { runInRealTime, spawnOrdinary, startWorker } from ${JSON.stringify(MODULE)};
const of = (stat) => stat.slice(stat.lastIndexOf(")") + 2).split(" ").slice(37, 39).join(" ");
const read = (path) => of(Deno.readTextFileSync("/proc/" + path + "/stat"));
const refused = runInRealTime();
const sleeper = spawnOrdinary("sleep", { args: ["60"] });
const child = read(sleeper.pid);
sleeper.kill("SIGKILL");
await sleeper.status;
try {
  spawnOrdinary("/no/such/program", {});
} catch {}
// These operations start further threads.
await Promise.all(Array.from({ length: 64 }, () => Deno.readTextFile("/proc/self/smaps")));
const threads = Array.from(Deno.readDirSync("/proc/self/task"), ({ name }) => read("self/task/" + name));
const code = "const path = '/proc/thread-self/stat';" +
  "onmessage = async () => postMessage([Deno.readTextFileSync(path), await Deno.readTextFile(path)])";
const worker = startWorker("data:text/javascript," + code, "test");
worker.postMessage(null);
const { data } = await new Promise((resolve) => worker.onmessage = resolve);
console.log(JSON.stringify({ refused, threads, others: [child, ...data.map(of)] }));
Deno.exit();
`;

Deno.test("all threads of the runtime share the real-time priority, but children and Workers do not", async () => {
  // The main thread can spin forever while it waits for a thread with a lower priority.
  const args = ["eval", "--quiet", PROGRAM];
  const { stdout, stderr } = await new Deno.Command(Deno.execPath(), { args }).output();
  const text = new TextDecoder();
  assert.ok(stdout.length > 0, text.decode(stderr));
  const { refused, threads, others } = JSON.parse(text.decode(stdout));
  const [ordinary, roundRobin] = ["0 0", "10 2"];
  assert.deepEqual([...new Set(threads)], [refused === null ? roundRobin : ordinary]);
  assert.deepEqual(others, [ordinary, ordinary, ordinary]);
  if (refused !== null) assert.equal(refused, "EPERM");
});

const HURRIED = `
import { hurryWorkers, runInRealTime, startWorker } from ${JSON.stringify(MODULE)};
import { prioritiesOf } from ${JSON.stringify(import.meta.resolve("./priorities.ts"))};
const refused = runInRealTime();
hurryWorkers();
startWorker("data:text/javascript,for (;;);", "test");
const first = prioritiesOf(Deno.pid);
while (!prioritiesOf(Deno.pid).startsWith("0")) await new Promise((go) => setTimeout(go, 50));
console.log(JSON.stringify({ refused, seen: [first, prioritiesOf(Deno.pid)] }));
Deno.exit();
`;

Deno.test("a Worker that never finishes loading loses its real-time priority", async () => {
  // Breaks when a starting agent's Workers wait for the processor, or can starve the machine.
  const args = ["60", Deno.execPath(), "eval", "--quiet", HURRIED];
  const { stdout, stderr } = await new Deno.Command("timeout", { args }).output();
  assert.ok(stdout.length > 0, new TextDecoder().decode(stderr));
  const { refused, seen } = JSON.parse(new TextDecoder().decode(stdout));
  assert.deepEqual(seen, refused === null ? ["1 10", "0 10"] : ["0", "0"]);
});

Deno.test("the table of descriptors is enlarged up to the limit of the process", async () => {
  const program = `(await import(${JSON.stringify(MODULE)})).reserveDescriptors();
    console.log(Deno.readTextFileSync("/proc/self/status"))`;
  const args = ["-c", 'ulimit -n 1024; exec "$@"', "-", Deno.execPath(), "eval", program];
  const { stdout } = await new Deno.Command("sh", { args }).output();
  assert.match(new TextDecoder().decode(stdout), /^FDSize:\s1024$/m);
});
