/**
 * The life of a database cluster on installed systems, from the package to a rolling update. A client
 * commits rows throughout, and every row must be present after each event.
 */
import assert from "node:assert/strict";
import type { Debian } from "../debian.ts";
import type { Guest } from "../guest.ts";
import type { Lab } from "../lab.ts";
import { PLAIN, VIRTUAL_ADDRESS } from "../plan.ts";
import { secondsOf, type Trial } from "../trial.ts";
import { assertPresent, PSQL } from "./database.ts";
import { prepareSsh, PUSH, RELAX_TIMEOUTS } from "./installation.ts";

/** The initial size of the volume. */
export const SIZE_MIB = 160;
const GROWTH_MIB = 32;
/** The file in which a client records its committed rows. */
export const ROWS = "/var/lib/rows";
/** The client runs on every node, so that the load continues while any one of them reboots. */
const CLIENT = {
  "/etc/db-client": String.raw`for ((;;)); do
  ${PSQL} <<<'insert into rows values (gen_random_uuid()) returning id \watch 0.5'
  sleep 2
done >>${ROWS}`,
  "/etc/systemd/system/db-client.service": "[Service]\nExecStart=/bin/bash /etc/db-client\n" +
    "StandardError=null\n[Install]\nWantedBy=multi-user.target\n",
};

/** Configures PostgreSQL for a data directory on /srv, and creates the logical volume for it. */
export function serverScript(version: number): string {
  return `cd /etc/postgresql/${version}/main
    echo manual >start.conf
    echo 'host all all 10.89.0.0/24 trust' >>pg_hba.conf
    echo "listen_addresses = '*'" >conf.d/lab.conf
    pg_conftool ${version} main set data_directory /srv/main
    systemctl daemon-reload
    vgcreate vg0 $(realpath /dev/vdc) && lvcreate --name data --size ${SIZE_MIB + 8}M vg0`;
}

/** Runs a script on both data nodes. */
export async function onDataNodes(lab: Lab, command: string): Promise<void> {
  await Promise.all([lab.a, lab.b].map((guest) => guest.must(`set -e\n${command}`)));
}

async function install(lab: Lab, version: number): Promise<void> {
  await prepareSsh(lab);
  await lab.everywhere(
    "systemctl add-wants --no-reload multi-user.target ssh && apt install /usr/local/bin/bascule_*.deb",
  );
  await onDataNodes(lab, serverScript(version));
  await lab.a.must(`set -e
    bascule init --cluster web --server node1=10.89.0.1,10.89.1.1 \\
      --server node2=10.89.0.2,10.89.1.2 --witness-node witness=10.89.0.3,10.89.1.3 \\
      --disk /dev/vg0/data --size ${SIZE_MIB}MiB --mount /srv \\
      --service postgresql@${version}-main --address ${VIRTUAL_ADDRESS}/24
    ${RELAX_TIMEOUTS}
    ${PUSH}
    mkfs.ext4 -q -d /var/lib/postgresql/${version} /dev/vg0/data ${SIZE_MIB}M
    bascule volume create data --keep-data`);
  await lab.b.must("bascule volume create data");
  await onDataNodes(lab, "bascule check --host");
  await lab.everywhere("systemctl enable --now bascule");
  await startClients(lab, await lab.owner());
}

/** Creates the table, and starts to commit rows from every node. */
export async function startClients(lab: Lab, owner: Guest): Promise<void> {
  const schema = "create role nobody superuser login; create table rows (id uuid)";
  await owner.must(`runuser -u postgres -- psql -c '${schema}'`);
  for (const [path, text] of Object.entries(CLIENT)) {
    await Promise.all(lab.guests.map((guest) => guest.write(path, text)));
  }
  await lab.everywhere(`: >${ROWS} && systemctl enable --no-reload --now db-client && sync`);
}

async function acknowledged(guest: Guest): Promise<{ id: string }[]> {
  // A power cut can leave zero bytes at the end of the file.
  const text = await guest.must(`tr -d '\\0' <${ROWS}`);
  return [...text.matchAll(/^\S{36}$/gm)].map(([id]) => ({ id }));
}

/** Waits for the verdict OK and for new commits, and checks that no committed row is missing. */
export async function assertHealthy(lab: Lab): Promise<void> {
  await lab.waitInSync();
  await lab.until("the verdict is OK", async () => {
    return (await lab.status(lab.a))?.health?.verdict === "OK";
  });
  await assertCommits(lab);
}

