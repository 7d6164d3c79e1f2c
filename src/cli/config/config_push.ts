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
import type { GroupChange } from "../../config/changes/diff.ts";
import { restartsItself } from "../../config/changes/self_restart.ts";
import type { Config } from "../../config/types.ts";
import type { ConfigStatus, StatusDocument } from "../../status/types.ts";
import { restartOrder } from "../../status/warnings.ts";
import { askAgent, hasSocket, runtimeDirectory } from "../base/ask_agent.ts";
import { defineCommand } from "../base/command.ts";
import { type Changed, type CopyOptions, copyToNodes } from "../copy/copy.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { nodeName } from "../base/names.ts";
import { checkNewMounts } from "./new_mounts.ts";
import { openConfig } from "../base/options.ts";
import { printLine } from "../base/output.ts";
import { sshOptions } from "../base/ssh.ts";

const IN_VAIN = "nothing is pushed, as a service would be stopped in vain";
const COPIED = "the files that were copied stay, and an agent that is started runs them";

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
        message`Show what differs and what would happen, but replace and push nothing. With --copy, also check every node.`,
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
  if (!copy && (sudo || sshConfig || without.length + except.length > 0)) {
    const text = "--without, --except, --ssh-config and --sudo are about a copy";
    throw new CommandError(`config push: ${text}; add --copy`, EXIT.usage);
  }
  const config = openConfig(options);
  const { hash } = config;
  const directory = runtimeDirectory(options);
  if (copy && !hasSocket(directory)) {
    await copyToNodes(config, options);
    if (dryRun) return EXIT.done;
    printLine("no agent runs here, so nothing is pushed: an agent that is started runs its file");
    return EXIT.done;
  }
  const before = await askAgent(directory, "GET", "/v1/config") as ConfigStatus;
  if (before.problem !== null) throw new CommandError(before.problem, EXIT.usage);
  for (const line of differenceLines(before)) printLine(line);
  const status = await askAgent(directory, "GET", "/v1/status") as StatusDocument;
  if (before.groups !== undefined && before.refused.length === 0) {
    printLine(
      before.restart.length === 0 ? "with the push:" : "when the agents have been restarted:",
    );
    for (const change of before.groups) printLine(`  ${changeLine(change, status)}`);
    for (const line of checkNewMounts(config, before, status)) printLine(line);
  }
  if (copy) {
    checkPushable(before, config);
    const [lack] = await copyToNodes(config, options, changedAtOnce(before, status));
    if (dryRun) return EXIT.done;
    if (lack !== undefined) throw new CommandError(`${IN_VAIN}: ${lack}\n${COPIED}`);
  }
  if (dryRun) {
    if (before.refused.length > 0) throw new CommandError("this file cannot be pushed; see above");
    printLine("dry run: nothing is pushed");
    return EXIT.done;
  }
  await askAgent(directory, "POST", "/v1/command", { type: "push", hash }).catch((error) => {
    throw copy && error instanceof CommandError
      ? new CommandError(`${error.message}\n${COPIED}`)
      : error;
  });
  // This agent may be restarting already, and is asked nothing more.
  if (config.cluster.quorum === "majority" && restartsItself(before.restart)) {
    for (const line of selfRestartLines(status, hash)) printLine(line);
    return EXIT.done;
  }
  const after = await askAgent(directory, "GET", "/v1/status") as StatusDocument;
  for (const line of outcomeLines(after, hash, before.restart)) printLine(line);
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

/** The running groups whose owners stop resources as soon as the push is made. */
function changedAtOnce({ groups = [], restart }: ConfigStatus, status: StatusDocument): Changed[] {
  const isChanged = (name: string) => groups.some(({ group }) => group === name);
  return status.groups.flatMap(({ name, owner, state }) =>
    restart.length === 0 && isChanged(name) && owner !== null && state === "running"
      ? [{ group: name, owner }]
      : []
  );
}

/** What follows a push that agents take up by a restart in place, and what keeps one from that. */
export function selfRestartLines({ groups }: StatusDocument, hash: string): string[] {
  return [
    `configuration ${hash.slice(0, 12)} is in force; the agents restart in place by themselves, ` +
    'one after the other, and their groups go on; see "bascule status"',
    ...groups.filter(({ owner, state }) => owner !== null && state === "stopped")
      .map(({ name, owner }) => `${owner} waits with that until "bascule start ${name}"`),
    'an agent with NBD clients of other programs does not: say "bascule restart --disconnect" there',
  ];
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

/** What will happen to the resources of a group, and where. */
export function changeLine(change: GroupChange, { groups, maintenance }: StatusDocument): string {
  const { group, isNew, starts } = change;
  if (isNew) {
    const when = maintenance
      ? "after maintenance"
      : "as soon as all nodes that are up run this file";
    return `${group} is new: ${starts.join(", ")} will start ${when}`;
  }
  const { owner, state } = groups.find(({ name }) => name === group) ?? {};
  if (!owner || state === "stopped" || state === "failed") {
    return `${group} does not run: its next start has the new resources`;
  }
  if ([...change.stops, ...change.restarts, ...starts].some((id) => id.startsWith("volume:"))) {
    return `${group}: ${owner} stops all of it, since the change reaches a volume`;
  }
  const steps = (["keeps", "stops", "restarts", "starts"] as const)
    .filter((verb) => change[verb].length > 0).map((verb) => `${verb} ${change[verb].join(", ")}`);
  return `${group}: ${maintenance ? "after maintenance " : ""}${owner} ${steps.join("; ")}`;
}

/** Differences with which a running group cannot be adopted. */
const HANDOVER = /^groups\.\S+(\.resources |\.candidates | is (removed|taken out))/;

function howToRestart({ quorum }: StatusDocument, lines: readonly string[]): string {
  if (quorum.mode !== "majority" || lines.some((line) => HANDOVER.test(line))) {
    return 'say "systemctl restart bascule" there, one node after the other (its groups are handed over)';
  }
  return 'say "bascule restart" there, one node after the other (in place: its groups go on)';
}

/** Who runs what was pushed, and who has to be restarted; `restart`: for which differences, here. */
export function outcomeLines(
  status: StatusDocument,
  hash: string,
  restart: readonly string[] = [],
): string[] {
  const { nodes, config, groups } = status;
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
        `needs a restart of the agent; ${howToRestart(status, restart)}`,
    );
  }
  const order = restartOrder(
    { nodes: nodes.filter(({ name }) => late.includes(name)), groups },
    hash,
  );
  return order === null ? lines : [...lines, order];
}
