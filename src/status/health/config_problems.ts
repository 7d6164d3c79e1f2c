/** The problems of configuration files, and of the scripts and certificates that they name. */
import { restartKind } from "../../config/changes/restart_kind.ts";
import { listed } from "../../base/format.ts";
import { shellLine } from "../../base/quote.ts";
import type { StatusDocument } from "../types.ts";
import { lacksAccess } from "./agent_problems.ts";
import { apply, copy, manual, problem, remedy, restart, run } from "./problem.ts";
import { isActiveNode, type Report, type Survey } from "./survey.ts";
import type { Problem, Remedy } from "../health_types.ts";

const DEFAULT_FILE = "/etc/bascule/bascule.toml";

/** Returns the problems of the configuration. */
export function configProblems(survey: Survey): Problem[] {
  const { config, cluster, node } = survey.document;
  const found = [
    ...survey.reports("config-invalid").filter(({ node }) =>
      !lacksAccess(survey, node, "configuration")
    ).map((each) => invalid(survey, each)),
    ...survey.reports("config-not-applied").map((each) => notApplied(survey, each)),
    ...restartRequired(survey),
    ...mismatches(survey),
    ...differingFiles(survey),
    ...survey.reports("hook-failed").map(failedHook),
  ];
  if (survey.document.intermediate) {
    found.push(problem("config-intermediate", "cluster", cluster, {
      summary: 'The cluster runs an intermediate configuration of "bascule apply"',
      consequence: "The edit is incomplete, and a resource that changes its group may be down",
      remedies: [
        remedy(
          "If the command has ended, complete the edit",
          apply(node, "Continue"),
        ),
      ],
    }));
  }
  if (config?.voters) {
    found.push(problem("voters-outdated", "cluster", cluster, {
      summary: config.voters,
      consequence: "The quorum is counted among the previous voters",
      remedies: preferApply(
        survey,
        remedy("Update the voters", apply(node)),
        remedy("Push the configuration", run(node, "Push the file", "bascule config push")),
      ),
    }));
  }
  const waitsFor = config?.waitsFor ?? survey.reports("push-waiting")[0]?.detail;
  if (waitsFor) {
    found.push(problem("push-waiting", "cluster", cluster, {
      summary: `The cluster is waiting for ${waitsFor}`,
      consequence: "The pushed configuration has not taken full effect",
    }));
  }
  return found;
}

/** Returns the nodes that do not run configuration `hash` yet, with the passive nodes first. */
export function restartSequence(
  { nodes, groups }: Pick<StatusDocument, "nodes" | "groups">,
  hash: string,
): string[] {
  const isActive = (name: string) => Number(isActiveNode(groups, name));
  return nodes.filter(({ state, config }) => state !== "offline" && config && config !== hash)
    .map(({ name }) => name).sort((a, b) => isActive(a) - isActive(b));
}

/** The cluster's configuration is the pushed one. Before any push, it is the most common one. */
function reference({ document: { config, groups }, online }: Survey): string | null {
  if (config?.pushed) return config.pushed;
  const weight = (hash: string) =>
    online.filter(({ config }) => config === hash)
      .reduce((sum, { name }) => sum + (groups.some(({ owner }) => owner === name) ? 1.01 : 1), 0);
  return online.flatMap(({ config }) => config ?? []).sort((a, b) => weight(b) - weight(a))[0] ??
    null;
}

/** Returns a node whose file holds the cluster's configuration. */
function source(survey: Survey): string | undefined {
  const edited = [...survey.reports("config-invalid"), ...survey.reports("config-not-applied")];
  const hash = reference(survey);
  const holders = survey.online.filter(({ name, config }) =>
    config === hash && !edited.some(({ node }) => node === name)
  );
  // A witness lacks the scripts of the groups.
  return (holders.find(({ role }) => role !== "witness") ?? holders[0])?.name ??
    survey.reports("restart-required")[0]?.node;
}

/** The one command that brings nodes up to date that have missed a push. It skips offline nodes. */
export function updateRemedies(survey: Survey, outdated: readonly string[] = []): Remedy[] {
  const from = source(survey);
  if (from === undefined || outdated.length === 0) return [];
  const without = survey.offline.flatMap(({ name }) => ["--without", name]);
  const step = survey.document.maintenance
    ? run(from, "Copy the file", shellLine("bascule", "config", "push", "--copy", ...without))
    : apply(from, "Apply the file", ...without);
  return [remedy(`Bring ${listed(outdated)} up to date`, step)];
}

/** `bascule apply` refuses to run in maintenance mode, and needs every node. */
function canApply({ document, offline }: Survey): boolean {
  return !document.maintenance && offline.length === 0;
}

/** The agent cannot know whether the nodes have SSH access, so it also offers the manual way. */
function preferApply(survey: Survey, applying: Remedy, byHand: Remedy): Remedy[] {
  if (!canApply(survey)) return [byHand];
  const text = byHand.text.replace(/^./, (first) => first.toLowerCase());
  return [applying, { ...byHand, text: `If you cannot use "bascule apply", ${text}` }];
}

function restoreFile(survey: Survey, node: string, text: string, restarts = false): Remedy[] {
  const from = source(survey);
  if (from === undefined || from === node) return [];
  const step = copy(survey.document.paths?.config ?? DEFAULT_FILE, from, node);
  const title = `${text} the file of ${from}`;
  const applying = remedy(title, apply(from, "Apply the file", "--overwrite"));
  if (restarts) return preferApply(survey, applying, remedy(title, step, restart(node)));
  return [canApply(survey) ? applying : remedy(title, step)];
}

