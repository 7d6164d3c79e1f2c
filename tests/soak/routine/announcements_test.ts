/** The judgement of the routine mode. */
import assert from "node:assert/strict";
import { type Announcement, judge, type Subject } from "./announcements.ts";

function incident(from: number, until: number, ...excuses: Subject[]) {
  return { text: "a request failed", excuses, from, until };
}

Deno.test("an announcement excuses only its subjects, and only while it lasts", () => {
  // Breaks when the restart of one service hides an outage of another, or an effect that lingers.
  const restart: Announcement[] = [{ subjects: ["web", "mount"], from: 10, until: 20 }];
  assert.equal(judge(incident(12, 13, "web"), restart), "excused");
  assert.equal(judge(incident(5, 11, "web"), restart), "excused");
  assert.equal(judge(incident(19, 25, "dns", "web"), restart), "excused");
  assert.equal(judge(incident(5, 9, "web"), restart), "unannounced");
  assert.equal(judge(incident(21, 22, "web"), restart), "unannounced");
  assert.equal(judge(incident(12, 13, "database"), restart), "unannounced");
  assert.equal(judge(incident(12, 13), restart), "unannounced");
});

Deno.test("an incident is judged only when the beginning of its announcement is final", () => {
  // Breaks when a service that stops before the end of a resync is excused as a switchover.
  const standby: Announcement = { subjects: ["web"], from: 10, until: Infinity };
  assert.equal(judge(incident(12, 13, "web"), [standby]), "pending");
  Object.assign(standby, { from: 15, until: 20 });
  assert.equal(judge(incident(12, 13, "web"), [standby]), "unannounced");
  assert.equal(judge(incident(16, 17, "web"), [standby]), "excused");
});
