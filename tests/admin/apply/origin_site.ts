/** A server whose service acknowledges what it has stored in local directories, and a client. */
import assert from "node:assert/strict";
import { ROOT } from "../../../tools/source_tree.ts";
import { type Administrator, FILE } from "./site.ts";

export const PROGRAMS = ["rsync", "python3", "mkfs.ext4", "losetup"];
export const DATA = "/var/lib/app";

const SERVER = `import os, socket
listener = socket.create_server(("", 7000))
log = os.open("${DATA}/log/items", os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_SYNC)
while True:
    with listener.accept()[0] as client:
        item = client.recv(99)
        os.write(log, item)
        client.sendall(item)`;

/** It tries the virtual IP address and that of the origin, and notes each item with its time. */
const CLIENT = `import itertools, socket, time
for number in itertools.count():
    try:
        with socket.create_connection((["10.88.0.3", "10.88.0.1"][number % 2], 7000), 0.2) as server:
            server.settimeout(5)
            server.sendall(b"%d\\n" % number)
            if server.recv(99): print(number, time.monotonic(), flush=True)
    except OSError: pass
    time.sleep(0.03)`;

/** Provides /dev/data as the kernel's NBD driver would. The loop device ends with the machine. */
const device = (sizeMiB: number) =>
  `for n in $(seq 0 255); do mknod /dev/loop$n b 7 $n; done
mknod /dev/loop-control c 10 237; mknod /dev/fuse c 10 229; : >/run/device
python3 -SE ${ROOT}/tests/soak/host/device.py /run/device /run/bascule/data.sock data ${
    sizeMiB * 2 ** 20
  } 5 &
until [ -s /run/device ]; do sleep 0.05; done
loop=$(losetup --find --show /run/device); exec 3<$loop; losetup --detach $loop
ln -s $loop /run/device.loop; cp -a $loop /dev/data; wait`;

const unit = (lines: string) => `[Service]\n${lines}\n[Install]\nWantedBy=multi-user.target`;
const write = (path: string, text: string) => `cat >${path} <<'END'\n${text}\nEND\n`;

/** All machines share the kernel's loop devices, so a copy would mark this path as in use on all of them. */
const DISK = `/var/origin-${Deno.pid}.img`;

/** The tables that move the service into the cluster. `last` are further resources. */
export function tables(sizeMiB: number, last = "", name = "data"): string {
  const replica = (n: number) =>
    `replicas.node${n} = { disk = "${DISK}", address = "10.88.1.${n}:6941" }`;
  const bind = (it: string) =>
    `{ kind = "mount", path = "${DATA}/${it}", bind = "/srv/volume${DATA}/${it}" }`;
  return `[volumes.${name}]\nsize = "${sizeMiB}MiB"\n${replica(1)}\n${replica(2)}
[groups.app]\norigin = "node1"
resources = ["volume:${name}",
  { kind = "mount", path = "/srv/volume", device = "/dev/${name}", type = "ext4" },
  ${bind("log")}, ${bind("files")}, "systemd:app", "ip:10.88.0.3/24", ${last}]`;
}

/** Starts the service on node1 and its client, and writes a configuration without groups. */
export async function startServer(admin: Administrator, sizeMiB: number): Promise<void> {
  const units = "/etc/systemd/system";
  for (const host of ["node1", "node2"]) {
    await admin.sh(
      host,
      write("/etc/app.py", SERVER) + write("/etc/device.sh", device(sizeMiB)) +
        write(`${units}/app.service`, unit("ExecStart=/usr/bin/python3 -SE /etc/app.py")) +
        write(
          `${units}/device.service`,
          unit("ExecStart=/usr/bin/unshare -m sh -e /etc/device.sh"),
        ) +
        write(`${units}/broken.service`, unit('Type=oneshot\nExecStart=sh -c "sleep 3; false"')) +
        "systemctl enable --now device; until [ -e /dev/data ]; do sleep 0.1; done",
    );
  }
  await admin.sh(
    "node1",
    `mkdir -p ${DATA}/log; install -d -o 1234 -g 567 -m 2750 ${DATA}/files
    systemctl enable --now app
    bascule init --cluster web --server node1=10.88.0.1,10.88.1.1 \\
      --server node2=10.88.0.2,10.88.1.2 --witness-node witness=10.88.0.9,10.88.1.9`,
  );
  await admin.edit('/^deadtime/c deadtime = "5s"');
  await admin.sh(
    "witness",
    write("/etc/client.py", CLIENT) +
      "systemd-run -q -p StandardOutput=append:/var/acknowledged python3 -SE /etc/client.py",
  );
  await awaitWrites(admin);
}

export async function append(admin: Administrator, text: string): Promise<void> {
  await admin.sh("node1", `cat >>${FILE} <<'END'\n${text}\nEND`);
}

/** The acknowledged items, and their times in seconds. */
export async function acknowledged(admin: Administrator): Promise<[string, number][]> {
  const text = await admin.sh("witness", "cat /var/acknowledged");
  return [...text.matchAll(/^(\d+) (\S+)\n/gm)].map(([, item, time]) => [item!, Number(time)]);
}

/** Waits until the service acknowledges a further item. */
export async function awaitWrites(admin: Administrator): Promise<void> {
  await admin.sh(
    "witness",
    `touch /var/acknowledged; before=$(wc -l </var/acknowledged)
    until [ $(wc -l </var/acknowledged) -gt $((before + 1)) ]; do sleep 0.1; done`,
  );
}

/** Checks that the service works, and that a node has every item that was ever acknowledged. */
export async function assertNothingLost(admin: Administrator, host: string): Promise<void> {
  await awaitWrites(admin);
  const items = await acknowledged(admin);
  const stored = new Set((await admin.sh(host, `cat ${DATA}/log/items`)).split("\n"));
  assert.deepEqual(items.filter(([item]) => !stored.has(item)), []);
}
