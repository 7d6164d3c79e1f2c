/**
 * Keeps a message out of a mail queue that nothing processes. On a passive node, the `sendmail` of a
 * group's Postfix accepts every message, and the next mount hides it.
 */
import type { GroupConfig } from "../../config/types.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { groupOfTransport } from "../../resource/mail/group_transport.ts";
import { type MailTransport, transportOf } from "../../resource/mail/transport.ts";
import type { Message } from "../../status/notify/types.ts";

/** The time limit for each query, in milliseconds. */
const TIMEOUT_MS = 10_000;
const FAILOVER_MS = 60_000;

/** The reason why a message was not sent. */
export interface Unsent {
  readonly reason: string;
  /** Set if that is normal on a passive node, and the active node is expected to send it. */
  readonly isDeferred?: true;
}

interface Origin {
  readonly node: string;
  readonly groups: readonly GroupConfig[];
  readonly isOverdue: boolean;
}

/** Whether a message has waited for longer than a failover takes, so that the group is probably down. */
export function isOverdue({ delayedMs }: Pick<Message, "delayedMs">): boolean {
  return (delayedMs ?? 0) >= FAILOVER_MS;
}

/** Calls `submit` unless the transport behind `sendmail` belongs to a group and is stopped. */
export async function submitIfProcessed(
  sendmail: string,
  origin: Origin,
  signal: AbortSignal,
  submit: () => Promise<Unsent | null>,
): Promise<Unsent | null> {
  if (!origin.groups.some(({ candidates }) => candidates.includes(origin.node))) return submit();
  const transport = await withTimeout(TIMEOUT_MS, (limit) => transportOf(sendmail, limit), signal);
  if (transport === null || transport.triesOnce && origin.isOverdue) return submit();
  // The group may stop during the submission. A message had better arrive twice than never.
  return await whyIdle(transport, origin, signal) ?? await submit() ??
    await whyIdle(transport, origin, signal);
}

async function whyIdle(
  transport: MailTransport,
  { node, groups }: Origin,
  signal: AbortSignal,
): Promise<Unsent | null> {
  if (await transport.isRunning()) return null;
  const find = (limit: AbortSignal) => groupOfTransport(transport, groups, node, limit);
  const group = await withTimeout(TIMEOUT_MS, find, signal);
  return group === undefined ? null : {
    reason: `${transport.name} belongs to group ${group.name} and is not running on ${node}, so ` +
      `${node} leaves its notifications to the node that runs ${group.name}`,
    isDeferred: true,
  };
}
