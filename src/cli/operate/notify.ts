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
import { type Channel, channelsOf } from "../../agent/notify/channels.ts";
import { sanitizeLogLine } from "../../base/log_line.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printError, printLine } from "../base/output.ts";
import { sendTest } from "../../agent/notify/test_message.ts";
import { request } from "../../api/client.ts";
import { localNode, openConfig } from "../../config/selection.ts";
import type { Config } from "../../config/types.ts";
import type { ConfigStatus } from "../../status/types.ts";

export const notifyTestCommand = defineCommand(
  "test",
  {
    brief: message`Send a test message on every notification channel.`,
    description: `The local agent sends the messages, so they take the same route as real
      notifications. It uses the configuration file, even if that has not been pushed. If no agent is
      running, the command sends them itself and ignores the proxy variables of the shell.
      Run it on every node, because any node may have to send a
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
  const send = await senderFor(config, node);
  const results = await Promise.all(chosen.map((each) => test(each, node, send)));
  return results.every((works) => works) ? EXIT.done : EXIT.failed;
}

/** Tests the channel with this name. Resolves to null, or to the reason for the failure. */
type Send = (channel: string) => Promise<string | null>;

/** Prefers the agent, whose environment and permissions differ from those of a shell. */
async function senderFor(config: Config, node: string): Promise<Send> {
  const { runtime } = config.paths;
  let isExplained = false;
  const sendHere = (channel: string, why: string) => {
    if (!isExplained) {
      printError(`Note: this command sends the test itself, because the agent on ${node} ${why}.`);
    }
    isExplained = true;
    for (const name of Object.keys(Deno.env.toObject())) {
      if (/^(https?|all|no)_proxy$/i.test(name)) Deno.env.delete(name);
    }
    return sendTest(config, channel, node);
  };
  const known = await request(runtime, "GET", "/v1/config").catch(() => null) as
    | ConfigStatus
    | null;
  if (known === null) return (channel) => sendHere(channel, "cannot be reached");
  if ((known.file ?? known.running) !== config.hash) {
    return (channel) => sendHere(channel, "reads a different configuration file");
  }
  return (channel) =>
    request(runtime, "POST", "/v1/command", { type: "notifyTest", channel }).then(
      () => null,
      (error) => error.message,
    );
}

async function test(channel: Channel, node: string, send: Send): Promise<boolean> {
  const { name, kind, nodes } = channel;
  if (nodes?.includes(node) === false) {
    printLine(`${name} (${kind}): skipped, because only ${nodes.join(", ")} may use this channel`);
    return true;
  }
  const reason = await send(name);
  const success = kind === "mail" ? `accepted by ${channel.sendmail} on` : "sent from";
  const result = reason === null
    ? `${success} ${node}`
    : `FAILED on ${node}: ${sanitizeLogLine(reason)}`;
  printLine(`${name} (${kind}): ${result}`);
  return reason === null;
}
