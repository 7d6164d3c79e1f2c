/** Finds the work of other people that a run would overwrite. `--overwrite` permits that. */
import { resolve } from "node:path";
import { listed } from "../../../base/format.ts";
import { parseConfig } from "../../../config/parse.ts";
import { undoneKeys } from "../../../revisions/changes.ts";
import { digestIn, type Revision, titleOf } from "../../../revisions/revision.ts";
import type { HostFacts, Incoming } from "../facts.ts";
import type { Draft, Situation } from "./situation.ts";

/** One sentence for each conflict. */
export function conflicts(situation: Situation): string[] {
  const { choices: { draft, overwrite, provenance }, hosts, survey: { incoming = [] } } = situation;
  if (overwrite) return [];
  const outdated = () =>
    draft
      ? outdatedDraft(situation, draft)
      : [...outdatedFile(situation), ...missedRun(situation), ...editedStage(situation)];
  return [
    ...provenance?.returnsTo === undefined ? outdated() : [],
    ...hosts.filter((host) => hasUnappliedEdit(situation, host))
      .map(({ node }) => editText("The configuration file", node)),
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

function hasUnappliedEdit({ config, status }: Situation, host: HostFacts): boolean {
  const { status: own, pending, revisions: [latest] = [], fileHash = own?.config?.file } = host;
  // Nothing is known about the file of a node that is new, or that has an older version.
  if (!fileHash || own === null && latest === undefined) return false;
  const restored = pending?.previous && parseConfig(pending.previous, config.file).config?.hash;
  const running = own?.config?.running ?? host.revisions?.find((it) => it.isApplied)?.hash;
  return ![config.hash, running, status?.config?.pushed, latest?.hash, pending?.hash, restored]
    .includes(fileHash);
}

/** A script or certificate may be replaced only by someone who has had its present content. */
function fileConflict(situation: Situation, file: Incoming, host: HostFacts): string | null {
  const { path, digest, from } = file;
  const { node, revisions = [], revisions: [latest] = [], digests: { [path]: present } = {} } =
    host;
  const recorded = digestIn(latest, path);
  if (present === undefined || present === digest || recorded === undefined) return null;
  const has = (content: string) => (revision: Revision) => digestIn(revision, path) === content;
  if (present !== recorded) {
    const isKept = situation.hosts.some((each) => each.revisions?.some(has(present)));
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

/**
 * A draft from `config show` states its base. Any other draft is outdated if it sets back the latest
 * change. In both cases, a draft includes the revisions that were made from the same file.
 */
function outdatedDraft(situation: Situation, { base }: Draft): string[] {
  const { revisions: all, config, target, choices: { provenance } } = situation;
  const changes = all.filter((each) =>
    each.isApplied && each.undoes === undefined && each.goal === undefined &&
    !all.some(({ undoes }) => undoes === each.number)
  ).filter(({ hash }, index, kept) => hash !== kept[index + 1]?.hash);
  const [latest] = changes;
  const own = all.find(({ source }) => source === provenance?.source)?.number ?? 0;
  if (!latest || latest.hash === config.hash || latest.number <= Math.max(own, base ?? 0)) {
    return [];
  }
  const advice = 'Make your edit in a new draft from "bascule config show", or add --overwrite';
  if (base !== undefined) {
    const last = Math.max(own, base);
    if (all.find(({ number }) => number === last)?.hash === latest.hash) return [];
    return [`The draft is based on revision ${last}, but ${titleOf(latest)} is newer. ${advice}`];
  }
  const keys = undoneKeys(target.text, changes.map(({ text }) => text));
  if (keys.length === 0) return [];
  return [`The draft would undo the change of ${listed(keys)} in ${titleOf(latest)}. ${advice}`];
}

/** Without quorum, only the records of earlier runs reveal a node that was skipped or removed. */
function missedRun(situation: Situation): string[] {
  const { config, choices: { self }, hosts, status } = situation;
  const [last] = situation.host(self)!.history;
  const other = hosts.find(({ history, files }) =>
    last !== undefined && history.indexOf(last) > 0 && files.includes(resolve(config.file)) &&
    !situation.host(self)!.history.includes(history[0]!)
  );
  if (status?.quorum.have || situation.unfinished || other === undefined) return [];
  return [
    `${self} has missed a change, so its file may be out of date. ` +
    `Run "bascule apply" on ${other.node}`,
  ];
}

/** Keeps a node with an old file from undoing a change that was made on another node. */
function outdatedFile(situation: Situation): string[] {
  const { config: { hash }, choices: { self }, status } = situation;
  const current = status?.config?.pushed ?? status?.config?.running ?? hash;
  if (hash === current) return [];
  // A node that has had the cluster's file may revert it, or may have restarted with an edit.
  const { pending, history, status: local } = situation.host(self)!;
  const own = local?.config;
  const tookPart = pending?.hash === current || history[0] === current;
  const isStale = own === undefined || own.missed || own.running !== current && !tookPart;
  const other = situation.statuses.find(({ config }) => config?.running === current)?.node;
  if (!isStale || other === undefined || situation.unfinished || situation.isWayBack) return [];
  return [
    `${self} does not run the cluster's configuration, so its file may be out of date. ` +
    `Run "bascule apply" on ${other}`,
  ];
}
