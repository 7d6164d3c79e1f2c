/**
 * `bascule notify test`: sends a test message on every notification channel.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";
import { type Channel, channelsOf, deliver } from "../../agent/notify/channels.ts";
import { harmless } from "../../status/logging.ts";
import { testNotice } from "../../status/notify/notices.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { type GlobalOptions, localNode, openConfig } from "../base/options.ts";
import { printLine } from "../base/output.ts";

/** The command `notify test`. */
export const notifyTestCommand = defineCommand(
  "test",
  {
    brief: message`Send a test message on every notification channel.`,
    description: `The command reads the configuration file and sends the messages from the local
      node, so it needs no running agent. Run it on every node, because any node may have to send a
      notification. The exit code is 1 if a channel fails.`,
  },
  object({
    channel: optional(argument(string({ metavar: "CHANNEL" }), {
      description: message`Test only this channel. The alert command is the channel ${"alert"}.`,
    })),
  }),
  runNotifyTest,
);

/** Prints one line for each channel. */
export async function runNotifyTest(
  options: GlobalOptions & { readonly channel: string | undefined },
): Promise<number> {
  const config = openConfig(options);
  const node = localNode(config, options).name;
  const all = channelsOf(config);
  if (all.length === 0) {
    throw new CommandError(
      `${config.file} has no notification channel, so the cluster sends no notifications. ` +
        "Add a table [notify.channels.NAME]",
    );
  }
  const chosen = all.filter(({ name }) => name === (options.channel ?? name));
  if (chosen.length === 0) {
    const names = all.map(({ name }) => name).join(", ");
    throw new CommandError(
      `there is no channel ${options.channel}. Specify one of ${names}`,
      EXIT.usage,
    );
  }
  const results = await Promise.all(chosen.map((each) => test(each, config.cluster.name, node)));
  return results.every((works) => works) ? EXIT.done : EXIT.failed;
}

async function test(channel: Channel, cluster: string, node: string): Promise<boolean> {
  const { name, kind, nodes } = channel;
  if (nodes?.includes(node) === false) {
    printLine(`${name} (${kind}): skipped, because only ${nodes.join(", ")} may use this channel`);
    return true;
  }
  const notice = testNotice(name, { cluster, node, verdict: "OK", wall: Date.now() });
  const reason = await deliver(
    channel,
    { ...notice, id: crypto.randomUUID(), delayedMs: null, active: null },
    { cluster, node, events: [], signal: new AbortController().signal },
  );
  const success = kind === "mail" ? `accepted by ${channel.sendmail} on` : "sent from";
  const result = reason === null ? `${success} ${node}` : `FAILED on ${node}: ${harmless(reason)}`;
  printLine(`${name} (${kind}): ${result}`);
  return reason === null;
}
