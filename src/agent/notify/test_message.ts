/** Sends the message of `bascule notify test`. */
import type { Config } from "../../config/types.ts";
import { testNotice } from "../../status/notify/notices.ts";
import { channelsOf, deliver } from "./channels.ts";

/** Sends from this process, which runs on `node`. Resolves to null, or to the reason for the failure. */
export async function sendTest(config: Config, name: string, node: string): Promise<string | null> {
  const channel = channelsOf(config).find((each) => each.name === name);
  if (channel === undefined || channel.nodes?.includes(node) === false) {
    return `${node} has no notification channel ${name}`;
  }
  const cluster = config.cluster.name;
  const notice = testNotice(name, { cluster, node, verdict: "OK", wall: Date.now() });
  const unsent = await deliver(
    channel,
    { ...notice, id: crypto.randomUUID(), delayedMs: null, active: null },
    { cluster, node, groups: config.groups, events: [], signal: new AbortController().signal },
  );
  return unsent?.reason ?? null;
}
