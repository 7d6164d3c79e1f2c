/** The programs whose speed `bench flush` measures. */
import { namesIn } from "../../../src/os/best_effort.ts";
import { must } from "../../../tests/e2e/network.ts";
import type { Site } from "./site.ts";

export const CLIENT = ["/usr/bin/python3", `${import.meta.dirname}/client.py`];
export const POSTGRESQL = `/usr/lib/postgresql/${namesIn("/usr/lib/postgresql").at(-1)}/bin`;
const SECONDS = 5;

/** A program that writes to the directory `work` of the file system. */
export interface Load {
  readonly name: string;
  /** Returns the number of commits or other units of work per second. */
  run(site: Site, work: string): Promise<number>;
}

function asPostgres({ directory }: Site, ...command: string[]): Promise<string> {
  const environment = ["env", "--chdir=/", `PGHOST=${directory}/sockets`];
  const [program, ...words] = command;
  return must([
    "setpriv",
    "--reuid=postgres",
    ...environment,
    `${POSTGRESQL}/${program}`,
    ...words,
  ]);
}

/** Creates the inputs of the loads outside the volume. */
export async function prepareInputs({ directory }: Site): Promise<void> {
  for (let n = 0; n < 20_000; n++) {
    const folder = `${directory}/files/${Math.floor(n / 100)}`;
    Deno.mkdirSync(folder, { recursive: true });
    Deno.writeFileSync(`${folder}/${n}`, new Uint8Array(500 + n * 7919 % 7000).fill(n));
  }
  const script = `cd "$0"; tar -cf files.tar files; rm -r files; head -c 256M /dev/urandom >large
    chmod a+x .; install -d -o postgres sockets`;
  await must(["sh", "-ec", script, directory]);
}

/** Starts PostgreSQL on the volume, with its default settings and the tables of pgbench. */
export async function startDatabase(site: Site): Promise<AsyncDisposable> {
  const data = `${site.path}/database`;
  await must(["install", "-d", "-o", "postgres", data]);
  await asPostgres(site, "initdb", "--no-sync", data);
  const options = `-k ${site.directory}/sockets -h ''`;
  await asPostgres(site, "pg_ctl", "-D", data, "-o", options, "-l", "/dev/null", "start");
  await asPostgres(site, "pgbench", "--initialize", "--scale=4");
  await asPostgres(site, "psql", "--command=CHECKPOINT");
  return {
    [Symbol.asyncDispose]: async () => void await asPostgres(site, "pg_ctl", "-D", data, "stop"),
  };
}

function pgbench(name: string, ...options: string[]): Load {
  return {
    name,
    async run(site) {
      const report = await asPostgres(site, "pgbench", "-n", `-T${SECONDS}`, ...options);
      return Number(/tps = ([\d.]+)/.exec(report)![1]);
    },
  };
}

function sqlite(name: string, journal: string): Load {
  const run: Load["run"] = async (_, work) =>
    Number(await must([...CLIENT, "sqlite", work, journal, `${SECONDS}`]));
  return { name, run };
}

/** The time includes writing the data to the volume, which otherwise happens later. */
function untilStored(name: string, script: string): Load {
  return {
    name,
    async run(site, work) {
      const began = performance.now();
      await must(["sh", "-c", script, site.directory, work]);
      await site.sync();
      return 1000 / (performance.now() - began);
    },
  };
}

export const LOADS: readonly Load[] = [
  pgbench("pgbench, 1 client"),
  pgbench("pgbench, 8 clients", "--client=8"),
  pgbench("pgbench -C", "--connect"),
  sqlite("SQLite, default journal", "DELETE"),
  sqlite("SQLite, WAL", "WAL"),
  untilStored("unpack 20,000 files", 'tar -xf "$0/files.tar" -C "$1"'),
  untilStored("copy 256 MiB", 'cp "$0/large" "$1"'),
];
