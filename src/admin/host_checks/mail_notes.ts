/** Describes the limits of a mail channel whose transport belongs to a group. */
import { errorMessage } from "../../base/errors.ts";
import type { MailChannel } from "../../config/notify_types.ts";
import type { Config } from "../../config/types.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { groupOfTransport } from "../../resource/mail/group_transport.ts";
import { transportOf } from "../../resource/mail/transport.ts";

const TIMEOUT_MS = 10_000;

/** The notes of `check --host` about the mail channels that `node` may use. */
export async function mailNotes(config: Config, node: string): Promise<string[]> {
  const notes: string[] = [];
  for (const channel of config.notify?.channels ?? []) {
    if (channel.kind !== "mail" || channel.nodes?.includes(node) === false) continue;
    const texts = await withTimeout(TIMEOUT_MS, (limit) => notesOn(channel, config, node, limit))
      .catch((error) => [errorMessage(error)]);
    notes.push(...texts.map((text) => `notify.channels.${channel.name}: ${text}`));
  }
  return notes;
}

async function notesOn(
  channel: MailChannel,
  { groups, nodes, notify, cluster }: Config,
  node: string,
  signal: AbortSignal,
): Promise<string[]> {
  const transport = await transportOf(channel.sendmail, signal);
  const group = transport && await groupOfTransport(transport, groups, node, signal);
  if (!transport || !group) return [];
  const senders = channel.nodes ?? nodes.map(({ name }) => name);
  const hasOtherRoute = senders.some((name) => !group.candidates.includes(name)) ||
    cluster.alert !== undefined || notify!.channels.some(({ kind }) => kind !== "mail");
  const isRunning = await transport.isRunning();
  return [
    !isRunning &&
    `${transport.name} belongs to group ${group.name} and is not running on ${node}, so ${node} ` +
      `leaves its notifications to the node that runs ${group.name}. Other mail from ${node}, ` +
      `such as that of cron, can remain in ${transport.queue}`,
    // A node that runs a separate instance of the transport does not depend on the group.
    !hasOtherRoute &&
    `if this channel uses the ${transport.name} of group ${group.name}, its messages wait while ` +
      "that group is down. Add a channel of another kind, or a sender outside the group, such " +
      "as the witness",
  ].filter((text) => text !== false);
}
