/** `bascule quorum force`: continue after the majority of the voters is permanently lost. */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { askAgent, askStatus } from "../../api/client.ts";
import type { GroupConfig } from "../../config/types.ts";
import type { StatusDocument } from "../../status/types.ts";
import { runtimeDirectory } from "../../api/runtime_directory.ts";
import { defineCommand } from "../base/command.ts";
import { EXIT } from "../../base/exit.ts";
import { type GlobalOptions, yesOption } from "../base/options.ts";
import { printLine } from "../base/output.ts";
import { isInstance } from "../../config/constraints/instances.ts";
import { openConfig } from "../../config/selection.ts";
import { confirm } from "../base/terminal.ts";

export const quorumForceCommand = defineCommand(
  "force",
  message`Continue with the local node as the only voter, after the majority is permanently lost.`,
  object({ yes: yesOption }),
  runQuorumForce,
);

/** Exit code 0 when this node has a quorum again; otherwise throws a `CommandError`. */
export async function runQuorumForce(
  options: GlobalOptions & { readonly yes: boolean | undefined },
): Promise<number> {
  const { groups } = openConfig(options);
  const directory = runtimeDirectory(options);
  const status = await askStatus(directory);
  for (const line of forcedQuorumRisk(status, groups)) printLine(line);
  confirm(`Are the unreachable nodes powered off?`, options.yes === true);
  await askAgent(directory, "POST", "/v1/command", { type: "forceQuorum" });
  printLine(
    `${status.node} has a quorum again. Other nodes rejoin automatically when they are reachable.`,
  );
  printLine(`Run "bascule status" to check the groups.`);
  return EXIT.done;
}

/** Returns the lines of the warning that is shown before quorum is forced. */
export function forcedQuorumRisk(status: StatusDocument, groups: readonly GroupConfig[]): string[] {
  const { node, nodes, quorum: { votes, expected } } = status;
  const unreachable = nodes.filter(({ state }) => state === "offline").map(({ name }) => name);
  return [
    `${node} has ${votes} of ${expected} votes. Unreachable nodes: ${
      unreachable.join(", ") || "none"
    }.`,
    `Forcing the quorum makes ${node} the only voter until other nodes rejoin.`,
    ...groups.map((group) => `  group ${group.name}: ${effectOn(status, group)}`),
    "WARNING: an unreachable node that is still running may keep serving. Its addresses and",
    `services then run twice until it can reach ${node} again.`,
  ];
}

function effectOn(status: StatusDocument, { name, resources }: GroupConfig): string {
  const volumes = resources.flatMap((each) => each.kind === "volume" ? [each.volume] : []);
  if (isInstance(name)) return "runs only while its own node is part of the cluster";
  if (volumes.length === 0) return "starts on a remaining node, unless an operator has stopped it";
  const promote = `"bascule volume promote ${volumes[0]} --force"`;
  const { owner, state } = status.groups.find((group) => group.name === name) ?? {};
  if (owner === status.node && state === "running") {
    return `keeps running if it was started with a quorum; otherwise it stops until you run ${promote}`;
  }
  if (owner && state === "running") {
    return `runs on ${owner} and WILL BE STOPPED; to keep it running, run this command on ${owner}`;
  }
  return `stays stopped, because its replicas may have missed writes; to start it, run ${promote}`;
}
