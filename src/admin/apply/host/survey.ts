/** Collects the facts about the local node. */
import { askAgent, askStatus, SOCKET } from "../../../api/client.ts";
import { groupsNamed } from "../../../config/constraints/instances.ts";
import { readText } from "../../../config/file.ts";
import type { Config } from "../../../config/types.ts";
import type { ConfigStatus, StatusDocument } from "../../../status/types.ts";
import { CommandError } from "../../../base/exit.ts";
import { statIfExists } from "../../../os/disk/file_errors.ts";
import { textsOf } from "../../../resource/host/host_check.ts";
import { carrierSettingChange } from "../../../resource/host/network_manager.ts";
import { checkHost } from "../../host_checks/check_host.ts";
import { siblingPath } from "../../../os/disk/sibling_path.ts";
import type { HostFacts, Pending } from "../facts.ts";
import { inspectAgentService } from "./agent_service.ts";
import { inspectReplica } from "./disk_facts.ts";
import { completedHashes, hasOpened, hasVoted, recall, votedVolumes } from "./memory.ts";
import { inspectMountPoints } from "./mount_points.ts";
import { inspectOriginals, openCopies } from "./origin/inspection.ts";
import { findStrays, inspectServices } from "./services.ts";
import { needsGates } from "./start_gates.ts";
import { parseConfig } from "../../../config/parse.ts";
import { readOwnFiles } from "../../../revisions/own_files.ts";
import { readRunningConfig } from "../../../revisions/running_config.ts";
import { RevisionStore } from "../../../revisions/store.ts";
import { mountOf } from "../../../config/groups/mounts.ts";
import { hasSystemd } from "../../../resource/systemd/systemctl.ts";
import { bootFindings, systemAddresses } from "./addresses.ts";
import type { Blueprint } from "../blueprint.ts";
import { preparationWork } from "../plan/preparation.ts";
import { inspectPreparation } from "./preparation/preparation.ts";
import { recallProgress } from "./preparation/progress.ts";
import { spaceFindings } from "./free_space.ts";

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
  blueprints: readonly Blueprint[] = [],
): Promise<Omit<HostFacts, "hasProgram" | "copies">> {
  const status = await agentStatus(config.paths.runtime);
  if (status !== null) checkAgent(status, config, node);
  const replicas = [];
  for (const volume of config.volumes) {
    const own = volume.replicas.find((each) => each.node === node);
    if (own !== undefined) replicas.push(await inspectReplica(config, volume, own));
  }
  const lost = replicas.filter((it) => it.disk.holds !== "replica" && hasOpened(config, it.volume));
  const unserved = replicas.filter(({ disk }) => !("use" in disk) || disk.use !== "served");
  const points = await inspectMountPoints(config, node, unserved.map(({ volume }) => volume));
  const originals = await inspectOriginals(config, node, replicas, status);
  const { services, disables } = await inspectServices(config, node);
  // The checks that these paths postpone are made after the copy, and can still prevent the push.
  const paths = [...files, ...points.missingMountPoints, config.paths.state];
  const own = config.nodes.find(({ name }) => name === node);
  const addresses = systemAddresses(config, node);
  // Only a starting agent removes an address that it has not added.
  const taken = status === null ? addresses : [];
  const takes = replicas.filter(({ disk }) => "isMounted" in disk)
    .flatMap(({ volume }) => [`volume:${volume}`, mountOf(config.groups, volume)!.id])
    .concat(taken.map(({ id }) => id))
    .concat(
      originals.flatMap((it) => it.flaws.length === 0 ? it.directories : []).map(({ path }) =>
        `mount:${path}`
      ),
    );
  const preparation = blueprints.length > 0
    ? await inspectPreparation(config, node, blueprints)
    : undefined;
  const prepared = preparation && preparationWork(preparation).length > 0 ? preparation.groups : [];
  const prepares = prepared.flatMap((it) => groupsNamed(config.groups, it)).map(({ name }) => name);
  const checked = await checkHost(config, own, { planned: { paths, disables, takes, prepares } });
  const findings = [
    ...textsOf(checked, "fault"),
    ...taken.flatMap(bootFindings),
    ...spaceFindings(config, node),
  ];
  return {
    node,
    ...await inspectAgentService(config, node, status !== null),
    status,
    hasVoted: hasVoted(config),
    wasUndone: recall(config, "undone") === true,
    keeper: recall<string>(config, "keeper"),
    remembers: [...votedVolumes(config), ...lost.map(({ volume }) => volume)],
    ...await inspectVersions(config, node),
    pending: recall<Pending>(config, "pending"),
    files,
    replicas,
    originals,
    openCopies: await openCopies(config),
    ...points,
    services,
    addresses: addresses.map(({ id }) => id),
    hasSystemd: hasSystemd(),
    needsGates: await needsGates(config, node, prepares),
    ignoredCarriers: carrierSettingChange(config, node),
    strays: await findStrays(config, node, status),
    preparation,
    created: recallProgress(config).created,
    findings,
    unanswered: textsOf(checked, "unknown"),
  };
}

async function inspectVersions(
  config: Config,
  node: string,
): Promise<Pick<HostFacts, "texts" | "history" | "revisions" | "fileHash" | "digests">> {
  const revisions = await new RevisionStore(config.paths.state).list();
  const present = readText(config.file);
  const backup = readText(siblingPath(realPath(config.file), "old"));
  const texts = [
    revisions.find(({ isApplied }) => isApplied)?.text,
    // An edit that only this node runs is no revision.
    readRunningConfig(config.paths.state)?.text,
    revisions.find(({ isCompleted }) => isCompleted)?.text ?? recall<string>(config, "applied"),
  ];
  const own = await readOwnFiles(config, node);
  return {
    texts: [...texts, present, backup].flatMap((it) => it ?? []),
    history: completedHashes(config, revisions),
    revisions,
    fileHash: present?.trim() ? parseConfig(present, config.file).config?.hash ?? "invalid" : null,
    digests: Object.fromEntries(own.map(({ path, digest }) => [path, digest])),
  };
}

function realPath(path: string): string {
  return statIfExists(path) === undefined ? path : Deno.realPathSync(path);
}

function checkAgent(status: StatusDocument, { file }: Config, node: string): void {
  if (status.node !== node) {
    throw new CommandError(
      `the agent on this machine runs as node ${status.node}. Correct the addresses of ${node}. To ` +
        `rename ${status.node}, stop its agent, change its host name to ${node}, move voter.log and ` +
        'voter.mark out of its state directory, and run "bascule apply" on another node',
    );
  }
  const used = status.paths?.config ?? file;
  if (!used.startsWith("/") || realPath(used) === realPath(file)) return;
  throw new CommandError(
    `the agent uses ${used}, not ${file}. Specify that path with --config. To apply a draft, run "bascule apply FILE"`,
  );
}
