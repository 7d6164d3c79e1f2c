/**
 * `deno task bench origin` moves a service with 1 GiB in 20,000 files into a running cluster. It reports
 * the longest pause that a writing client sees, beside the time of a plain copy of the same files to a
 * new file system. It needs root.
 *
 * @module
 */
import { printLine } from "../../src/cli/base/output.ts";
import {
  acknowledged,
  append,
  assertNothingLost,
  DATA,
  startServer,
  tables,
} from "../../tests/admin/apply/origin_site.ts";
import { Administrator } from "../../tests/admin/apply/site.ts";
import { withMachines } from "../../tests/guides/namespaces.ts";
import { timed } from "./plain_copies.ts";

const [FILES, BYTES, SIZE_MIB] = [20_000, 2 ** 30, 1536];

/** The machines have /var/lib in memory, so the files get a directory on the disk. */
const FILL = `mkdir /var/files; mount --bind /var/files ${DATA}; mkdir ${DATA}/log ${DATA}/files
python3 -SE -c '
import os
for n in range(${FILES}):
    os.makedirs(f"${DATA}/files/{n % 200}", exist_ok=True)
    open(f"${DATA}/files/{n % 200}/{n}", "wb").write(os.urandom(${Math.ceil(BYTES / FILES)}))'
sync -f ${DATA}; systemctl restart app`;
const PLAIN_COPY = `unshare -m sh -ec 'mount /var/plain.img /srv; cp -a ${DATA}/. /srv; umount /srv'
sync /var/plain.img`;

await withMachines(["node1", "node2", "witness"], async (site) => {
  const admin = new Administrator(site);
  await startServer(admin, SIZE_MIB);
  await admin.sh("node1", FILL);
  await admin.apply("applied");
  await admin.sh("node1", `mkfs.ext4 -q /var/plain.img ${SIZE_MIB}M`);
  const plain = await timed(() => admin.sh("node1", PLAIN_COPY));
  await admin.sh("node1", "rm /var/plain.img");
  await admin.sh("witness", ": >/var/acknowledged");
  await append(admin, tables(SIZE_MIB));
  const whole = await timed(async () => {
    // A script of the test machines has a time limit, which the whole run may exceed.
    await admin.sh(
      "node1",
      "(bascule apply --yes --no-drill; echo $? >/run/code) >/run/log 2>&1 &",
    );
    const wait = "for _ in $(seq 600); do [ -s /run/code ] && break; sleep 0.1; done";
    while (await admin.sh("node1", `${wait}; cat /run/code 2>/dev/null || :`) === "");
  });
  printLine(await admin.sh("node1", "cat /run/log; [ $(cat /run/code) = 0 ]"));
  await assertNothingLost(admin, "node1");
  const times = (await acknowledged(admin)).map(([, time]) => time);
  const pause = times.slice(1).reduce((most, time, n) => Math.max(most, time - times[n]!), 0);
  printLine(`load: ${Deno.loadavg()[0]!.toFixed(1)} on ${navigator.hardwareConcurrency} cores`);
  printLine(`plain copy (cp -a and sync): ${plain.toFixed(1)} s`);
  printLine(`interruption: ${pause.toFixed(1)} s`);
  printLine(`whole run, with the first resync: ${whole.toFixed(1)} s`);
});
