/** Collects the facts about the local node. */
import { askAgent, askStatus, SOCKET } from "../../../api/client.ts";
import { readText } from "../../../config/file.ts";
import type { Config } from "../../../config/types.ts";
import type { ConfigStatus, StatusDocument } from "../../../status/types.ts";
import { CommandError } from "../../../base/exit.ts";
import { statIfExists } from "../../../os/disk/file_errors.ts";
import { hostFindings } from "../../host_checks/check_host.ts";
import { siblingPath } from "../../remote/replacement.ts";
import type { HostFacts, Pending } from "../facts.ts";
import { inspectAgentService } from "./agent_service.ts";
import { inspectReplica } from "./disk_facts.ts";
import { hasOpened, hasVoted, recall, votedVolumes } from "./memory.ts";
import { inspectMountPoints } from "./mount_points.ts";
import { findStrays, inspectServices } from "./services.ts";
import { missingGates } from "./start_gates.ts";

/** The agent's status, or null if no agent is running. Throws if the agent does not answer. */
export async function agentStatus(runtime: string): Promise<StatusDocument | null> {
  try {
    (await Deno.connect({ transport: "unix", path: `${runtime}/${SOCKET}` })).close();
  } catch (error) {
    const { NotFound, ConnectionRefused } = Deno.errors;
    if (error instanceof NotFound || error instanceof ConnectionRefused) return null;
  }
  // This request makes the agent read its file now, instead of within a second.
  const config = await askAgent(runtime, "GET", "/v1/config") as ConfigStatus;
  return { ...await askStatus(runtime), config };
}

/** `files` are the paths that a copy would change. */
export async function surveyHost(
  config: Config,
  node: string,
  files: readonly string[],
): Promise<Omit<HostFacts, "hasProgram">> {
  const status = await agentStatus(config.paths.runtime);
  if (status !== null) checkAgent(status, config, node);
  const replicas = [];
  for (const volume of config.volumes) {
    const own = volume.replicas.find((each) => each.node === node);
    if (own !== undefined) replicas.push(await inspectReplica(config, volume, own));
  }
  const lost = replicas.filter((it) => it.disk.holds !== "replica" && hasOpened(config, it.volume));
  const points = await inspectMountPoints(config, node);
  const { services, disables } = await inspectServices(config, node);
  // The checks that these paths postpone are made after the copy, and can still prevent the push.
  const paths = [...files, ...points.missingMountPoints, config.paths.state];
  const own = config.nodes.find(({ name }) => name === node);
  const findings = await hostFindings(config, own, { paths, disables });
  const backup = siblingPath(realPath(config.file), "old");
  return {
    node,
    ...await inspectAgentService(config, node, status !== null),
    status,
    hasVoted: hasVoted(config),
    remembers: [...votedVolumes(config), ...lost.map(({ volume }) => volume)],
    texts: [recall<string>(config, "applied"), readText(config.file), readText(backup)]
      .flatMap((text) => text ?? []),
    history: recall<string[]>(config, "history") ?? [],
    pending: recall<Pending>(config, "pending"),
    files,
    replicas,
    ...points,
    services,
    needsGates: (await missingGates(config, node)).size > 0,
    strays: await findStrays(config, node, status),
    findings,
  };
}

function realPath(path: string): string {
  return statIfExists(path) === undefined ? path : Deno.realPathSync(path);
}

function checkAgent(status: StatusDocument, { file }: Config, node: string): void {
  if (status.node !== node) {
    throw new CommandError(`the agent on this machine runs as node ${status.node}. Stop it first`);
  }
  const used = status.paths?.config ?? file;
  if (!used.startsWith("/") || realPath(used) === realPath(file)) return;
  throw new CommandError(`the agent uses ${used}, not ${file}. Make your changes in that file`);
}
