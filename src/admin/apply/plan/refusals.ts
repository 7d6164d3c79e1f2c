/** Finds the states of the cluster in which no plan may be carried out. */
import { resolve } from "node:path";
import { listed } from "../../../base/format.ts";
import { parseConfig } from "../../../config/parse.ts";
import type { Pending } from "../facts.ts";
import type { Situation } from "./situation.ts";

/** Why a run neither begins nor ends in maintenance mode. */
export const IN_MAINTENANCE =
  "In maintenance mode, groups do not follow a change, so it cannot be verified. " +
  'Run "bascule maintenance off" first';

/** The reasons against any change. */
export function refusals(situation: Situation): string[] {
  const { hosts, status, skipped } = situation;
  const found = [
    ...hosts.flatMap(({ node }) => situation.differences(node).refused),
    ...outdatedFile(situation),
    ...missedRun(situation),
  ];
  if (status?.maintenance) found.push(IN_MAINTENANCE);
  if (skipped.length > 0 && !status?.quorum.have) {
    found.push(`${listed(skipped)} can be skipped only while the other nodes have quorum`);
  }
  for (const { name, state } of status?.nodes ?? []) {
    if (state === "offline" || !skipped.includes(name)) continue;
    found.push(`${name} cannot be skipped, because its agent is running`);
  }
  return found;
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
  const { config: { hash }, choices: { self }, hosts, status } = situation;
  const cluster = status?.config;
  if (cluster === undefined) return [];
  const own = situation.host(self)?.status?.config;
  const current = cluster.pushed ?? cluster.running;
  if (hash !== current) {
    // A node that has had the cluster's file may revert it, or may have restarted with an edit.
    const { pending, history } = situation.host(self)!;
    const tookPart = pending?.hash === current || history[0] === current;
    const isStale = own === undefined || own.missed || own.running !== current && !tookPart;
    const other = situation.statuses.find(({ config }) => config?.running === current)?.node;
    if (!isStale || other === undefined || situation.unfinished) return [];
    return [
      `${self} does not run the cluster's configuration, so its file may be out of date. ` +
      `Run "bascule apply" on ${other}`,
    ];
  }
  const isRestored = (file: string, pending: Pending | null) =>
    pending?.previous && parseConfig(pending.previous, situation.config.file).config?.hash === file;
  return hosts.filter(({ status, pending }) => {
    const file = status?.config?.file ?? hash;
    return file !== hash && file !== pending?.hash && !isRestored(file, pending);
  }).map(({ node }) =>
    `The configuration file on ${node} has an edit that was not applied. To apply it, run ` +
    `"bascule apply" on ${node}. To discard it, run "bascule config push --copy" on ${self}`
  );
}
