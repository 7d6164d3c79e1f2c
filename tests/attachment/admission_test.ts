/**
 * Tests how the Primary of a shared volume admits attachments. The test plays the relays, and names
 * each link after its node.
 */
import assert from "node:assert/strict";
import { Admission, type ServedState } from "../../src/attachment/admission.ts";
import { FIRST_ATTACHED_REQUEST } from "../../src/attachment/admission_types.ts";
import { ReadPermit } from "../../src/attachment/read_permit.ts";
import { WINDOW } from "../../src/attachment/types.ts";
import { ESHUTDOWN } from "../../src/volume/context.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import { FrameHeader } from "../../src/wire/replication.ts";
import { READ, SETTINGS, ticketOf } from "./settings.ts";

const PRIMARY = {
  role: "Primary",
  epoch: 5,
  size: 4096,
  frozen: false,
  continuity: "c",
  disk: "UpToDate",
} as const;

class Bench {
  readonly #log: string[] = [];
  #writers: readonly string[] | undefined;
  buffers = 0;
  hasMemory = true;
  readonly admission = new Admission<string>({
    ...{ note() {}, report() {} },
    acquire: () => this.hasMemory ? this.buffers++ : -1,
    release: () => this.buffers--,
    sendData: (link) => this.#log.push(`${link} answered`),
    sendControl: (link, message) => {
      this.#log.push(`${link} ${message.type}`);
      if (message.type === "PONG") this.#writers = message.writers;
    },
    hangUp: (link) => this.#log.push(`${link} closed`),
    submit: () => this.#log.push("submitted"),
  }, SETTINGS);

  constructor() {
    this.admission.permit = new ReadPermit();
    this.admission.follow(PRIMARY);
  }

  /** Whether the relay of node a may read the first sector itself. */
  readsLocally(now = 0): boolean {
    const lease = () => ({ epoch: PRIMARY.epoch, until: Infinity });
    return this.admission.permit!.read(READ, 1, now, { lease, copy: () => true });
  }

