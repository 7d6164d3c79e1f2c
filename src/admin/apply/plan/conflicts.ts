/** Finds the work of other people that a run would overwrite. `--overwrite` permits that. */
import { resolve } from "node:path";
import { parseConfig } from "../../../config/parse.ts";
import { type Draft, whyOutdated } from "../../../revisions/drafts.ts";
import { digestIn, type Revision, titleOf } from "../../../revisions/revision.ts";
import type { HostFacts, Incoming } from "../facts.ts";
import type { Situation } from "./situation.ts";
import { changedFileConflicts } from "./preparation.ts";

/** One sentence for each conflict. */
export function conflicts(situation: Situation): string[] {
  const { choices: { draft, overwrite, provenance }, hosts, survey: { incoming = [] } } = situation;
  if (overwrite) return [];
  const outdated = () =>
    draft
      ? outdatedDraft(situation, draft)
      : [...outdatedFile(situation), ...editedStage(situation)];
  return [
    ...provenance?.returnsTo === undefined ? outdated() : [],
    ...hosts.filter((host) => hasUnappliedEdit(situation, host))
      .map(({ node }) => editText("The configuration file", node)),
    ...changedFileConflicts(situation),
    ...incoming.flatMap((file) =>
      hosts.filter(({ files }) => files.includes(file.path))
        .flatMap((host) => fileConflict(situation, file, host) ?? [])
    ),
  ];
}

/** The file of a stage lacks a part of the interrupted edit, and so does any edit of that file. */
function editedStage({ revisions, config, beforeStages }: Situation): string[] {
  const goal = revisions[0]?.goal;
  const ends = [goal && parseConfig(goal, config.file).config?.hash, beforeStages?.config.hash];
  return goal === undefined || ends.includes(config.hash) ? [] : [
    `An interrupted run had put an intermediate configuration into ${config.file}. Make your edit ` +
    'in a draft from "bascule config show", which prints the intended one, or add --overwrite',
  ];
}

function editText(file: string, node: string): string {
  return `${file} on ${node} has an edit that was not applied. To see it, run ` +
    `"bascule config diff" on ${node}. To apply it, run "bascule apply" on ${node}. ` +
    "To discard it, add --overwrite";
}

function hasUnappliedEdit(
  { config, status, statuses, hosts }: Situation,
  host: HostFacts,
): boolean {
  const { status: own, pending, revisions: [latest], fileHash } = host;
  // Nothing is known about the file of a node that is new.
  if (!fileHash || own === null && latest === undefined) return false;
  const restored = pending?.previous && parseConfig(pending.previous, config.file).config?.hash;
  const running = own?.config?.running ?? host.revisions.find((it) => it.isApplied)?.hash;
  // An edit with which only some agents were restarted is no revision, so no other copy of it exists.
  const isKept = statuses.every((it) => it.config?.running === running) ||
    hosts.some((it) => pastOf(it).includes(fileHash));
  if (fileHash === running && isKept) return false;
  return ![config.hash, status?.config?.pushed, latest?.hash, pending?.hash, restored]
    .includes(fileHash);
}

/** A script or certificate may be replaced only by someone who has had its present content. */
function fileConflict(situation: Situation, file: Incoming, host: HostFacts): string | null {
  const { path, digest, from } = file;
  const { node, revisions, revisions: [latest], digests: { [path]: present } } = host;
  const recorded = digestIn(latest, path);
  if (present === undefined || present === digest || recorded === undefined) return null;
  const has = (content: string) => (revision: Revision) => digestIn(revision, path) === content;
  if (present !== recorded) {
    const isKept = situation.hosts.some((each) => each.revisions.some(has(present)));
    return isKept ? null : editText(path, node);
  }
  const earlier = revisions.findIndex((each) => !has(present)(each));
  const change = revisions.at(earlier < 0 ? -1 : earlier - 1)!;
  const { returnsTo, source } = situation.choices.provenance ?? {};
  const known = from === undefined ? [] : situation.host(from)?.revisions ?? [];
  if (digestIn(known[0], path) === undefined) {
    const isOld = revisions.some(has(digest)) && !returnsTo && change.source !== source;
    return !isOld ? null : `Your copy of ${path} would undo ${titleOf(change)}. ` +
      "Update that copy, or add --overwrite";
  }
  const lead = known[0]!.number - latest!.number;
  if (lead > 0 || (lead < 0 ? known.slice(0, 1) : known).some(has(present))) return null;
  return `${path} on ${from} lacks the change of ${titleOf(change)}. Copy the file from ${node} ` +
    "first. To discard that change, add --overwrite";
}

function outdatedDraft({ revisions, target }: Situation, draft: Draft): string[] {
  const why = whyOutdated(target.text, draft, revisions);
  const advice = 'Make your edit in a new draft from "bascule config show", or add --overwrite';
  return why === null ? [] : [`${why}. ${advice}`];
}

/** Keeps a node with an old file from undoing a change that was made on another node. */
function outdatedFile(situation: Situation): string[] {
  const { config: { hash }, choices: { self }, hosts, status, statuses } = situation;
  const current = status?.config?.pushed ?? status?.config?.running ?? hash;
  const host = situation.host(self)!;
  const [own, past] = [host.status?.config, pastOf(host)];
  // A node that has had the cluster's file may revert it, or may have restarted with an edit.
  const hasHadIt = own && !own.missed &&
    [own.running, host.pending?.hash, past[0]].includes(current);
  const isStale = hash !== current && !hasHadIt && !situation.isWayBack;
  // Without quorum, only the histories reveal a node that was skipped or removed.
  const isAhead = (other: HostFacts) =>
    !status?.quorum.have && other.files.includes(resolve(situation.config.file)) &&
    pastOf(other).indexOf(past[0]!) > 0 && !past.includes(pastOf(other)[0]!);
  const other = isStale && statuses.find(({ config }) => config?.running === current) ||
    hosts.find(isAhead);
  return other === undefined || situation.unfinished ? [] : [
    `${self} has missed a change, so its file may be out of date. Run "bascule apply" on ${other.node}`,
  ];
}

/** The hashes of the configurations that a node has run, the latest first. */
function pastOf({ revisions, history }: HostFacts): string[] {
  return [...revisions.filter(({ isApplied }) => isApplied).map(({ hash }) => hash), ...history];
}
