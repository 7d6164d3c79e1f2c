/** Everything stops at once: the agents, the machines, or the network. */
import assert from "node:assert/strict";
import { COUNTERS, waitForCount } from "../counter.ts";
import type { Lab } from "../lab.ts";
import { killAgent, supervise } from "../supervision.ts";
import { secondsOf, type Trial } from "../trial.ts";

/** In the log of a kernel. */
export const TROUBLE = /I\/O error|Aborting journal|Remounting filesystem read-only|shut down/;

/** What nobody has synced is there afterwards only if the stop was in order. */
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
  about: "all agents are stopped at once: unmounted in order, and released",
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

/** Of agents, machines and links. */
export const STOPS: readonly Trial[] = [...ALL_AGENTS, {
  name: "crash",
  about: "the active agent is killed amid writes: its unit brings it back, and nothing is left",
  plan: COUNTERS.ext4,
  async play(lab) {
    await waitForCount(lab);
    const victim = await lab.owner();
    await supervise(victim, true);
    // Breaks when systemd waits for a program whose request the agent has taken along.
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
  about: "all machines shut down together: both replicas are clean, and it all comes back",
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
  about: "the links of all nodes are down for three minutes: no I/O error, and it goes on",
  plan: COUNTERS.ext4,
  async play(lab) {
    await waitForCount(lab);
    const owner = await lab.owner();
    await owner.must("dmesg --clear");
    for (const guest of lab.guests) await lab.isolate(guest, true);
    const write = owner.run("echo late >/srv/late && sync /srv/late");
    const ended = await Promise.race([write, lab.sleep(180)]);
    assert.equal(ended, undefined, "a write did not wait");
    assert.doesNotMatch(await owner.must("dmesg"), TROUBLE);
    for (const guest of lab.guests) await lab.isolate(guest, false);
    const recovery = await secondsOf(() => waitForCount(lab));
    // The others may be quicker to take over than the owner is to be heard.
    const [{ code }, now] = [await write, await lab.owner()];
    if (now === owner) assert.equal(code, 0, "the write that waited has failed");
    if (code === 0) assert.equal(await now.must("cat /srv/late"), "late\n");
    return { recovery };
  },
}];
