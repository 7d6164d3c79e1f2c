/**
 * `bascule config push`: applies the configuration file that is on the nodes' disks, and stops only
 * the resources that the change affects.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { multiple } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { path } from "@optique/run/valueparser";
import { differenceLines } from "../../admin/config_differences.ts";
import { rootWarnings } from "../../admin/witness_account/notes.ts";
import type { ChangeSubject, GroupChange } from "../../config/changes/change.ts";
import { restartKind } from "../../config/changes/restart_kind.ts";
import type { Config } from "../../config/types.ts";
import type { ConfigStatus, StatusDocument } from "../../status/types.ts";
import { restartSequence } from "../../status/health/config_problems.ts";
import { runtimeDirectory } from "../../api/runtime_directory.ts";
import { defineCommand } from "../base/command.ts";
import { type ChangedGroup, type CopyOptions, copyToNodes } from "../../admin/remote/copy.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { nodeName } from "../base/names.ts";
import { checkNewMounts } from "../../admin/host_checks/new_mounts.ts";
import { askAgent, askStatus, hasSocket } from "../../api/client.ts";
import { askForced } from "../../api/forced_command.ts";
import { outagesOf, refusalText } from "../../status/health/command_forecast.ts";
import { openConfig } from "../../config/selection.ts";
import { outageOption, sshOptions, unreplicatedOption } from "../base/options.ts";
import { printError, printLine } from "../base/output.ts";
import { reviewPush } from "./push_review.ts";

const CANNOT_RESTART =
  "the configuration was not applied, because a service would be stopped and could not start again";
const COPIED =
  "The copied files remain on the nodes, and an agent that restarts will use them. Fix the error " +
  "and push again, or restore the previous file on every node";

type PushOptions = CopyOptions & Readonly<Record<"copy" | "force" | "allowsUnreplicated", boolean>>;

export const configPushCommand = defineCommand(
  "push",
  {
    brief: message`Apply a changed configuration file to the running cluster.`,
    description:
      `Use this command where "bascule apply" cannot be used, such as on sites without SSH.
      The configuration file must already be on every node, unless you use --copy. The command
      lists the differences, applies those that do not require a restart, and tells you which agents
      to restart for the others. Voters are added and removed one at a time.`,
  },
  object({
    copy: option("--copy", {
      description:
        message`First copy the configuration file, the key file, and the scripts and certificates that the configuration refers to, over ssh. Either all nodes are updated or none.`,
    }),
    dryRun: option("--dry-run", {
      description:
        message`Show the differences and their effects, but do not change anything. With --copy, also check every node.`,
    }),
    without: multiple(option("--without", nodeName, {
      description: message`With --copy: skip a node that is down. May be repeated.`,
    })),
    except: multiple(option("--except", path({ metavar: "FILE" }), {
      description:
        message`With --copy: skip a file that differs from node to node. May be repeated.`,
    })),
    force: outageOption,
    allowsUnreplicated: unreplicatedOption,
    ...sshOptions,
  }),
  runConfigPush,
);

/**
 * Returns exit code 0 if the configuration has taken effect, or has been stored in the cluster
 * state and waits only for the agent restarts that the command prints.
 */
async function runConfigPush(options: PushOptions): Promise<number> {
  const { copy, dryRun, sudo, sshConfig, without, except } = options;
  if (!copy && (sudo || sshConfig || without.length + except.length > 0)) {
    const text = "--without, --except, --ssh-config and --sudo require --copy";
    throw new CommandError(`config push: ${text}`, EXIT.usage);
  }
  const config = openConfig(options);
  const { hash } = config;
  const directory = runtimeDirectory(options);
  if (copy && !hasSocket(directory)) {
    await reviewPush(config, undefined, options.allowsUnreplicated);
    await copyToNodes(config, options);
    if (dryRun) return EXIT.done;
    printLine(
      "The local agent is not running, so the files were only copied. Each agent reads them when it starts",
    );
    return EXIT.done;
  }
  const before = await askAgent(directory, "GET", "/v1/config") as ConfigStatus;
  if (before.problem !== null) throw new CommandError(before.problem, EXIT.usage);
  for (const line of differenceLines(before)) printLine(line);
  await reviewPush(config, before, options.allowsUnreplicated);
  const status = await askStatus(directory);
  printEffects(config, before, status);
  for (const line of creationLines(config, status)) printLine(line);
  for (const line of rootWarnings(config, status)) printError(line);
  // The agent checks this too, but only after the files have been copied.
  if ((copy || dryRun) && !options.force) checkOutages(before, status, config);
  if (copy) {
    checkPushable(before, config);
    const [lack] = await copyToNodes(config, options, immediatelyChangedGroups(before, status));
    if (dryRun) return EXIT.done;
    if (lack !== undefined) throw new CommandError(`${CANNOT_RESTART}: ${lack}\n${COPIED}`);
  }
  if (dryRun) {
    if (before.refused.length > 0) {
      throw new CommandError("this configuration cannot be pushed; see the changes listed above");
    }
    printLine("Dry run: the configuration was not applied");
    return EXIT.done;
  }
  const pushed = askForced(directory, { type: "push", hash }, options.force);
  const warnings = await pushed.catch((error) => {
    throw copy && error instanceof CommandError
      ? new CommandError(`${error.message}\n${COPIED}`)
      : error;
  });
  for (const text of warnings) printError(`warning: ${text}`);
  const after = await askStatus(directory);
  // An agent that needs a restart, for example because it is older, applies all changes only then.
  const changes = [...before.changes.restart, ...before.changes.live];
  for (const line of outcomeLines(after, hash, changes)) printLine(line);
  return EXIT.done;
}

