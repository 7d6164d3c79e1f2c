/** Tests a mounted volume with a dead agent, a container, packet loss and a paused machine. */
import assert from "node:assert/strict";
import type { Guest } from "../guest.ts";
import { PLAIN, VIRTUAL_ADDRESS } from "../plan.ts";
import { killAgent, supervise } from "../supervision.ts";
import { keepWriting, SyncedFiles } from "../synced_files.ts";
import type { Trial } from "../trial.ts";

async function hasAddress(guest: Guest): Promise<boolean> {
  return (await guest.must("ip -o address")).includes(` ${VIRTUAL_ADDRESS}/`);
}

/** Each trial begins with the group on server a. */
export const MACHINES: readonly Trial[] = [{
  name: "guard",
  about: "the guard removes the services and the address of an agent that stays dead",
  plan: PLAIN,
  async play(lab) {
    await lab.settle();
    await supervise(lab.a, false);
    await killAgent(lab.a);
    await lab.waitForOwner(lab.b);
    assert.equal((await lab.a.run("pgrep -a -f '^[^ ]*(sleep infinity|tail -f)'")).stdout, "");
    assert.ok(!await hasAddress(lab.a), "both servers have the address");
    await supervise(lab.a, true);
    await lab.a.must("systemctl restart bascule");
    await lab.waitUntilNothingIsLeft(lab.a);
  },
}, {
  name: "container",
  about: "a move preserves unsynced data although a container has a copy of the mount",
  plan: PLAIN,
  async play(lab) {
    // Breaks when the device is removed while its file system is still mounted in another
    // namespace.
    await lab.settle();
    const container = "setsid unshare --mount --propagation private sleep 7777";
    await lab.a.must(`${container} </dev/null >/dev/null 2>&1 &`);
    const copy = "grep -q ' /srv ' /proc/$(pgrep -f '^sleep 7777$')/mountinfo";
    await lab.until("the copy is there", async () => (await lab.a.run(copy)).code === 0);
    await lab.a.must("echo written >/srv/unsynced");
    await lab.a.must("bascule move web node2");
    await lab.waitForOwner(lab.b);
    assert.equal(await lab.b.must("cat /srv/unsynced"), "written\n");
    assert.notEqual((await lab.a.run(copy)).code, 0);
  },
}, {
  name: "cables",
  about: "losing one link causes no failover, and losing all links loses no synced file",
  plan: PLAIN,
  async play(lab) {
    // Breaks when the loss of one link moves a group, or an isolated active node keeps serving.
    await lab.settle();
    const files = new SyncedFiles();
    const { ended } = await keepWriting(lab, files);
    const [clients, servers] = lab.networks;
    await clients.dropPackets("node1", true);
    await lab.until("the link is seen as lost", async () => {
      const node = (await lab.status(lab.b))?.nodes.find(({ name }) => name === "node1");
      return node?.links.some(({ up }) => !up) === true;
    });
    const before = files.count;
    await lab.until("files are still written", () => Promise.resolve(files.count > before));
    await lab.waitForOwner(lab.a);

    await servers.dropPackets("node1", true);
    await lab.until("the other server has the address", () => hasAddress(lab.b));
    assert.ok(!await hasAddress(lab.a), "both servers have the address");
    await lab.waitForOwner(lab.b);
    await files.verify(lab.b);

    await lab.isolate(lab.a, false);
    await ended;
    await lab.waitInSync();
    assert.ok(!await hasAddress(lab.a), "both servers have the address");
    await files.verify(lab.b);
  },
}, {
  name: "standstill",
  about: "a paused active server stops serving when it resumes, and no synced file is lost",
  emulated: true,
  plan: PLAIN,
  async play(lab) {
    // Breaks when a machine whose clock was paused resumes serving after a failover.
    await lab.settle();
    const files = new SyncedFiles();
    const { ended } = await keepWriting(lab, files);
    await lab.a.pause();
    await lab.waitForOwner(lab.b);
    await lab.a.resume();
    await ended;
    await lab.until("it has let go of the address", async () => !await hasAddress(lab.a));
    await lab.waitInSync();
    await lab.waitForOwner(lab.b);
    await files.verify(lab.b);
  },
}];
