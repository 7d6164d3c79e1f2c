/** Measures the memory that the process of the status port adds to a data node. */
import { printLine } from "../../src/cli/base/output.ts";
import { USUAL_DEADTIME_MS } from "../../src/config/types.ts";
import { readFromProcess } from "../../src/os/process/process.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { bascule } from "./failover/bascule.ts";
import { NODES, type Site } from "./failover/site.ts";
import { kibibytes } from "./failover/trial.ts";
import { output } from "./processes.ts";

const LISTEN = "127.0.0.1:6940";
const PATHS = ["/", "/metrics", "/health"];
const REQUESTS = 50;
/** The milliseconds after the last request in which V8 can return unused memory. */
const REST = 15_000;

async function statusProcessOf(site: Site): Promise<number> {
  for (const pid of await site.pids("a")) {
    if ((await readFromProcess(pid, "cmdline")).includes("--job\0status")) return pid;
  }
  throw new Error("the node has no process for the status port");
}

/** Prints the figures, and returns the exit code. */
export async function measureStatusPort(home: string, site: Site): Promise<number> {
  const cluster = await bascule(USUAL_DEADTIME_MS).prepare(site, home);
  const table = `[status]\nlisten = "${LISTEN}"\n`;
  Deno.writeTextFileSync(`${home}/bascule.toml`, table, { append: true });
  try {
    for (const node of NODES) await cluster.start(node);
    await cluster.startRest();
    // The retries wait until the port is open, and until the cluster is healthy.
    const curl = ["curl", "-fsS", "--retry", "60", "--retry-delay", "1", "--retry-all-errors"];
    const urls = PATHS.map((path) => `http://${LISTEN}${path}`);
    const [program = "", ...args] = site.on("a", [...curl, ...urls]);
    for (let round = 0; round < REQUESTS; round++) await output(program, args);
    await sleep(REST);
    const file = `/proc/${await statusProcessOf(site)}/smaps_rollup`;
    const mebibytes = (key: string) => (kibibytes(file, key) / 1024).toFixed(0);
    printLine(`PSS: ${mebibytes("Pss:")} MiB, of which ${mebibytes("Pss_Anon:")} are anonymous`);
    return 0;
  } finally {
    await site.switchOff();
  }
}
