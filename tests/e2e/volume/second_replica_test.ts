/** The procedure "Adding a second replica" of docs/storage/storage.md. */
import assert from "node:assert/strict";
import { FILE, interruptedBy, siteTest } from "../../admin/apply/site.ts";

siteTest("apply adds a second replica, which receives the data", async (admin) => {
  // Breaks when the plan omits the restart, or the empty replica is taken to be in sync.
  const io = (host: string, verb: string) =>
    admin.sh(
      host,
      `qemu-io -f raw -c '${verb} -P 7 0 1M' nbd+unix:///data?socket=/run/bascule/data.sock`,
    );
  await admin.init();
  await admin.sh("node1", `cp ${FILE} /var/both.toml`);
  await admin.edit("/node2 = { disk/d; /^prefer/d");
  await admin.apply("applied");
  await io("node1", "write");
  await admin.sh("node1", `cp /var/both.toml ${FILE}`);
  assert.ok(interruptedBy(await admin.apply("applied")).includes("volume:data"));
  await admin.sh("node1", "bascule move web node2");
  await io("node2", "read");
}, { programs: ["qemu-io"] });