function printEffects(config: Config, before: ConfigStatus, status: StatusDocument): void {
  if (before.groups === undefined || before.refused.length > 0) return;
  printLine(
    before.restart.length === 0 ? "Effect of the push:" : "Effect after the agents are restarted:",
  );
  for (const change of before.groups) printLine(`  ${changeLine(change, status)}`);
  for (const line of checkNewMounts(config, before, status)) printLine(line);
}

/**
 * Refuses to copy a configuration that cannot be pushed, because each agent would load the copied
 * file at its next start.
 */
function checkPushable({ file, running, refused }: ConfigStatus, config: Config): void {
  if ((file ?? running) !== config.hash) {
    throw new CommandError(
      `${config.file}: nothing was copied, because the local agent uses a different ` +
        "configuration file. Make your changes in the file that the agent was started with",
    );
  }
  if (refused.length > 0) throw new CommandError(`nothing was copied: ${refused.join("\n")}`);
}

function checkOutages(
  { file, pushed, refused }: ConfigStatus,
  status: StatusDocument,
  config: Config,
): void {
  const push = { type: "push", config } as const;
  const isNew = file !== null && file !== pushed && refused.length === 0;
  const outages = isNew ? outagesOf(status, push) : [];
  if (outages.length > 0) throw new CommandError(refusalText(outages, push));
}

/**
 * Returns the running groups whose resources the push changes immediately, with their active nodes.
 */
function immediatelyChangedGroups(
  { groups = [], restart }: ConfigStatus,
  status: StatusDocument,
): ChangedGroup[] {
  const isChanged = (name: string) => groups.some(({ group }) => group === name);
  return status.groups.flatMap(({ name, owner, state }) =>
    restart.length === 0 && isChanged(name) && owner !== null && state === "running"
      ? [{ group: name, owner }]
      : []
  );
}

/** Names the commands that create the new replicas and stores, which the push does not create. */
export function creationLines({ volumes }: Config, status: StatusDocument): string[] {
  return volumes.flatMap(({ name, replicas, snapshots }) => {
    const known = status.volumes.find((each) => each.name === name);
    const where = `on ${
      replicas.map(({ node }) => node).join(" and ")
    }, unless you have already done so`;
    if (known === undefined) {
      return `Volume ${name} is new. Run "bascule volume create ${name}" ${where}`;
    }
    if (!snapshots || known.store || known.disk === "Diskless") return [];
    return `Volume ${name} gets snapshots. Run "bascule volume create ${name} --store" ${where}`;
  });
}

/** Describes what the push will do to the resources of a group, and on which node. */
export function changeLine(change: GroupChange, { groups, maintenance }: StatusDocument): string {
  const { group, isNew, starts } = change;
  if (isNew) {
    const when = maintenance
      ? "when maintenance mode ends"
      : "as soon as all online nodes use this configuration";
    return `${group} is new: ${starts.join(", ")} will start ${when}`;
  }
  const { owner, state } = groups.find(({ name }) => name === group) ?? {};
  const isRemoved = change.keeps.length + change.restarts.length + starts.length === 0;
  if (isRemoved && !owner) return `${group} is not running and will be removed`;
  if (owner && change.leaves?.includes(owner)) {
    return `${group}: ${owner} may no longer run the group, so it moves to another node`;
  }
  if (!owner || !isRemoved && (state === "stopped" || state === "failed")) {
    return `${group} is not running and will use the new resources when it next starts`;
  }
  const steps = (["keeps", "stops", "restarts", "starts"] as const)
    .filter((verb) => change[verb].length > 0).map((verb) => `${verb} ${change[verb].join(", ")}`);
  return `${group}: ${maintenance ? "when maintenance mode ends, " : ""}${owner} ${
    steps.join("; ")
  }`;
}

function howToRestart({ quorum }: StatusDocument, changes: readonly ChangeSubject[]): string {
  if (restartKind(quorum.mode, changes) === "switchover") {
    return 'Run "systemctl restart bascule" on each of these nodes, one at a time (its groups move to another node)';
  }
  return 'Run "bascule restart" on each of these nodes, one at a time (its groups keep running)';
}

/**
 * Describes the result of a push, and names the agents that must be restarted. `restart` lists the
 * differences that such an agent would apply.
 */
export function outcomeLines(
  status: StatusDocument,
  hash: string,
  restart: readonly ChangeSubject[] = [],
): string[] {
  const { nodes, config, groups } = status;
  const voters = nodes.filter(({ voter }) => voter === true).map(({ name }) => name);
  const heard = nodes.filter((node) => node.state !== "offline" && node.config !== null);
  const late = heard.filter((node) => node.config !== hash).map(({ name }) => name)
    .filter((name) => !(config?.leaving ?? []).includes(name));
  const lines = [`Configuration ${hash.slice(0, 12)} is applied. Voters: ${voters.join(", ")}`];
  if (config?.waitsFor) lines.push(`The push is still waiting for ${config.waitsFor}`);
  if (late.length > 0) {
    lines.push(
      `An agent restart is required for the changes to take effect on: ${late.join(", ")}. ` +
        howToRestart(status, restart),
    );
  }
  if (late.length < 2 || !groups.some(({ owner }) => late.includes(owner ?? ""))) return lines;
  const order = restartSequence(status, hash).filter((name) => late.includes(name));
  return [
    ...lines,
    `Restart the agents of passive nodes first: ${order.join(", then ")}. Before each ` +
    "restart, wait until the previous node is online and all replicas are UpToDate",
  ];
}
