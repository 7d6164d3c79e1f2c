/**
 * `bascule config push`: bring the configuration on the disks into force, without stopping anything
 * that need not stop.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { multiple } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { path } from "@optique/run/valueparser";
import type { Config } from "../config/types.ts";
import type { ConfigStatus, StatusDocument } from "../status/types.ts";
import { restartOrder } from "../status/warnings.ts";
import { askAgent, hasSocket, runtimeDirectory } from "./ask_agent.ts";
import { defineCommand } from "./command.ts";
import { type CopyOptions, copyToNodes } from "./copy/copy.ts";
import { CommandError, EXIT } from "./exit.ts";
import { nodeName } from "./names.ts";
import { openConfig } from "./options.ts";
import { printLine } from "./output.ts";
import { sshOptions } from "./ssh.ts";

/** The command `config push`. */
export const configPushCommand = defineCommand(
  "push",
  message`Bring the configuration that was copied to every node into force: running agents take over what they can, and voters change one at a time.`,
  object({
    copy: option("--copy", {
      description:
        message`First copy file, key, and the scripts and certificates that it names, over ssh: to all nodes or to none.`,
    }),
    dryRun: option("--dry-run", {
      description:
        message`With --copy: check on every node and say what differs; replace and push nothing.`,
    }),
    without: multiple(option("--without", nodeName, {
      description: message`With --copy: leave out a node that is down.`,
    })),
    except: multiple(option("--except", path({ metavar: "FILE" }), {
      description: message`With --copy: leave out a file of which each node has its own.`,
    })),
    ...sshOptions,
  }),
  runConfigPush,
);

/** Exit code 0 when it is in force, or in the record and waits for restarts that are named. */
export async function runConfigPush(
  options: CopyOptions & { readonly copy: boolean },
): Promise<number> {
  const { copy, dryRun, sudo, sshConfig, without, except } = options;
  if (!copy && (dryRun || sudo || sshConfig || without.length + except.length > 0)) {
    const text = "--dry-run, --without, --except, --ssh-config and --sudo are about a copy";
    throw new CommandError(`config push: ${text}; add --copy`, EXIT.usage);
  }
  const config = openConfig(options);
  const { hash } = config;
  const directory = runtimeDirectory(options);
  if (copy && !hasSocket(directory)) {
    await copyToNodes(config, options);
    printLine("no agent runs here, so nothing is pushed: an agent that is started runs its file");
    return EXIT.done;
  }
  const before = await askAgent(directory, "GET", "/v1/config") as ConfigStatus;
  if (before.problem !== null) throw new CommandError(before.problem, EXIT.usage);
  for (const line of differenceLines(before)) printLine(line);
  if (copy) {
    checkPushable(before, config);
    await copyToNodes(config, options);
    if (dryRun) return EXIT.done;
  }
  await askAgent(directory, "POST", "/v1/command", { type: "push", hash });
  const after = await askAgent(directory, "GET", "/v1/status") as StatusDocument;
  for (const line of outcomeLines(after, hash)) printLine(line);
  return EXIT.done;
}

/** A file that cannot be pushed would wait on every node for the next start of its agent. */
function checkPushable({ file, running, refused }: ConfigStatus, config: Config): void {
  if ((file ?? running) !== config.hash) {
    throw new CommandError(
      `${config.file}: nothing is copied, the agent here reads another file; write that one`,
    );
  }
  if (refused.length > 0) throw new CommandError(`nothing is copied: ${refused.join("\n")}`);
}

/** What differs between the running configuration and the file. */
export function differenceLines(config: ConfigStatus): string[] {
  const { live, restart, refused } = config;
  if (live.length + restart.length + refused.length === 0) {
    return ["the file holds what runs here"];
  }
  return [
    "the file differs from what runs here:",
    ...live.map((line) => `  ${line}`),
    ...restart.map((line) => `  ${line} (needs a restart of the agent)`),
    ...refused.map((line) => `  ${line} (cannot be pushed)`),
  ];
}

/** Who runs what was pushed, and who has to be restarted. */
export function outcomeLines({ nodes, config, groups }: StatusDocument, hash: string): string[] {
  const voters = nodes.filter(({ voter }) => voter === true).map(({ name }) => name);
  const heard = nodes.filter((node) => node.state !== "offline" && node.config !== null);
  const late = heard.filter((node) => node.config !== hash).map(({ name }) => name)
    .filter((name) => !(config?.leaving ?? []).includes(name));
  const lines = [`configuration ${hash.slice(0, 12)} is in force; voters: ${voters.join(", ")}`];
  if (config?.waitsFor) lines.push(`it waits for ${config.waitsFor}`);
  if (late.length > 0) {
    lines.push(
      `${late.join(", ")} still ${
        late.length === 1 ? "runs" : "run"
      } another: what changes there ` +
        "needs a restart of the agent, one node after the other (its groups are handed over)",
    );
  }
  const order = restartOrder(
    { nodes: nodes.filter(({ name }) => late.includes(name)), groups },
    hash,
  );
  return order === null ? lines : [...lines, order];
}
