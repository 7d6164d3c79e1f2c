/**
 * Cuts the power under services that never call fsync, and compares what their clients were told
 * with what the other node serves.
 */
import assert from "node:assert/strict";
import type { Lab } from "../lab.ts";
import type { Figures, Trial } from "../trial.ts";
import { ALL_CLIENTS, type Item, UPLOADS, Uploads, uploadsOn } from "../uploads.ts";

/** What happens before a power cut. */
interface Course {
  readonly name: string;
  /** The age in seconds from which an item must survive. */
  readonly safeAge: number;
  /** The power is cut as soon as this ends. */
  play(lab: Lab, uploads: Uploads, round: number): Promise<void>;
}

/** A timer may fire this many seconds early, which must not excuse the loss of the last item. */
const TIMER_ERROR = 0.005;
const FILE_CLIENTS = ALL_CLIENTS.filter((client) => client !== "git");
/** Copies up to 5 MiB/s, which a guest can replicate. It keeps 200 MiB, so the volume never fills. */
const BULK = `for n in {1..3000}; do
  rm -f /srv/bulk-$((n - 200)); head -c 1M /dev/zero >/srv/bulk-$n; sleep 0.2
done`;

const QUIET: Course = {
  name: "quiet",
  safeAge: 0.2,
  async play(lab, uploads, round) {
    // Only the last client gets the shortest time, so each has that place in one of four rounds.
    const first = round % ALL_CLIENTS.length;
    for (const client of [...ALL_CLIENTS.slice(first), ...ALL_CLIENTS.slice(0, first)]) {
      await lab.sleep(1);
      await uploads.send(client);
    }
    await lab.sleep(this.safeAge);
  },
};

const OPEN: Course = {
  name: "open",
  safeAge: 2,
  async play(lab, uploads) {
    await uploads.writeWithoutClosing();
    await lab.sleep(this.safeAge);
  },
};

/** git pushes only before the cut, because an interrupted push can damage a repository. */
const BUSY: Course = {
  name: "busy",
  safeAge: 3,
  async play(lab, uploads) {
    await (await lab.owner()).must(`{ ${BULK}; } &>/dev/null &`);
    uploads.keepSending(FILE_CLIENTS);
    await uploads.waitForProgress(FILE_CLIENTS);
    for (let push = 0; push < 3; push++) await uploads.send("git");
    await lab.sleep(this.safeAge);
  },
};

/** Everything gets the longest of the times, which must not suffice without the agent's flushes. */
const CONTROL: Course = {
  name: "control",
  safeAge: BUSY.safeAge,
  async play(lab, uploads) {
    await uploads.writeWithoutClosing();
    await Promise.all(ALL_CLIENTS.map((client) => uploads.send(client)));
    await lab.sleep(this.safeAge);
  },
};

/** The result of a power cut. */
interface Damage {
  /** The lost items that had reached the safe age. */
  readonly overdue: readonly Item[];
  readonly repositoryErrors: string;
  readonly figures: Figures;
}

async function cutPower(lab: Lab, course: Course, round: number): Promise<Damage> {
  const owner = await lab.owner();
  await owner.must("rm -f /srv/bulk-*");
  await using uploads = await Uploads.begin(lab);
  await course.play(lab, uploads, round);
  const cutAt = performance.now();
  await owner.powerCut();
  await uploads.stop();
  await lab.waitForOwner(lab.other(owner));
  const ageOf = ({ at }: Item) => (cutAt - at) / 1000;
  const lost = await uploads.lost();
  const repositoryErrors = await uploads.repositoryErrors();
  owner.powerOn();
  await lab.waitInSync();
  return {
    overdue: lost.filter((item) => ageOf(item) >= course.safeAge - TIMER_ERROR)
      .map((item) => ({ ...item, age: ageOf(item) })),
    repositoryErrors,
    figures: { "age of the oldest lost item": Math.max(0, ...lost.map(ageOf)) },
  };
}

const FLUSHED = Object.values(UPLOADS).flatMap((plan) =>
  [QUIET, OPEN, BUSY].map((course): Trial => ({
    name: `files-${course.name}-${plan.type}`,
    about: `data that were never synced survive a power cut from the age of ${course.safeAge} s`,
    plan,
    rounds: course === QUIET ? [4, 20] : [1, 10],
    async play(lab, round) {
      const { overdue, repositoryErrors, figures } = await cutPower(lab, course, round);
      assert.ok(overdue.length === 0, `acknowledged items are lost: ${JSON.stringify(overdue)}`);
      assert.equal(repositoryErrors, "");
      return figures;
    },
  }))
);

const CONTROLS = (["ext4", "xfs"] as const).map((type): Trial => ({
  name: `files-control-${type}`,
  about: "with flush = false, a power cut loses data of every client",
  plan: uploadsOn(type, '{ kind = "mount", path = "/srv", flush = false }'),
  async play(lab, round) {
    // Breaks when something else writes the data, so that the other trials prove nothing.
    const { overdue, figures } = await cutPower(lab, CONTROL, round);
    const kinds = new Set(overdue.map(({ kind }) => kind));
    assert.deepEqual(kinds, new Set([...ALL_CLIENTS, "descriptor", "mapping"]));
    return figures;
  },
}));

/** The trials with flushing, and their controls. */
export const UNSYNCED_FILES: readonly Trial[] = [...FLUSHED, ...CONTROLS];
