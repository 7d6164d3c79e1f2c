import assert from "node:assert/strict";
import { eventText } from "../../src/status/event_text.ts";

Deno.test("an event names its group exactly once", () => {
  for (
    const text of ["Failover: group web moved from a to b", "Group web is up", "a has group web."]
  ) {
    assert.equal(eventText({ group: "web", text }), text);
  }
  for (const text of ["a is taking over", "Waiting for group web2", "process:web has exited"]) {
    assert.equal(eventText({ group: "web", text }), `web: ${text}`);
  }
  assert.equal(eventText({ text: "Node a is online" }), "Node a is online");
});
