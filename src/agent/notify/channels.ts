/** Lists the channels of a configuration, and sends one message on one channel. */
import { errorMessage } from "../../base/errors.ts";
import type { ChannelConfig, CommonChannel } from "../../config/notify_types.ts";
import { ALERT_CHANNEL } from "../../config/sections/notify.ts";
import type { BoundedCommand, Config, GroupConfig } from "../../config/types.ts";
import { type ChildOptions, runCommand } from "../../resource/process/child.ts";
import { formatLine } from "../../status/logging.ts";
import { mailText, sendmailCommand } from "../../status/notify/mail.ts";
import type { Message } from "../../status/notify/types.ts";
import { postOf } from "../../status/notify/webhooks.ts";
import { headline, paragraphs } from "../../status/notify/wording.ts";
import { post } from "./http.ts";
import { isOverdue, submitIfProcessed, type Unsent } from "./sendmail.ts";
import { runningTimeout } from "../../os/process/running_time.ts";

/** A configured channel, or the alert command. */
export type Channel = ChannelConfig | CommonChannel & BoundedCommand & { readonly kind: "command" };

/** The circumstances of a delivery. */
export interface Sender {
  readonly cluster: string;
  readonly node: string;
  /** One of them may run the mail transport. */
  readonly groups: readonly GroupConfig[];
  /** The lines of the event log that led up to the message, for the alert command. */
  readonly events: readonly string[];
  /** Ends the delivery early. */
  readonly signal: AbortSignal;
}

/** Returns all channels of a configuration. */
export function channelsOf({ cluster: { alert }, notify }: Config): Channel[] {
  const command = { name: ALERT_CHANNEL, kind: "command", minSeverity: "warning" } as const;
  return [...(alert === undefined ? [] : [{ ...command, ...alert }]), ...notify?.channels ?? []];
}

/** Sends a message. Resolves to null, or to the reason for the failure without any secret. */
export async function deliver(
  channel: Channel,
  message: Message,
  sender: Sender,
): Promise<Unsent | null> {
  const { cluster } = sender;
  const signal = AbortSignal.any([sender.signal, runningTimeout(channel.timeout)]);
  switch (channel.kind) {
    case "command":
      return run({ command: channel.command, ...commandInput(message, sender) }, signal);
    case "mail": {
      const input = mailText(channel, cluster, message);
      const options = { command: sendmailCommand(channel), environment: {}, input };
      const origin = { ...sender, isOverdue: isOverdue(message) };
      return submitIfProcessed(channel.sendmail, origin, signal, () => run(options, signal))
        .catch((error) => ({ reason: errorMessage(error) }));
    }
    default: {
      const reason = await post(
        channel,
        (url) => postOf(channel.kind, url, cluster, message, Date.now()),
        signal,
      );
      return reason === null ? null : { reason };
    }
  }
}

/** Every line of the input has the format of the event log, because scripts may parse it. */
function commandInput(message: Message, { cluster, node, events }: Sender) {
  const { kind, severity, code, at } = message;
  const isTrouble = kind !== "resolved" && severity !== "info";
  const level = !isTrouble ? "info" : severity === "critical" ? "error" : "warning";
  const head = { time: new Date(at), level, node: message.node, rule: kind } as const;
  const lines = [headline(message), ...paragraphs(cluster, message).join("\n").split("\n")]
    .filter((line) => line !== "").map((line) => formatLine(head, line));
  return {
    environment: {
      BASCULE_CLUSTER: cluster,
      BASCULE_NODE: node,
      BASCULE_SUMMARY: headline(message),
      BASCULE_SEVERITY: severity,
      BASCULE_KIND: kind,
      BASCULE_CODE: code,
    },
    input: [...events, ...lines, ""].join("\n"),
  };
}

async function run(
  options: Omit<ChildOptions, "onLine">,
  signal: AbortSignal,
): Promise<Unsent | null> {
  try {
    const { code, text } = await runCommand({ ...options, onLine: () => {} }, signal);
    return code === 0 ? null : { reason: text };
  } catch (error) {
    return { reason: errorMessage(error) };
  }
}
