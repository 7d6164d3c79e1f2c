/** Tests changed scripts and runs new checks on every node, before anything is stopped. */
import { resolve } from "node:path";
import { isDeepStrictEqual } from "node:util";
import type { CheckConfig } from "../../config/check_types.ts";
import { checksOn } from "../../config/constraints/check_results.ts";
import { scriptsIn } from "../../resource/host/named_files.ts";
import type { HostFacts, TriedCheck } from "./facts.ts";
import { changedFilesOn } from "./plan/changed_files.ts";
import { preparationWork } from "./plan/preparation.ts";
import type { Situation } from "./plan/situation.ts";
import type { Nodes } from "./ports.ts";

/** The results of the tests. */
export interface Trial {
  /** One sentence for each script that cannot work. */
  readonly flaws: readonly string[];
  /** The results on which the forecast can rely. */
  readonly checks: readonly TriedCheck[];
  readonly notes: readonly string[];
}

/** Runs the tests. `changing` are the groups that the run starts or changes. */
export async function tryChanges(
  nodes: Nodes,
  situation: Situation,
  changing: readonly string[],
): Promise<Trial> {
  const trials = await Promise.all(situation.hosts.map((host) => tryOn(nodes, situation, host)));
  const all = trials.flatMap(({ checks }) => checks);
  const { config: { groups }, choices, status } = situation;
  // A check may test a service that only this run starts or repairs.
  const isFinal = ({ node, check }: TriedCheck) =>
    !awaitsDelivery(situation, situation.host(node)!, check) &&
    !choices.ignoreChecks && !situation.isWayBack && status?.quorum.have &&
    groups.filter(({ name }) => changing.includes(name))
      .every(({ checks }) => checks?.some(({ name }) => name === check));
  const failed = all.filter(({ failure }) => failure !== null);
  return {
    flaws: trials.flatMap(({ flaws }) => flaws),
    checks: all.filter((it) => it.failure === null || isFinal(it)),
    notes: [
      ...trials.flatMap(({ notes }) => notes),
      ...failed.map(({ node, check, failure }) =>
        `Check ${check} now fails on ${node}: ${failure}`
      ),
    ],
  };
}

/** A check is tried with its own new script, but may need anything else that its node will receive. */
function awaitsDelivery({ config }: Situation, host: HostFacts, name: string): boolean {
  const check = checksOn(config, host.node).find((each) => each.name === name)!;
  const tried = [resolve(config.file), ..."command" in check ? scriptsIn(check.command) : []];
  return host.files.some((path) => !tried.includes(path)) ||
    host.preparation !== undefined && preparationWork(host.preparation).length > 0;
}

async function tryOn(nodes: Nodes, situation: Situation, host: HostFacts): Promise<Trial> {
  const { node } = host;
  const paths = changedFilesOn(situation, host);
  const names = newChecksOn(situation, node, paths).map(({ name }) => name);
  if (paths.length + names.length === 0) return { flaws: [], checks: [], notes: [] };
  const flaws = await nodes.probe(node, { action: "test-scripts", paths });
  const failures = await nodes.probe(node, { action: "run-checks", names });
  const found = paths.flatMap((path, at) => flaws[at] ? [`${node}: ${path} ${flaws[at]}`] : []);
  // The packages that the run installs may bring the interpreter.
  const isEarly = Boolean(host.preparation?.packages);
  return {
    flaws: isEarly ? [] : found,
    checks: names.map((check, at) => ({ node, check, failure: failures[at] ?? null })),
    notes: isEarly ? found : [],
  };
}

/** Only an agent knows the result of an `instance` check. */
function newChecksOn(situation: Situation, node: string, paths: readonly string[]): CheckConfig[] {
  const running = situation.known(situation.host(node)?.status?.config?.running)
    ?.config;
  const known = running ? checksOn(running, node) : [];
  return checksOn(situation.config, node).filter((check) => !("instance" in check)).filter((it) =>
    !known.some((each) => isDeepStrictEqual(each, it)) ||
    "command" in it && scriptsIn(it.command).some((path) => paths.includes(path))
  );
}