/** Waits for new commits, and checks that no committed row is missing. */
export async function assertCommits(lab: Lab): Promise<void> {
  const { length } = await acknowledged(lab.witness);
  await lab.until("rows are committed", async () => {
    return (await acknowledged(lab.witness)).length > length + 3;
  });
  await assertPresent(lab, (await Promise.all(lab.guests.map(acknowledged))).flat());
}

/** Runs a command that ends with a reboot of its own machine, and waits for the boot. */
async function runUntilReboot(lab: Lab, guest: Guest, command: string): Promise<void> {
  const { boots } = guest;
  await guest.must(`(sleep 2; ${command}; echo "exit code $?") 2>&1 | tee /root/log >/dev/kmsg &`);
  await lab.until(`${guest.name} has rebooted`, () => Promise.resolve(guest.boots > boots));
}

async function reboot(lab: Lab): Promise<void> {
  const owner = await lab.owner();
  await runUntilReboot(lab, owner, "systemctl reboot");
  await lab.waitForOwner(lab.other(owner));
  const log = await lab.other(owner).must("cat /var/log/postgresql/*.log");
  assert.match(log.match(/database system was \w+ ?\w*/g)?.at(-1) ?? log, /was shut down/);
}

async function cutPower(lab: Lab): Promise<void> {
  const owner = await lab.owner();
  await owner.powerCut();
  await lab.waitForOwner(lab.other(owner));
  owner.powerOn();
}

/** Follows "Growing a volume" in the manual, on node1, which can log in to the other nodes. */
async function resize(lab: Lab): Promise<void> {
  await lab.settle();
  const size = async () => Number(await lab.a.must("findmnt --bytes -no SIZE /srv"));
  const before = await size();
  await onDataNodes(lab, `lvextend -L +${GROWTH_MIB}M /dev/vg0/data`);
  await lab.a.must(`set -e
    sed -i 's/^size = .*/size = "${SIZE_MIB + GROWTH_MIB}MiB"/' /etc/bascule/bascule.toml
    ${PUSH}
    bascule volume resize data --filesystem`);
  assert.ok(await size() > before + (GROWTH_MIB << 20) * 0.75, "the file system has not grown");
}

async function restartInPlace(lab: Lab): Promise<void> {
  const owner = await lab.owner();
  const identities = () =>
    owner.must("head -1 /srv/main/postmaster.pid; grep ' /srv ' /proc/self/mountinfo");
  const [before, { incarnation }] = [await identities(), (await lab.status(owner))!];
  await owner.must("bascule restart");
  await lab.waitForOwner(owner);
  assert.notEqual((await lab.status(owner))!.incarnation, incarnation);
  assert.equal(await identities(), before);
}

/** The command runs on the active node, so it reboots its own machine last and is run again. */
async function update(lab: Lab): Promise<void> {
  await lab.settle();
  const epoch = async () => (await lab.status(lab.b))!.groups[0]!.epoch!;
  const [before, boots] = [await epoch(), lab.guests.map(({ boots }) => boots)];
  const command = "bascule update --run 'echo updated >>/root/updates' --reboot --yes";
  await runUntilReboot(lab, lab.a, command);
  assert.match(await lab.a.must(command), /Every node has been updated/);
  assert.deepEqual(lab.guests.map(({ boots }) => boots - 1), boots);
  for (const guest of lab.guests) assert.equal(await guest.must("cat /root/updates"), "updated\n");
  assert.equal(await epoch(), before + 1, "the group must move exactly once");
  assert.equal(await lab.owner(), lab.b);
}

const EVENTS = {
  "reboot": reboot,
  "power cut": cutPower,
  "resize": resize,
  "restart in place": restartInPlace,
  "update with reboots": update,
};

/** PostgreSQL under systemd, on ext4 on a volume on LVM. */
export const lifeCycleOn = (debian: Debian): Trial => ({
  name: "life-cycle",
  about: `the package, init and PostgreSQL, then ${Object.keys(EVENTS).join(", ")}: no row is lost`,
  plan: {
    ...PLAIN,
    sizeMiB: SIZE_MIB + GROWTH_MIB,
    installed: debian,
    fresh: true,
    memoryMiB: 1024,
  },
  async play(lab) {
    await install(lab, debian.postgresql);
    await assertHealthy(lab);
    const figures: Record<string, number> = {};
    for (const [name, event] of Object.entries(EVENTS)) {
      figures[name] = await secondsOf(() => event(lab).then(() => assertHealthy(lab)))
        .catch((cause) => Promise.reject(new Error(`${name}: ${cause.message}`, { cause })));
    }
    return figures;
  },
});
