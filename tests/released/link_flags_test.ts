/** Pins what a replica must still send on its link, only because version 0.6.0 reads it. */
import assert from "node:assert/strict";
import type { ControlMessage } from "../../src/wire/link_frames.ts";
import { LINK_VERSIONS } from "../../src/wire/link_versions.ts";
import { Story } from "../snapshot/story.ts";

/** The control messages that both replicas decode when they reconnect. */
function messagesOfReconnection(): ControlMessage[] {
  const { world, pair } = new Story();
  const messages: ControlMessage[] = [];
  world.setLink(false);
  pair.settle(100);
  world.onDeliver = (_, message) => {
    if ("type" in message) messages.push(message);
  };
  world.setLink(true);
  pair.settle(2000);
  return messages;
}

// Breaks when a cluster cannot replicate while it is upgraded from 0.6.0 or rolled back to it.
Deno.test("the link supports version 8", () => {
  assert.ok(LINK_VERSIONS.oldest <= 8 && LINK_VERSIONS.newest >= 8);
});

// Breaks when a Secondary of 0.6.0 turns its disputed blocks into dirty ones, which a resync may overwrite.
Deno.test("HELLO has the flag heals", () => {
  const hellos = messagesOfReconnection().filter((message) => message.type === "HELLO");
  assert.deepEqual(hellos.map(({ heals }) => heals), [true]);
});

// Breaks when a passive node of 0.6.0 copies volumes at different moments, or records no backup.
Deno.test("the STORE of both replicas has the flags sets and remembers", () => {
  const stores = messagesOfReconnection().filter((message) => message.type === "STORE");
  assert.ok(stores.length >= 2);
  for (const { store } of stores) assert.deepEqual([store.sets, store.remembers], [true, true]);
});
