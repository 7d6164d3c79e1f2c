/**
 * Tests how the Primary of a shared volume admits attachments. The test plays the relays, and names
 * each link after its node.
 */
import assert from "node:assert/strict";
import { Admission } from "../../src/attachment/admission.ts";
import { FIRST_ATTACHED_REQUEST } from "../../src/attachment/admission_types.ts";
import { WINDOW } from "../../src/attachment/types.ts";
import { ESHUTDOWN } from "../../src/volume/context.ts";
import { FrameKind } from "../../src/wire/link_frames.ts";
import { FrameHeader } from "../../src/wire/replication.ts";
import { SETTINGS, ticketOf } from "./settings.ts";

const PRIMARY = { role: "Primary", epoch: 5, size: 4096, frozen: false, continuity: "c" } as const;

class Bench {
  readonly #log: string[] = [];
  buffers = 0;
  readonly admission = new Admission<string>({
    ...{ note() {}, report() {} },
    acquire: () => this.buffers++,
    release: () => this.buffers--,
    sendData: (link) => this.#log.push(`${link} answered`),
    sendControl: (link, { type }) => this.#log.push(`${link} ${type}`),
    hangUp: (link) => this.#log.push(`${link} closed`),
    submit: () => this.#log.push("submitted"),
  }, SETTINGS);

  constructor() {
    this.admission.follow(PRIMARY);
  }

  /** Runs one turn of the admission, and asserts that exactly these events are new. */
  expect(...events: string[]): void {
    this.admission.turn();
    assert.deepEqual(this.#log.splice(0), events);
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
