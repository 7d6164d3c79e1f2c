/**
 * Tests which firmware state a guest boots with when its copies have diverged or do not exist yet.
 */
import assert from "node:assert/strict";
import type { VmResource } from "../../../src/config/types.ts";
import { pause } from "../../../src/os/process/timers.ts";
import { idleContext } from "../../../src/resource/host/prerequisites.ts";
import { MissingPrerequisite } from "../../../src/resource/process/prerequisite_watch.ts";
import { AdoptedState } from "../../../src/resource/vm/adopted_state.ts";
import { Archive, SubstituteState } from "../../../src/resource/vm/firmware/archive.ts";
import { hasOutrun, type Lineage } from "../../../src/resource/vm/firmware/lineage.ts";
import { fileStore } from "../../../src/resource/vm/firmware/store.ts";
import { FirmwareKeeper } from "../../../src/resource/vm/firmware_keeper.ts";
import { withOrigin } from "../../../src/resource/vm/marks.ts";
import { parseRoot } from "../../../src/resource/vm/xml.ts";

const { signal } = new AbortController();

/** A simulated guest. Each node that runs it appends its name to the firmware state. */
class Guest {
  readonly directory = Deno.makeTempDirSync();
  readonly path = `${this.directory}/tpm`;
  /** The name of the replicated store. */
  store: string | undefined;
  #epoch = 0;
  #lineage: Lineage | undefined;
  #content = "";

  async prepareBoot(node: string): Promise<void> {
    await pause(2);
    Deno.writeTextFileSync(this.path, "");
    this.#lineage = await this.#archive(node).restore([this.path], signal);
    this.#content = Deno.readTextFileSync(this.path);
  }

  async boot(node: string): Promise<string> {
    await this.prepareBoot(node);
    return await this.run(node);
  }

  async migrate(node: string): Promise<string> {
    Deno.writeTextFileSync(this.path, "");
    await new Archive(`${this.directory}/${node}`).expectMigration([this.path], signal);
    return await this.run(node);
  }

  async run(node: string): Promise<string> {
    Deno.writeTextFileSync(this.path, this.#content += node);
    const guest = { epoch: ++this.#epoch, lineage: this.#lineage };
    await this.#archive(node).save([this.path], signal, guest);
    return this.#content;
  }

  #archive(node: string): Archive {
    const store = this.store ? fileStore(`${this.directory}/${this.store}`) : undefined;
    return new Archive(`${this.directory}/${node}`, store);
  }

  [Symbol.dispose](): void {
    Deno.removeSync(this.directory, { recursive: true });
  }
}

Deno.test("firmware: a store that is used again does not replace newer local state", async () => {
  // Breaks when any record that the node has not written itself counts as newer.
  for (const interim of [undefined, "other"]) {
    using guest = new Guest();
    guest.store = "old";
    await guest.boot("a");
    guest.store = interim;
    await guest.boot("a");
    await guest.migrate("b");
    guest.store = "old";
    assert.equal(await guest.boot("b"), "aabb");
    assert.equal(await guest.boot("a"), "aabba");
  }
});

Deno.test("firmware: a stored record is not outdated if only its time or only its epoch is lower", () => {
  for (const saved of [{ epoch: 6, time: 1 }, { epoch: 1, time: 6 }]) {
    assert.equal(hasOutrun({ saved: { epoch: 5, time: 5 } }, { saved }, "store"), false);
  }
});

Deno.test("firmware: a store can be rolled back, and outranks the blank state of a failover", async () => {
  using guest = new Guest();
  guest.store = "store";
  await guest.boot("a");
  const backup = Deno.readFileSync(`${guest.directory}/store`);
  await guest.boot("a");
  Deno.writeFileSync(`${guest.directory}/store`, backup);
  assert.equal(await guest.boot("a"), "aa");
  guest.store = undefined;
  assert.equal(await guest.boot("b"), "b");
  guest.store = "store";
  assert.equal(await guest.boot("b"), "aab");
});

Deno.test("firmware: a migration replaces blank state with the original, but not the reverse", async () => {
  // Breaks when the failback after a failover loses the TPM of a guest that has no replicated store.
  using guest = new Guest();
  await guest.prepareBoot("b");
  await guest.boot("a");
  assert.equal(await guest.boot("b"), "b");
  await assert.rejects(guest.migrate("a"), SubstituteState);
  assert.equal(await guest.boot("a"), "aa");
  await guest.migrate("b");
  assert.equal(await guest.boot("b"), "aabb");

  // An administrator can decide to keep the new state.
  await guest.boot("c");
  await assert.rejects(guest.migrate("a"), SubstituteState);
  Deno.removeSync(`${guest.directory}/a/firmware.json`);
  await guest.run("a");
  assert.equal(await guest.boot("a"), "caaa");
});

Deno.test("firmware: the refusal of an adopted guest is predicted until its state is replicated", async () => {
  // Breaks when only a start finds the refusal, or when the resulting ban needs a cleanup.
  using guest = new Guest();
  const { directory, path } = guest;
  const tpm = `<tpm><backend type='emulator'><source type='file' path='${path}'/></backend></tpm>`;
  const text = await withOrigin(`<domain><name>g</name><devices>${tpm}</devices></domain>`, "a");
  const storage = { volumes: [], paths: { state: directory, runtime: directory } };
  Deno.writeTextFileSync(path, "key");
  for (const state of [undefined, { directory }]) {
    const vm = { name: "g", state } as VmResource;
    const predict = async (node: string, runs = false) =>
      new AdoptedState(vm, { ...idleContext(node), storage, runsElsewhere: () => runs })
        .predict(await parseRoot(text), signal).then(() => "ready", String);
    assert.equal(await predict("a"), "ready");
    assert.match(await predict("b"), /only a, /);
    for (const runs of [true, false]) {
      assert.match(await predict("b", runs), state ? /^ready/ : /Set state/);
    }
    // The start consults the store itself, which is empty, and corrects the prediction.
    const keeper = new FirmwareKeeper(vm, { ...idleContext("b"), storage });
    await assert.rejects(keeper.restore(text, signal), MissingPrerequisite);
    assert.match(await predict("b"), /only a, /);
  }
});
