/** Tests stopping all agents, all machines or the whole network at the same time. */
import assert from "node:assert/strict";
import { COUNTERS, waitForCount } from "../counter.ts";
import type { Lab } from "../lab.ts";
import { killAgent, supervise } from "../supervision.ts";
import { secondsOf, type Trial } from "../trial.ts";

/** Matches I/O and file system errors in a kernel log. */
export const KERNEL_IO_ERRORS =
  /I\/O error|Aborting journal|Remounting filesystem read-only|shut down/;

/**
 * Checks that a stop is clean by writing a file without syncing it. The file survives only a clean
 * unmount.
 */
async function aroundStop(lab: Lab, stopAndStart: () => Promise<void>): Promise<void> {
  for (const guest of [lab.a, lab.b]) await supervise(guest, true);
  await waitForCount(lab);
  const word = crypto.randomUUID();
  await (await lab.owner()).must(`echo ${word} >/srv/${word}`);
  await stopAndStart();
  assert.equal(await (await lab.owner()).must(`cat /srv/${word}`), `${word}\n`);
  await waitForCount(lab);
}

const ALL_AGENTS = Object.values(COUNTERS).map((plan): Trial => ({
  name: `stops-${plan.type}`,
  about: "stopping all agents at once unmounts the volume cleanly and releases the group",
  plan,
  rounds: plan.type === "ext4" ? [20, 50] : [1, 10],
  async play(lab) {
    let stop = 0;
    await aroundStop(lab, async () => {
      const log = await lab.logFromNow(await lab.owner());
      stop = await secondsOf(() => lab.everywhere("systemctl stop bascule"));
      const said = await log();
      assert.match(said, /mount:\/srv stopped in[^]*released/);
      assert.doesNotMatch(said, /by force|unreleased|detached/);
      await Promise.all([lab.a, lab.b].map((guest) => lab.waitUntilNothingIsLeft(guest)));
      await lab.everywhere("systemctl start bascule");
    });
    return { stop };
  },
}));

export const STOPS: readonly Trial[] = [...ALL_AGENTS, {
  name: "crash",
  about: "the active agent is killed amid writes: its unit brings it back, and nothing is left",
  plan: COUNTERS.ext4,
  async play(lab) {
    await waitForCount(lab);
    const victim = await lab.owner();
    await supervise(victim, true);
    // Breaks when systemd waits for a process that is blocked on a request to the dead agent.
    await victim.must("systemctl kill --kill-whom=main --signal=STOP bascule");
    await lab.sleep(2);
    await killAgent(victim);
    const back = await secondsOf(() =>
      lab.until("it is back", async () => await lab.status(victim) !== null)
    );
    await waitForCount(lab);
    await lab.waitUntilNothingIsLeft(lab.other(await lab.owner()));
    return { back };
  },
}, {
  name: "shutdown",
  about: "all machines shut down together: both replicas are clean, and the cluster restarts",
  plan: COUNTERS.ext4,
  async play(lab) {
    let shutdown = 0;
    await aroundStop(lab, async () => {
      shutdown = await secondsOf(() => Promise.all(lab.guests.map((guest) => guest.shutDown())));
      await lab.compareDisks();
      for (const guest of lab.guests) guest.powerOn();
    });
    return { shutdown };
  },
}, {
  name: "silence",
  about: "the links of all nodes are down for three minutes: I/O waits and then resumes",
  plan: COUNTERS.ext4,
  async play(lab) {
    await waitForCount(lab);
    const owner = await lab.owner();
    await owner.must("dmesg --clear");
    for (const guest of lab.guests) await lab.isolate(guest, true);
    const write = owner.run("echo late >/srv/late && sync /srv/late");
    const ended = await Promise.race([write, lab.sleep(180)]);
    assert.equal(ended, undefined, "a write did not wait");
    assert.doesNotMatch(await owner.must("dmesg"), KERNEL_IO_ERRORS);
    for (const guest of lab.guests) await lab.isolate(guest, false);
    const recovery = await secondsOf(() => waitForCount(lab));
    // The other server may take over before the old active node's heartbeats arrive again.
    const [{ code }, now] = [await write, await lab.owner()];
    if (now === owner) assert.equal(code, 0, "the write that waited has failed");
    if (code === 0) assert.equal(await now.must("cat /srv/late"), "late\n");
    return { recovery };
  },
}];
