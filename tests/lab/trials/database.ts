/** Runs PostgreSQL and nginx on an ext4 volume, with a client that uses the virtual IP address. */
import assert from "node:assert/strict";
import type { Lab } from "../lab.ts";
import { type Plan, VIRTUAL_ADDRESS } from "../plan.ts";
import type { Figures, Trial } from "../trial.ts";

export const BIN = "/usr/lib/postgresql/*/bin";
export const PSQL = `${BIN}/psql -qAt 'host=${VIRTUAL_ADDRESS} user=nobody dbname=postgres ` +
  "connect_timeout=2 tcp_user_timeout=3000 keepalives_idle=1 keepalives_interval=1'";
export const AS_NOBODY = "setpriv --reuid nobody --regid nogroup --clear-groups";
const SETTINGS = ["listen_addresses=*", "unix_socket_directories=", "shared_buffers=16MB"]
  .concat(["jit=off", "max_wal_size=32MB", "recovery_init_sync_method=syncfs"]);
export const SERVER = `set -e
if [ ! -e /srv/db ]; then
  install -d -o nobody /srv/new
  ${AS_NOBODY} ${BIN}/initdb --no-sync --data-checksums --wal-segsize=1 -A trust /srv/new
  echo 'host all all 10.89.0.0/24 trust' >>/srv/new/pg_hba.conf
  mv /srv/new /srv/db
  sync -f /srv
fi
exec ${AS_NOBODY} ${BIN}/postgres -D /srv/db ${SETTINGS.map((each) => `-c '${each}'`).join(" ")}
`;
/** The client logs each inserted row with the time at which its commit was acknowledged. */
const CLIENT = String.raw`
for ((;;)); do
  ${PSQL} <<<'create table if not exists rows (id uuid);
    insert into rows values (gen_random_uuid()) returning id \watch 0.2'
  sleep 0.5
done | while read -r id; do echo "$EPOCHREALTIME $id"; done >>/run/rows
`;
const NGINX = "daemon off; user www-data; pid /run/nginx.pid; error_log stderr; events {}\n" +
  "http { access_log /srv/access.log; server { listen 80; root /srv; } }\n";

export const PLAN: Plan = {
  type: "ext4",
  sizeMiB: 128,
  deadtime: 5,
  resources: [
    '"mount:/srv"',
    `{ kind = "process", name = "db", command = ["/bin/bash", "/etc/db"], stop_signal = "INT" }`,
    `{ kind = "process", name = "nginx", command = ["/usr/sbin/nginx"] }`,
  ],
  files: { "/etc/db": SERVER, "/etc/db-client": CLIENT, "/etc/nginx/nginx.conf": NGINX },
  packages: ["postgresql-15", "nginx", "dash"],
};

/** Returns the rows whose commits were acknowledged to the client. */
export async function committed(lab: Lab): Promise<{ at: number; id: string }[]> {
  const noted = await lab.witness.must("cat /run/rows");
  return [...noted.matchAll(/^(\S+) (\S{36})$/gm)].map(([, at, id]) => ({ at: +at!, id: id! }));
}

/** Waits for ten more commits, and first starts the client if necessary. */
export async function waitForCommits(lab: Lab): Promise<void> {
  const count = async () => Number(await lab.witness.must("wc -l </run/rows"));
  await lab.witness.must("[ -e /run/rows ] || { : >/run/rows; bash /etc/db-client &>/dev/null & }");
  const before = await count();
  await lab.until("the client commits", async () => await count() >= before + 10);
}

/** Fails if the database lacks one of these rows. */
export async function assertPresent(lab: Lab, rows: readonly { id: string }[]): Promise<void> {
  const found = new Set((await lab.witness.must(`${PSQL} -c 'table rows'`)).split("\n"));
  assert.deepEqual(rows.filter(({ id }) => !found.has(id)), [], "committed rows are lost");
}

async function play(lab: Lab): Promise<Figures> {
  await waitForCommits(lab);
  const victim = await lab.owner();
  const survivor = lab.other(victim);
  const page = crypto.randomUUID();
  await victim.must(`echo ${page} >/srv/page && sync /srv/page /srv`);
  const before = (await committed(lab)).length;
  const log = await lab.logFromNow(survivor);
  const cut = Number(await survivor.must("echo $EPOCHREALTIME"));
  await victim.powerCut();
  await waitForCommits(lab);

  const rows = await committed(lab);
  await assertPresent(lab, rows);
  const served = await lab.witness.must(`busybox wget -q -O - http://${VIRTUAL_ADDRESS}/page`);
  assert.equal(served, `${page}\n`);
  const said = await log();
  const after = (what: string) => Number(new RegExp(`^(\\S+) .*${what}`, "m").exec(said)![1]) - cut;

  victim.powerOn();
  await lab.waitInSync();
  await lab.compareReplicas();
  const gaps = rows.slice(before).map(({ at }, index) => at - rows[before + index - 1]!.at);
  return {
    "device there": after("volume:data started"),
    "mounted": after("mount:/srv started"),
    "client's outage": Math.max(...gaps),
  };
}

/** Each round cuts the power of the active server, so the servers alternate. */
export const DATABASE: readonly Trial[] = [{
  name: "database",
  about:
    `power cuts at a deadtime of ${PLAN.deadtime} s: no row lost, no fsck error, replicas equal`,
  plan: PLAN,
  rounds: [10, 50],
  play,
}];
