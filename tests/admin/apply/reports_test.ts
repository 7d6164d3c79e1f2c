/** Replays public reports about configuration changes in keepalived and pcs. */
import assert from "node:assert/strict";
import { long } from "../../long.ts";
import { FILE, interruptedBy, siteTest } from "./site.ts";

const group = (name: string, node: string, last: number) =>
  `[groups.${name}]\\nprefer = ["${node}"]\\nresources = ["ip:10.88.0.${last}/24"]\\n`;

long(siteTest)(
  "edits that went wrong in other products change only what they name",
  async (admin) => {
    const held = () =>
      Promise.all(
        ["node1", "node2"].map(async (host) =>
          (await admin.sh(host, "ip -o -4 address")).match(/(?<=10\.88\.0\.)[3-8](?=\/)/g)?.sort()
            .join() ?? ""
        ),
      );
    await admin.init();
    await admin.edit(`$a ${group("one", "node1", 4)}${group("two", "node2", 5)}`);
    await admin.apply("applied");
    const pids = await admin.pids();

    // acassen/keepalived#365: a reload with an empty file.
    await admin.sh("node1", ": >/var/empty");
    await admin.refuses(/empty/, "--yes /var/empty");
    assert.deepEqual(await held(), ["3,4", "5"]);

    // acassen/keepalived#2364: two instances exchange their identities, and an address is lost.
    await admin.edit("s|0.4/24|0.5/24|; t; s|0.5/24|0.4/24|");
    await admin.apply("applied");
    // Both groups are removed and added again, so they may start on a node that is not preferred.
    assert.deepEqual((await held()).join().match(/\d/g)!.sort(), ["3", "4", "5"]);

    // acassen/keepalived#2700: the address of a new instance already exists on the backup node.
    await admin.sh("node2", "ip address add 10.88.0.6/24 dev eth0");
    await admin.edit(`$a ${group("three", "node1", 6)}`);
    await admin.refuses(/10\.88\.0\.6/);
    await admin.edit("/^.groups.three/,$d");
    await admin.sh("node2", "ip address del 10.88.0.6/24 dev eth0");

    // OndrejHome/ansible.pcs-modules-2#39: a draft is refused as old, although only the state has changed.
    await admin.sh(
      "node1",
      "bascule config show | sed '/^.groups.two/,$d' >/var/draft; bascule move one node2",
    );
    const result = await admin.apply("applied", "--yes /var/draft");

    // acassen/keepalived#2159: the removal of one instance drops the addresses of the others.
    assert.deepEqual(interruptedBy(result), ["ip:10.88.0.4/24"]);
    assert.deepEqual(await held(), ["3", "5"]);
    assert.equal(await admin.pids(), pids);
    await admin.apply("unchanged", FILE);
  },
);
