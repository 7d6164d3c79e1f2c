/** Both servers write into one directory of a cluster file system, and read each other's files. */
import assert from "node:assert/strict";
import type { Guest } from "./guest.ts";
import type { Lab } from "./lab.ts";
import type { Plan } from "./plan.ts";
import { SyncedFiles } from "./synced_files.ts";
import { type Figures, secondsOf, type Trial } from "./trial.ts";

/** The files of all rounds, because a later failure must not lose earlier files either. */
export const WRITTEN = new WeakMap<Lab, SyncedFiles[]>();

/** Waits until both instances run, and both replicas are up to date. */
export async function waitForMounts(lab: Lab): Promise<void> {
  for (const guest of [lab.a, lab.b]) {
    await lab.until(`${guest.name} has mounted the file system`, async () => {
      const group = (await lab.status(guest))?.groups.find(({ name }) =>
        name === `web@${guest.name}`
      );
      return group?.resources.every(({ state }) => state === "running") === true;
    });
  }
  await lab.waitInSync();
}

/** Writes and syncs files on one server until it is stopped or a write fails. */
class Writer {
  readonly files = new SyncedFiles();
  /** The longest time for one file, in seconds. */
  longest = 0;
  #hasFailed = false;
  #isStopped = false;
  readonly #ended: Promise<void>;

  constructor(readonly lab: Lab, readonly guest: Guest) {
    this.#ended = this.#write();
  }

  /** Waits for further files, and fails if any write has failed. */
  async progress(): Promise<void> {
    const goal = this.files.count + 3;
    await this.lab.until(`${this.guest.name} writes`, () => {
      assert.ok(!this.#hasFailed, `a write failed on ${this.guest.name}`);
      assert.ok(!hasCrashed(this.guest), `${this.guest.name} crashed:\n${this.guest.console}`);
      return Promise.resolve(this.files.count >= goal);
    });
  }

  stop(): Promise<void> {
    this.#isStopped = true;
    return this.#ended;
  }

  async #write(): Promise<void> {
    while (!this.#isStopped && !this.#hasFailed) {
      const seconds = await secondsOf(async () =>
        this.#hasFailed = !await this.files.writeOne(this.guest)
      );
      this.longest = Math.max(this.longest, seconds);
      // Slow down after 15 files, because verifying hundreds of them would take most of a round.
      await this.lab.sleep(this.files.count < 15 ? 0.1 : 3);
    }
  }
}

/** Whether the kernel has panicked, or o2cb has reset the guest. */
export function hasCrashed(guest: Guest): boolean {
  return /sorry to be fencing|Kernel panic/.test(guest.console);
}

/** Both servers write during `act`. Only `victim` may see an error, and no synced file may be lost. */
export async function underLoad(
  lab: Lab,
  victim: Guest | null,
  act: (survivorsWrite: () => Promise<unknown>) => Promise<unknown>,
): Promise<Figures> {
  await waitForMounts(lab);
  const writers = [lab.a, lab.b].map((guest) => new Writer(lab, guest));
  const survivors = writers.filter(({ guest }) => guest !== victim);
  const boots = survivors.map(({ guest }) => guest.boots);
  const progress = (some: Writer[]) => Promise.all(some.map((writer) => writer.progress()));
  await progress(writers);
  await act(() => progress(survivors));
  await waitForMounts(lab);
  await progress(survivors);
  assert.deepEqual(survivors.map(({ guest }) => guest.boots), boots, "a survivor was reset");
  await Promise.all(writers.map((writer) => writer.stop()));
  for (const { guest, files } of writers) await files.verify(lab.other(guest));
  WRITTEN.set(lab, [...WRITTEN.get(lab) ?? [], ...writers.map(({ files }) => files)]);
  return { "longest write": Math.max(...survivors.map(({ longest }) => longest)) };
}

/** The server that has the device while the group is stopped. */
export async function stoppedPrimary(lab: Lab): Promise<Guest> {
  return (await lab.status(lab.a))?.volumes[0]?.role === "Primary" ? lab.a : lab.b;
}

/** The rounds alternate between the servers. The victim has the Primary in two of every four. */
export function failure(
  plan: Plan,
  name: string,
  about: string,
  rounds: readonly [number, number],
  act: (lab: Lab, victim: Guest, survivorWrites: () => Promise<unknown>) => Promise<void>,
): Trial {
  return {
    name: `${plan.type}-${name}`,
    about: `${about}: the other server sees no error, and no synced file is lost`,
    plan,
    rounds,
    async play(lab, round) {
      const victim = round % 2 === 1 ? lab.a : lab.b;
      await lab.move((round - 1) % 4 < 2 ? victim : lab.other(victim));
      return await underLoad(lab, victim, (writes) => act(lab, victim, writes));
    },
  };
}
