/**
 * `bascule fence`: fences a node manually, or checks the fence devices.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { deviceName, probeDevice } from "../../agent/fencing/fence_agent.ts";
import { fenceNode, restorePower } from "../../agent/fencing/fence_methods.ts";
import { statusIfRunning } from "../../api/client.ts";
import { askForced } from "../../api/forced_command.ts";
import { type Config, devicesOf, type NodeConfig } from "../../config/types.ts";
import { outagesOf, outageText, refusalText } from "../../status/health/command_forecast.ts";
import type { StatusDocument } from "../../status/types.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { localNode, openConfig } from "../../config/selection.ts";
import { nodeName } from "../base/names.ts";
import { type GlobalOptions, outageOption, yesOption } from "../base/options.ts";
import { printError, printLine } from "../base/output.ts";
import { whyUnusable } from "../../config/values/fence_traits.ts";
import { confirm } from "../base/terminal.ts";

interface FenceOptions extends GlobalOptions {
  readonly target: string | undefined;
  readonly check: boolean;
  readonly force?: boolean;
  readonly yes: boolean | undefined;
}

export const fenceCommand = defineCommand(
  "fence",
  {
    brief: message`Power off another node through its fence devices, or check those devices.`,
    description:
      `The node loses power without a shutdown, and its groups fail over. Use this command to test
      fencing, or to stop a node that no longer responds. With --check, nothing is switched: each device
      is asked for the power state of its node. Both forms also work while no agent is running.`,
  },
  object({
    target: optional(argument(nodeName, {
      description: message`The node to fence. With --check, the default is every other node.`,
    })),
    check: option("--check", { description: message`Only check that the devices respond.` }),
    force: outageOption,
    yes: yesOption,
  }),
  runFence,
);

/** Exit code 0 when the node is confirmed to be off, or when every checked device works. */
export async function runFence(options: FenceOptions): Promise<number> {
  const { target, check } = options;
  if (target === undefined && !check) {
    throw new CommandError("specify the node to fence, or --check", EXIT.usage);
  }
  const config = openConfig(options);
  const self = localNode(config, options).name;
  const nodes = selectNodes(config, self, options);
  const directory = config.paths.runtime;
  const status = await statusIfRunning(directory);
  if (check) return await checkDevices(nodes, self, status);
  const node = nodes[0]!.name;
  const groups = status?.groups.filter(({ owner }) => owner === node).map(({ name }) => name) ?? [];
  printLine(`WARNING: ${node} will lose power without a shutdown.`);
  if (groups.length > 0) printLine(`These groups are active on ${node}: ${groups.join(", ")}.`);
  const plan = { type: "fence", node } as const;
  const outages = status === null ? [] : outagesOf(status, plan);
  if (outages.length > 0) {
    if (!options.force) throw new CommandError(refusalText(outages, plan));
    printLine(`WARNING: ${outageText(outages)}.`);
  }
  confirm(`Fence ${node}?`, options.yes === true);
  // Prefer the agent, which logs the operation and keeps it from overlapping with automatic
  // fencing.
  if (status === null) await fenceDirectly(config, self, node);
  else await askForced(directory, plan, options.force === true);
  printLine(`${node} was fenced.`);
  return EXIT.done;
}

function selectNodes(config: Config, self: string, { target, check }: FenceOptions): NodeConfig[] {
  if (target === self && !check) {
    throw new CommandError(`${self} cannot fence itself. Run this command on another node`);
  }
  const named = config.nodes.filter(({ name }) => target ? name === target : name !== self);
  if (named.length === 0) {
    const names = config.nodes.map(({ name }) => name).join(", ");
    throw new CommandError(
      `there is no node ${target}; the configuration has ${names}`,
      EXIT.usage,
    );
  }
  const nodes = named.filter(({ fence }) => fence.length > 0);
  if (nodes.length > 0) return nodes;
  throw new CommandError(
    `no fence method is configured for ${target ?? "the other nodes"}. Add the key "fence" to ` +
      `[nodes.${named[0]!.name}] in ${config.file}`,
  );
}

async function fenceDirectly(config: Config, self: string, node: string): Promise<void> {
  const call = { node, signal: new AbortController().signal, onLine: printLine };
  const result = await fenceNode(config, self, call);
  for (const failure of await restorePower(result, call)) {
    printError(`warning: the power of ${node} could not be switched on again: ${failure}`);
  }
  if (result.confirmed) return;
  throw new CommandError(`${node} could not be fenced and may be running: ${result.detail}`);
}

async function checkDevices(
  nodes: readonly NodeConfig[],
  self: string,
  status: StatusDocument | null,
): Promise<number> {
  let failures = 0;
  for (const { name: node, fence } of nodes) {
    const isRunning = node === self ||
      status?.nodes.some(({ name, state }) => name === node && state !== "offline");
    for (const why of fence.flatMap((method) => whyUnusable(method) ?? [])) {
      failures++;
      printLine(`${node}: FAILED: ${why}`);
    }
    for (const device of fence.filter((method) => !whyUnusable(method)).flatMap(devicesOf)) {
      if ("command" in device) {
        printLine(
          `${node}: ${device.command[0]}: not checked, because a command has no status action`,
        );
        continue;
      }
      const signal = new AbortController().signal;
      const { state, detail } = await probeDevice(device, { node, signal });
      const problem = state === "failed"
        ? detail
        : state === "off" && isRunning
        ? `${deviceName(device)} reports that the power is off, but ${node} is running. Check ` +
          "its address and outlet"
        : null;
      if (problem !== null) failures++;
      const result = `${deviceName(device)}: OK, the power is ${state}`;
      printLine(`${node}: ${problem === null ? result : `FAILED: ${problem}`}`);
    }
  }
  return failures === 0 ? EXIT.done : EXIT.failed;
}
