/** Determines the configuration that a run applies: the local file, a draft or an earlier revision. */
import { hostname } from "node:os";
import { resolve } from "node:path";
import { CommandError, EXIT } from "../../base/exit.ts";
import { loadText } from "../../config/load.ts";
import { openText, refuseFile } from "../../config/selection.ts";
import type { Config } from "../../config/types.ts";
import { splitDraft } from "../../revisions/drafts.ts";
import { findRevision, History } from "../../revisions/history.ts";
import {
  currentAuthor,
  newestHistory,
  type Provenance,
  type Revision,
} from "../../revisions/revision.ts";
import { belongsToWitness } from "../../config/secrets/witness_account.ts";
import { stateDirectory } from "../../revisions/running_config.ts";
import { RevisionStore } from "../../revisions/store.ts";
import { identifyLocalNode } from "../own_addresses.ts";
import type { Target } from "./facts.ts";
import { Fleet, type FleetOptions, type Origin } from "./fleet.ts";
import { fallbackFor } from "./plan/fallback.ts";

/** `config` is the path of the file on the nodes, and `file` that of a draft. */
export interface SubjectOptions extends FleetOptions {
  readonly file: string | undefined;
  readonly revision: number | undefined;
}

/** What to apply, and what its revision will record. */
export interface Subject extends Origin {
  readonly provenance: Provenance;
  /** Tells the administrator if the target differs from what was specified. */
  readonly remark?: string;
}

/** Throws a usage error if the configuration is invalid or cannot be found. */
export async function subjectOf(options: SubjectOptions): Promise<Subject> {
  if (options.revision !== undefined) return await earlierRevision(options, options.revision);
  const { file = options.config } = options;
  const written = openText(file);
  const { config } = targetOf(written, file, options);
  const { text, base } = splitDraft(written);
  const [local, author] = [localNode(config, options), currentAuthor()];
  const subject = { target: { config, text }, local, provenance: { author } };
  if (options.file !== undefined && (!local || resolve(file) !== resolve(options.config))) {
    const named = Deno.env.get("BASCULE_SOURCE")?.replace(/\p{Cc}/gu, " ");
    const source = named || `${hostname()}:${resolve(file)}`;
    return {
      ...subject,
      // Several people may use one path, so it counts only if nothing else identifies the draft.
      draft: { base, source: named || !base?.hash ? source : undefined },
      provenance: { author, source, ...(base?.hash && { base: base.hash }) },
    };
  }
  if (local === undefined) {
    throw new CommandError(
      `${file}: this host, ${hostname()}, is not a node of the cluster. To apply the file from ` +
        `here, run "bascule apply ${file}". If this host is a node, specify its name with --node`,
      EXIT.usage,
    );
  }
  // Without root privileges, the local session refuses the run with better advice.
  const revisions = await new RevisionStore(config.paths.state).list().catch(() => []);
  const goalIn = (all: readonly Revision[]) =>
    all.find((it) => it.hash === config.hash || it.goal === undefined && it.isApplied)?.goal;
  let goal = goalIn(revisions);
  if (goal !== undefined && belongsToWitness(config.paths.state)) {
    goal = goalIn(await revisionsOfDataNodes(subject.target, local, options));
  }
  if (goal === undefined) return subject;
  const remark = `${file} is a stage of an interrupted run, which this run continues`;
  return { ...subject, target: targetOf(goal, file, options), remark };
}

/**
 * The node that the run reaches without SSH. Its session needs root privileges, so an ordinary user
 * applies a draft on a node as on a workstation.
 */
function localNode(config: Config, options: SubjectOptions): string | undefined {
  const isDraft = resolve(options.file ?? options.config) !== resolve(options.config);
  return isDraft && Deno.uid() !== 0 ? undefined : identifyLocalNode(config, options)?.name;
}

function targetOf(text: string, origin: string, { config: file, paths }: SubjectOptions): Target {
  const { config, problems } = loadText(text, file, paths);
  return { config: config ?? refuseFile(origin, problems), text };
}

async function earlierRevision(options: SubjectOptions, number: number): Promise<Subject> {
  const revisions = await revisionsFor(options);
  const revision = findRevision(revisions, number);
  const [wanted, current] = [revision, revisions.find((it) => it.isApplied) ?? revision]
    .map(({ text, number }) => targetOf(text, `revision ${number}`, options)) as [Target, Target];
  // If the two cannot be combined, the plan names the change that is refused.
  const target = fallbackFor(wanted, current, current.config.nodes[0]!.name) ?? wanted;
  const remark =
    `The present nodes, quorum mode, disks and sizes are kept, although revision ${number} had others`;
  return {
    ...{ target, revision, draft: {}, local: localNode(target.config, options) },
    provenance: { author: currentAuthor(), returnsTo: number },
    ...(target.config.hash !== wanted.config.hash && { remark }),
  };
}

/** Without a local node, the draft serves only to find the nodes. */
async function revisionsFor(options: SubjectOptions): Promise<readonly Revision[]> {
  const isConfined = belongsToWitness(stateDirectory(options));
  const { file = isConfined ? options.config : undefined } = options;
  const target = file === undefined ? undefined : targetOf(openText(file), file, options);
  const local = target && localNode(target.config, options);
  if (!target || local !== undefined && !isConfined) return (await History.open(options)).revisions;
  return await revisionsOfDataNodes(target, local, options);
}

/**
 * A return runs the commands of the revision, so a witness must not supply it. That includes the local
 * node if an unprivileged account can write its revisions.
 */
async function revisionsOfDataNodes(
  target: Target,
  local: string | undefined,
  options: SubjectOptions,
): Promise<readonly Revision[]> {
  await using fleet = new Fleet({ target, local, draft: {} }, options);
  await fleet.open();
  const witnesses = target.config.nodes.filter(({ witness }) => witness).map(({ name }) => name);
  const inventories = await fleet.inventories(target);
  return newestHistory(inventories.filter(({ node }) => !witnesses.includes(node)));
}
