/** Logs the incoming connections that have failed before they were authenticated. */
import { VERSION_ADVICE } from "../../wire/link_advice.ts";
import type { ReplicationEvents } from "./link_events.ts";

/** Anybody can connect, so the only warning is the first one about an incompatible version. */
export class RefusalLog {
  #hasWarned = false;

  add(why: string, events: Pick<ReplicationEvents, "note">): void {
    const warns = !this.#hasWarned && why.endsWith(VERSION_ADVICE);
    if (warns) this.#hasWarned = true;
    events.note(warns ? "warning" : "debug", "link-refused", `refused a connection: ${why}`, "");
  }
}