  /** Runs one turn of the admission, and asserts that exactly these events are new. */
  expect(...events: string[]): void {
    this.admission.turn();
    assert.deepEqual(this.#log.splice(0), events);
  }

  writersFor(link: string): readonly string[] | undefined {
    this.admission.control(link, { type: "PING", session: 1, question: 1 });
    return this.#writers;
  }

  owns(node: string, epoch: number, primaryEpoch: number = PRIMARY.epoch): void {
    const user = {
      ...ticketOf("web", epoch),
      owner: { node, incarnation: 1 },
      candidates: ["a", "b"],
    };
    this.admission.roster({ volume: "data", epoch: primaryEpoch, users: [user] });
  }

  attach(link: string, epoch: number): void {
    this.admission.accepted(link, link[0]!);
    this.admission.control(link, { type: "ATTACH", ticket: epoch ? ticketOf("web", epoch) : null });
  }

  send(link: string, kind = FrameKind.Write): void {
    const buffer = kind === FrameKind.Write ? this.buffers++ : -1;
    this.admission.frame(link, new FrameHeader().of(kind, 1, 1, 0, 512), buffer);
  }
}

function attached(): Bench {
  const bench = new Bench();
  bench.owns("a", 1);
  bench.attach("a", 1);
  bench.expect("a ATTACHED");
  return bench;
}

/** Also attaches an instance on node b, for which the Primary must wait. */
function withInstance(): Bench {
  const bench = attached();
  const users = Object.entries({ a: "web", b: "web@b" }).map(([node, group]) => (
    { ...ticketOf(group, 1), owner: { node, incarnation: 1 }, candidates: [node] }
  ));
  bench.admission.roster({ volume: "data", epoch: PRIMARY.epoch, users });
  bench.admission.accepted("b", "b");
  bench.admission.control("b", { type: "ATTACH", ticket: ticketOf("web@b", 1) });
  bench.expect("b ATTACHED");
  assert.ok(!bench.readsLocally());
  bench.admission.control("b", { type: "PING", session: 1 });
  bench.expect("b PONG");
  return bench;
}

Deno.test("no client is admitted on the basis of records from an earlier Primary epoch", () => {
  const bench = new Bench();
  bench.owns("a", 1, 3);
  bench.attach("a", 1);
  bench.expect();
  bench.owns("b", 2);
  bench.expect("a EVICTED");
});

Deno.test("a newer ticket is admitted once the group's record confirms it, which evicts the old client", () => {
  const bench = attached();
  bench.attach("b", 2);
  bench.expect();
  bench.send("a");
  bench.owns("b", 2);
  bench.expect("a EVICTED", "b ATTACHED");
  bench.send("a");
  bench.expect();
  assert.equal(bench.buffers, 0);
});

Deno.test("a node that connects again is admitted when its earlier requests have ended", () => {
  const bench = attached();
  bench.send("a");
  bench.expect("submitted");
  bench.attach("a2", 1);
  bench.expect("a closed");
  bench.admission.answer(FIRST_ATTACHED_REQUEST, 0);
  bench.expect("a2 ATTACHED");
  assert.equal(bench.buffers, 0);
});

Deno.test("a candidate without a ticket can only read, and does not evict the attached client", () => {
  const bench = attached();
  for (const link of ["b", "c"]) bench.attach(link, 0);
  bench.expect("b ATTACHED");
  bench.send("b", FrameKind.Read);
  bench.send("c", FrameKind.Read);
  bench.expect("c closed", "submitted");
  bench.send("b");
  bench.expect("b closed");
});

Deno.test("a demotion closes the connections instead of reporting errors", () => {
  const bench = attached();
  bench.send("a");
  bench.expect("submitted");
  bench.admission.answer(FIRST_ATTACHED_REQUEST, ESHUTDOWN);
  bench.admission.follow(PRIMARY);
  bench.attach("a2", 1);
  bench.expect("a closed");
});

Deno.test("a relay that exceeds its window is disconnected", () => {
  const bench = attached();
  for (let count = 0; count <= WINDOW.requests; count++) bench.send("a");
  bench.expect("a closed");
  assert.equal(bench.buffers, 0);
});

Deno.test("local reads of a range are excluded until its write has been answered", () => {
  for (const kind of [FrameKind.Write, FrameKind.Trim, FrameKind.Zero, FrameKind.ZeroAllocated]) {
    const bench = attached();
    bench.send("a", kind);
    bench.expect("submitted");
    assert.ok(!bench.readsLocally());
    bench.admission.answer(FIRST_ATTACHED_REQUEST, 0);
    assert.ok(bench.readsLocally());
  }
});

Deno.test("local reads end at once when the replica or the connection can no longer serve", () => {
  const changes: Partial<ServedState>[] = [
    { frozen: true },
    { role: "Secondary" },
    { epoch: 6 },
    { disk: "Diskless" },
    { disk: "Inconsistent" },
  ];
  for (const change of [...changes, null]) {
    const bench = attached();
    assert.ok(bench.readsLocally());
    if (change === null) bench.admission.disconnected("a");
    else bench.admission.follow({ ...PRIMARY, ...change });
    assert.ok(!bench.readsLocally(), JSON.stringify(change));
    bench.admission.turn();
    assert.ok(!bench.readsLocally(), JSON.stringify(change));
  }
});

Deno.test("local reads end with an eviction, and when the Primary's thread stops running", () => {
  const bench = attached();
  assert.ok(!bench.readsLocally(SETTINGS.unresponsiveAfter));
  bench.owns("b", 2);
  bench.expect("a EVICTED");
  assert.ok(!bench.readsLocally());
});

Deno.test("local reads cannot see that the heartbeat of an instance has stopped", () => {
  // Breaks when OCFS2 on the Primary's node recovers the journal of a node that can still write.
  const bench = withInstance();
  bench.admission.tick(1500);
  bench.expect();
  assert.deepEqual([bench.readsLocally(1999), bench.readsLocally(2000)], [true, false]);
  bench.hasMemory = false;
  bench.send("b", FrameKind.Read);
  bench.send("b");
  bench.expect();
  assert.ok(!bench.readsLocally(1500));
  bench.admission.disconnected("b");
  bench.expect("b closed");
  assert.ok(!bench.readsLocally(1500));
});

Deno.test("local reads cannot see a write that a demotion has abandoned", () => {
  const bench = withInstance();
  bench.send("b");
  bench.expect("submitted");
  bench.owns("a", 1);
  bench.expect("b closed");
  bench.admission.answer(FIRST_ATTACHED_REQUEST, ESHUTDOWN);
  assert.ok(!bench.readsLocally());
  bench.expect();
  assert.ok(!bench.readsLocally());
});

Deno.test("an evicted node is among the writers until its last write has been answered", () => {
  // Breaks when a write of an evicted node can follow the replay of its GFS2 journal.
  const bench = attached();
  bench.send("a");
  bench.expect("submitted");
  bench.send("a");
  bench.owns("b", 2);
  bench.attach("b", 2);
  assert.deepEqual(bench.writersFor("b"), ["b", "a"]);
  bench.expect("b PONG", "a EVICTED", "b ATTACHED");
  bench.admission.answer(FIRST_ATTACHED_REQUEST, 0);
  assert.deepEqual(bench.writersFor("b"), ["b"]);
  bench.send("a");
  bench.expect("b PONG");
});

Deno.test("a Primary that may have a successor does not name the writers", () => {
  const bench = attached();
  bench.admission.follow({ ...PRIMARY, frozen: true });
  assert.equal(bench.writersFor("a"), undefined);
  bench.admission.follow(PRIMARY);
  assert.deepEqual(bench.writersFor("a"), ["a"]);
});