function applyFile(survey: Survey, node: string, ...options: string[]): Remedy {
  return remedy(
    `If the file on ${node} is the correct one, apply it to all nodes`,
    canApply(survey)
      ? apply(node, "Apply the file", ...options)
      : run(node, "Copy and apply the file", "bascule config push --copy"),
  );
}

function invalid(survey: Survey, { node, detail }: Report): Problem {
  return problem("config-invalid", "node", node, {
    summary: `The configuration file on ${node} is invalid`,
    details: [detail],
    consequence: `The agent on ${node} keeps its previous configuration`,
    remedies: [
      remedy("Correct the file", manual(node, 'Fix the errors that "bascule check" reports')),
      ...restoreFile(survey, node, "To undo the change, restore"),
    ],
  });
}

function notApplied(survey: Survey, { node, detail }: Report): Problem {
  const undo = restoreFile(survey, node, "To undo the change, restore");
  const edit = remedy("Undo the change", manual(node, "Restore the previous file"));
  return problem("config-not-applied", "node", node, {
    summary: `The configuration file on ${node} differs from the running configuration` +
      (detail && " and cannot be pushed"),
    details: [detail],
    consequence: `The agent on ${node} would use the changed file after a restart`,
    remedies: detail === "" ? [applyFile(survey, node), ...undo] : undo.length > 0 ? undo : [edit],
  });
}

function restartRequired(survey: Survey): Problem[] {
  const { document } = survey;
  const reports = survey.reports("restart-required");
  const nodes = restartSequence(document, document.config?.pushed ?? "")
    .filter((name) => reports.some(({ node }) => node === name));
  if (nodes.length === 0) return [];
  // The finding's name is the kind of restart.
  const kinds = reports.map(({ name }) => name);
  const moves = kinds.includes("switchover") ||
    restartKind(document.quorum.mode, []) !== "in-place";
  const inPlace = (node: string) => run(node, "Restart the agent in place", "bascule restart");
  const order = nodes.length === 1
    ? "Restart the agent"
    : "Restart the agents of passive nodes first. " +
      "Before each restart, wait until the previous node is online and all replicas are UpToDate";
  const steps = nodes.map(moves ? restart : inPlace);
  return [problem("restart-required", "cluster", document.cluster, {
    summary: `The pushed configuration takes effect on ${listed(nodes)} only after the agent is ` +
      "restarted",
    details: [reports[0]!.detail],
    consequence: "Until then, the previous configuration remains in effect",
    remedies: preferApply(
      survey,
      remedy("Complete the change", apply(nodes[0]!, "Restart the agents in a safe order")),
      remedy(order, ...steps),
    ),
  })];
}

function mismatches(survey: Survey): Problem[] {
  const { config, groups } = survey.document;
  const hash = reference(survey);
  if (config === undefined || hash === null) return [];
  const waiting = [...survey.reports("restart-required"), ...survey.reports("push-waiting")].map((
    { node },
  ) => node);
  const cluster = config.pushed === null ? "the other nodes" : "the one that was pushed";
  return restartSequence(survey.document, hash)
    .filter((node) => !config.leaving.includes(node) && !waiting.includes(node))
    .map((node) => {
      const barred = groups.filter(({ oldFile }) => oldFile?.includes(node));
      const fixes = restoreFile(survey, node, `Give ${node}`, true);
      const byHand = fixes.slice(-1).map((it) => ({
        ...it,
        text: "If you cannot use that command, copy the file.",
      }));
      return problem("config-mismatch", "node", node, {
        summary: `${node} runs a different configuration from ${cluster}`,
        consequence: barred.length === 0
          ? `After a failover, ${node} would use its own version`
          : `${listed(barred.map(({ name }) => name))} cannot fail over to ${node}, whose ` +
            "outdated configuration has different addresses or volumes",
        // Without a reachable source, the only file that can be applied is the outdated one.
        remedies: barred.length > 0 && source(survey) !== undefined
          ? [...updateRemedies(survey, [node]), ...byHand]
          : [...fixes, applyFile(survey, node, "--overwrite")],
      });
    });
}

function differingFiles(survey: Survey): Problem[] {
  const { files = [], cluster, groups } = survey.document;
  const unready = groups.flatMap(({ unready = {} }) => Object.keys(unready));
  return files.flatMap(({ path, hashes }) => {
    // A node that cannot read the file is already reported as unready.
    if (unready.some((node) => hashes[node] === "missing" || hashes[node] === "unreadable")) {
      return [];
    }
    const entries = Object.entries(hashes);
    if (new Set(Object.values(hashes)).size < 2) return [];
    const versions = Map.groupBy(
      entries.filter(([, hash]) => /^[\da-f]+$/.test(hash)),
      (e) => e[1],
    );
    const each = entries.map(([node, hash]) => `${node}: ${hash}`).join(", ");
    return [problem("file-differs", "cluster", cluster, {
      at: path,
      summary: `${path} differs between nodes (${each})`,
      consequence: "Unless this is intended, a group may behave differently after a failover",
      remedies: [...versions.values()].map((holders) =>
        applyFile(survey, holders[0]![0], "--overwrite")
      ),
    })];
  });
}

function failedHook({ node, name, detail }: Report): Problem {
  return problem("hook-failed", "node", node, {
    at: name,
    summary: `Hook ${name} failed on ${node} after the event "${detail}"`,
    consequence: "No group is affected, and the hook does not run again until its next event",
    remedies: [remedy("Correct the hook", run(node, "Show why it failed", "bascule events"))],
  });
}
