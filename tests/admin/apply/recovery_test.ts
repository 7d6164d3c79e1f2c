/** What follows the failure of a run, in every phase and for every cause. */
import assert from "node:assert/strict";
import { type Cause, type Change, PHASES, recoveryOf } from "../../../src/admin/apply/recovery.ts";

const running = [{ node: "a", id: "systemd:app", wasRunning: true }];
const idle = [{ node: "a", id: "systemd:app", wasRunning: false }];
const EDIT = { previous: "the file", guarded: ["old"], returnsCopies: false };
const SETUP = { previous: null, guarded: [], returnsCopies: false, isSetUp: true };

const CAUSES: Cause[] = [
  "request",
  "harm",
  { failedGroup: "old" },
  { failedGroup: "new" },
  "other",
];
const LETTERS = { "leave": "-", "restore": "R", "undo-setup": "U" };

/** Each word is a phase, and each of its letters is the recovery for one of the causes. */
const TABLE: [name: string, change: Change, expected: string][] = [
  ["an edit", EDIT, "-RR-- RRR-- RRR-- RRR-- RRR-- -----"],
  [
    "an edit that takes a unit over",
    { ...EDIT, taken: running },
    "-RR-- RRR-- RRR-- RRR-- RRR-- -----",
  ],
  [
    "the copy of a running service",
    { ...EDIT, taken: running, returnsCopies: true },
    "-RR-- RRR-- RRR-- RRRRR RRR-- -----",
  ],
  [
    "the copy of a stopped service",
    { ...EDIT, taken: idle, returnsCopies: true },
    "-RR-- RRR-- RRR-- RRR-- RRR-- -----",
  ],
  [
    "an edit without a way back",
    { ...EDIT, previous: null, taken: running, returnsCopies: true },
    "----- ----- ----- ----- ----- -----",
  ],
  ["a setup of empty servers", SETUP, "----- ----- ----- ----- ----- -----"],
  [
    "a setup with a stopped service",
    { ...SETUP, taken: idle },
    "----- ----- ----- ----- ----- -----",
  ],
  [
    "a setup with a running service",
    { ...SETUP, taken: running },
    "----- ----- UUUUU UUUUU ----- -----",
  ],
  [
    "a setup with a copy",
    { ...SETUP, taken: running, returnsCopies: true },
    "----- ----- UUUUU UUUUU ----- -----",
  ],
];

Deno.test("a run is undone on request, or if it has stopped something that worked", () => {
  for (const [name, change, expected] of TABLE) {
    const words = PHASES.map((phase) =>
      CAUSES.map((cause) => LETTERS[recoveryOf(phase, change, cause)]).join("")
    );
    assert.equal(words.join(" "), expected, name);
  }
});
