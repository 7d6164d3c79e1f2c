/** PostgreSQL on ext4 on the volume, as the service of a group, and its clients. */
import assert from "node:assert/strict";
import { type Cluster, VIRTUAL_ADDRESS } from "./cluster.ts";
import { MOUNT_TOOLS, mountMissing } from "./mounts.ts";
import { run } from "./network.ts";

export const BIN = `/usr/lib/postgresql/${installedVersion()}/bin`;

/** The newest major version of PostgreSQL that is installed. Each Debian release has a different one. */
function installedVersion(): number {
  try {
    return Math.max(
      ...[...Deno.readDirSync("/usr/lib/postgresql")].map(({ name }) => Number(name)),
    );
  } catch {
    return 0;
  }
}

/** The script that starts, stops or checks the database on the calling agent's node. */
const script = (serveFile: string) =>
  `set -e
cd "$BASCULE_RUNTIME_DIR/.."
as_postgres() { setpriv --reuid=postgres --regid=postgres --init-groups "$@"; }
control() { as_postgres ${BIN}/pg_ctl --silent -D mnt/db "$@"; }
case $1 in
start)
  uri="nbd+unix:///data?socket=$PWD/run/data.sock"
  ${serveFile}
  blkid -p fuse/nbd >/dev/null || mkfs.ext4 -q fuse/nbd
  mount -o loop fuse/nbd mnt
  if [ ! -e mnt/db/complete ]; then
    rm -rf mnt/db; mkdir mnt/db; chown postgres mnt/db
    as_postgres ${BIN}/initdb --pgdata=mnt/db --auth=trust --username=postgres >initdb.log 2>&1
    echo "host all postgres ${VIRTUAL_ADDRESS}/24 trust" >>mnt/db/pg_hba.conf
    sync -f mnt; touch mnt/db/complete; sync -f mnt
  fi
  options="-c listen_addresses=${VIRTUAL_ADDRESS} -c unix_socket_directories="
  control start -w -t 30 -l mnt/db/log -o "$options"
  ;;
stop)
  control stop -w -m fast || [ ! -e mnt/db/postmaster.pid ]
  if mountpoint -q mnt; then umount mnt; fi
  while mountpoint -q fuse; do umount fuse; done
  ;;
status)
  control status >/dev/null
  ;;
esac
`;

/**
 * Returns the database resource as TOML. `serveFile` has the commands that expose the export as the
 * file `fuse/nbd`.
 */
export function database(serveFile: string): string {
  const call = (verb: string) => JSON.stringify(["sh", "-c", script(serveFile), "database", verb]);
  return `{ kind = "command", name = "database", start = ${call("start")}, ` +
    `stop = ${call("stop")}, status = ${call("status")}, start_timeout = "60s" }`;
}

/** Inserts numbered rows, one transaction each, and remembers which were committed. */
export class Writer {
  readonly committed: number[] = [];
  /** The time at which each commit was acknowledged. */
  readonly times: number[] = [];
  readonly #cluster: Cluster;
  #next = 1;
  #over = false;
  readonly #ended: Promise<void>;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
    this.#ended = this.#write();
  }

  async stop(): Promise<void> {
    this.#over = true;
    await this.#ended;
  }

  async #write(): Promise<void> {
    while (!this.#over) {
      const row = this.#next++;
      const { code } = await ask(this.#cluster, `insert into ledger values (${row})`);
      if (code !== 0) continue;
      this.committed.push(row);
      this.times.push(performance.now());
    }
  }
}

/** Runs an SQL statement from the client host, through the virtual IP address. */
function ask(cluster: Cluster, sql: string) {
  const where = `host=${VIRTUAL_ADDRESS} user=postgres connect_timeout=1 ` +
    "keepalives_idle=1 keepalives_interval=1 keepalives_count=2 tcp_user_timeout=2000";
  const command = ["psql", where, "--no-psqlrc", "--quiet", "--tuples-only", "--no-align"];
  return run(cluster.network.on("client", ["timeout", "20", ...command, "--command", sql]));
}

/** Asserts that every committed row exists. */
export async function checkRows(cluster: Cluster, committed: readonly number[]): Promise<void> {
  let rows = new Set<number>();
  await cluster.until("the database answers", async () => {
    const { code, stdout } = await ask(cluster, "select n from ledger");
    rows = new Set(stdout.trim().split("\n").map(Number));
    return code === 0;
  });
  const lost = committed.filter((row) => !rows.has(row));
  assert.deepEqual(lost, [], `${lost.length} of ${committed.length} committed rows are lost`);
}

/** Starts the agents, and waits until rows can be written. */
export async function startDatabase(cluster: Cluster): Promise<void> {
  const { network } = cluster;
  for (const { directory } of [network, cluster.alpha, cluster.beta]) {
    Deno.chmodSync(directory, 0o711);
  }
  await cluster.start();
  await cluster.until("there is a table", async () => {
    const table = "create table if not exists ledger (n bigint primary key)";
    return (await ask(cluster, table)).code === 0;
  });
}

/**
 * The programs that the database tests need, and any other prerequisite that this machine lacks.
 */
export async function databaseNeeds(): Promise<string[]> {
  const server = await Deno.stat(`${BIN}/initdb`).then(() => [], () => ["postgresql"]);
  const programs = ["psql", "setpriv", "blkid", "mkfs.ext4"];
  return [...MOUNT_TOOLS, ...programs, ...server, ...await mountMissing("ext4")];
}
