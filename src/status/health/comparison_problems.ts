/** The problems of nodes that differ in what a group's services need, and their part in the forecast. */
import { count, listed } from "../../base/format.ts";
import { shellLine } from "../../base/quote.ts";
import { groupsNamed } from "../../config/constraints/instances.ts";
import { MISSING } from "../../resource/comparison/inventory.ts";
import { DENIED, type Difference, type Gap, isSoftware, type Side } from "../comparison/types.ts";
import { compareVersions, upstreamOf } from "../comparison/versions.ts";
import type { Problem, Remedy, Step } from "../health_types.ts";
import type { GroupStatus, StatusDocument } from "../types.ts";
import { confirmed, manual, problem, remedy, run } from "./problem.ts";

/** Further files share a problem, so that a missing directory does not cause a message for each. */
const SINGLE_FILES = 5;
/** More owners of files than this share a problem. */
const SINGLE_ACCOUNTS = 5;

const isAccount = ({ kind }: Difference) => kind === "user" || kind === "group";
const isMissing = ({ value }: Side) => value === MISSING;
const nodesOf = (sides: readonly Side[]) => [...new Set(sides.map(({ node }) => node))];
const behind = ({ sides }: Difference) => sides.filter(({ value }) => value !== sides[0]!.value);

/** A difference, and all groups that have found it. */
type Shared = Difference & { readonly groups: readonly string[] };

const groupsOf = (all: readonly Shared[]) => [...new Set(all.flatMap(({ groups }) => groups))];
const usersOf = (all: readonly Shared[]) => listed(groupsOf(all));
const tablesOf = (all: readonly Shared[]) => listed(groupsOf(all).map((it) => `[groups.${it}]`));

/** Returns the problems that the comparison of the nodes has found. */
export function comparisonProblems(document: StatusDocument): Problem[] {
  const { comparison = [], groups } = document;
  const shared = sharedDifferences(document);
  return comparison.flatMap(({ group, gaps }) => {
    const incomplete = [...Map.groupBy(gaps, ({ node }) => node).values()]
      .map((each) => gapProblem(group, each));
    const differences = shared.filter(({ groups }) => groups[0] === group);
    if (differences.length === 0) return incomplete;
    const isUpdating = shared.some((each) => isSoftware(each) && each.groups.includes(group));
    const software = differences.filter(isSoftware);
    const files = differences.filter(({ kind }) => kind === "file");
    const further = Map.groupBy(files.slice(SINGLE_FILES), ({ sides }) => sides[0]!.node);
    const accounts = differences.filter(isAccount);
    const minor = accounts.filter(({ minor }) => minor);
    const isSummarized = (each: Difference) => each.minor && minor.length > SINGLE_ACCOUNTS;
    const owner = groupsNamed(groups, group)[0]?.owner;
    return [
      ...accounts.filter((it) => !isSummarized(it)).map((it) => accountProblem(group, it, owner)),
      ...(minor.some(isSummarized) ? [ownersProblem(group, minor, owner)] : []),
      ...accessProblems(group, differences.filter(({ kind }) => kind === "access")),
      ...(software.length > 0 ? [versionProblem(group, software)] : []),
      ...[...files.slice(0, SINGLE_FILES).map((each) => [each]), ...further.values()]
        .map((each) => fileProblem(group, each, isUpdating)),
      ...differences.filter(({ directory }) => directory)
        .map((each) => directoryProblem(group, each, isUpdating)),
      ...incomplete,
    ];
  });
}

/**
 * Lists each difference once, to be reported for its first group. An account is listed for each group,
 * because its problem also prevents the drill of that group.
 */
function sharedDifferences({ comparison = [], groups }: StatusDocument): Shared[] {
  const found = comparison.flatMap(({ group, differences }) => {
    // A node on which the service is not installed is already reported as unready.
    const isUnready = (side: Side) =>
      isMissing(side) && groupsNamed(groups, group).some(({ unready }) => unready?.[side.node]);
    return differences.filter((each) => !behind(each).every(isUnready))
      .map((difference) => ({ group, difference }));
  });
  const same = Map.groupBy(found, ({ group, difference }) => {
    const { kind, name, user, sides } = difference;
    return JSON.stringify([
      kind,
      name,
      user,
      nodesOf(sides).sort(),
      isAccount(difference) && group,
    ]);
  });
  return [...same.values()]
    .map((all) => ({ ...all[0]!.difference, groups: all.map(({ group }) => group) }));
}

/** Why a node could not run a group as its active node does, as the end of a sentence, or null. */
export function breakingDifference(
  document: StatusDocument,
  group: GroupStatus,
  node: string,
): string | null {
  const found = against(document, group, node).find((it) =>
    it.active !== MISSING && !it.minor &&
    (isAccount(it) || it.kind === "program" && it.own === MISSING)
  );
  if (found === undefined) return null;
  return `has ${found.own === MISSING ? "no" : "different ids for"} ${found.kind} ${found.name}`;
}

/** Why a group might not work on one of the nodes that could take it over. */
export function doubtAbout(
  document: StatusDocument,
  group: GroupStatus,
): string | undefined {
  const found = document.comparison?.find((each) => each.group === group.name);
  for (const node of found?.differences.length ? found.nodes : []) {
    const breaking = breakingDifference(document, group, node);
    if (breaking !== null) return `${node} ${breaking}`;
    for (const each of against(document, group, node)) {
      const { kind, name, own, active } = each;
      if (kind === "access" && own !== DENIED) continue;
      if (kind === "access") return `${each.user} cannot read ${each.file} on ${node}`;
      if (isAccount(each)) return `the ${kind} ${name} differs on ${node}`;
      if (own === MISSING) return `${node} does not have ${name}`;
      if (kind !== "package") return `${name} differs on ${node}`;
      if (active !== MISSING && compareVersions(upstreamOf(own), upstreamOf(active)) < 0) {
        return `${node} has an older version of ${name}`;
      }
    }
  }
  const gap = found?.gaps.find(({ unsupported }) => !unsupported);
  return gap && `the comparison of ${gap.node} with the other nodes is incomplete`;
}

/** The differences between a node and the active node. */
function against({ comparison }: StatusDocument, { name, owner }: GroupStatus, node: string) {
  return (comparison?.find(({ group }) => group === name)?.differences ?? []).flatMap((each) => {
    const [own, active] = [node, owner].map((it) => each.sides.find((s) => s.node === it)?.value);
    return own && active && own !== active ? [{ ...each, own, active }] : [];
  });
}

function sideText({ node, value, changed }: Side): string {
  return `${node}: ${value}${changed ? `, changed ${changed.replace(/\.\d+Z$/, "Z")}` : ""}`;
}

function exclusion(all: readonly Shared[]): Remedy {
  const { kind, name, sides } = all[0]!;
  const entry = JSON.stringify(name.startsWith("/") ? name : `${kind}:${name}`);
  const entries = all.length > 1 ? `${entry} and the others` : entry;
  return remedy(
    "If the difference is intended, exclude it",
    manual(sides[0]!.node, `Add ${entries} to compare_except in ${tablesOf(all)}`),
    confirmed(sides[0]!.node, "Apply the change", "bascule apply"),
  );
}

/** The command creates missing accounts, but changes no id. */
function accountCopy(group: string, from: string): Step {
  const command = shellLine("bascule", "config", "copy", "--group", group);
  return confirmed(from, `Copy the accounts and files of ${group} to the other nodes`, command);
}

function accountProblem(group: string, found: Shared, owner?: string | null): Problem {
  const { kind, name, sides } = found;
  const model = sides.find((side) => side.node === owner && !isMissing(side)) ?? sides[0]!;
  const others = sides.filter(({ value }) => value !== model.value);
  if (found.settings) return settingsProblem(group, found, model.node);
  const renumbering =
    `Give ${name} ${model.value} with usermod and groupmod, and correct the owner of its local files`;
  const fixes = [
    ...others.filter((side) => !isMissing(side)).map(({ node }) => manual(node, renumbering)),
    ...others.some(isMissing) ? [accountCopy(group, model.node)] : [],
  ];
  return problem("account-differs", "group", group, {
    at: `${kind}:${name}`,
    summary: `The ${kind} ${name}, which ${group} needs, differs between nodes`,
    details: sides.map(sideText),
    consequence: `On ${listed(nodesOf(others))}, the services of ${group} would ` +
      (found.minor
        ? `not work correctly for ${name} and its files`
        : others.every(isMissing)
        ? "not start"
        : "not own their replicated files"),
    remedies: [
      remedy("Make the accounts equal", ...fixes),
      exclusion([found]),
    ],
  });
}

function settingsProblem(group: string, found: Shared, model: string): Problem {
  const { name, sides } = found;
  return problem("account-differs", "group", group, {
    at: `user:${name}`,
    summary: `The user ${name}, who uses ${group}, has different settings on the nodes`,
    details: sides.map(sideText),
    consequence:
      "After a failover, a disabled user may log in, or a user may be refused or lack files",
    remedies: [
      remedy(`If ${model} is correct, copy from it`, accountCopy(group, model)),
      remedy("Or make the accounts equal yourself", manual(model, "Run usermod on each node")),
      exclusion([found]),
    ],
  });
}

function ownersProblem(group: string, all: readonly Shared[], owner?: string | null): Problem {
  const sides = all.filter(({ settings }) => !settings).flatMap(behind);
  const renumbered = nodesOf(sides.filter((side) => !isMissing(side)));
  const needsCopy = sides.some(isMissing) || all.some(({ settings }) => settings);
  const [model] = all.flatMap(({ sides }) => sides).filter((side) => !isMissing(side))
    .sort((a, b) => Number(b.node === owner) - Number(a.node === owner));
  return problem("account-differs", "group", group, {
    at: "owners",
    summary: `Several accounts that use the services of ${group} differ between nodes`,
    details: all.map(({ kind, name, sides }) =>
      `${kind} ${name} (${sides.map(sideText).join("; ")})`
    ),
    consequence: "After a failover, these accounts may be unable to log in or to use their files",
    remedies: [
      remedy(
        "Make the accounts equal",
        ...renumbered.map((it) => manual(it, "Give the accounts the same ids on all nodes")),
        ...needsCopy ? [accountCopy(group, model!.node)] : [],
      ),
      exclusion(all),
    ],
  });
}

/** The users that the same paths block share a problem, because it has one cause. */
function accessProblems(group: string, denials: readonly Shared[]): Problem[] {
  const byUser = Map.groupBy(denials, ({ user }) => user).values();
  const causes = Map.groupBy(byUser, (all) => JSON.stringify(all.map((it) => [it.name, it.sides])));
  return [...causes.values()].map((same) =>
    accessProblem(group, same[0]!, listed(same.map(([each]) => each!.user!)))
  );
}

/** The differences have the same user, which is the first of `users`. */
function accessProblem(group: string, all: readonly Shared[], users: string): Problem {
  const { name, user = "", file = name, sides } = all[0]!;
  const [model, closed] = [sides[0]!.node, nodesOf(behind(all[0]!))];
  const inspect = (node: string) =>
    run(
      node,
      "Show the permissions and groups",
      `${shellLine("namei", "-l", file)}; ${shellLine("id", user)}`,
    );
  return problem("service-file-differs", "group", group, {
    at: `user:${user}`,
    summary: `The user ${user} can read ${file} on ${model}, but not on ${listed(closed)}`,
    details: all.map((each) => `${each.name} blocks ${users} on ${listed(nodesOf(behind(each)))}`),
    consequence: `On ${listed(closed)}, ${usersOf(all)} may behave differently or fail to start`,
    remedies: [
      remedy(
        "Make the permissions equal",
        ...[model, ...closed].map(inspect),
        manual(
          closed[0]!,
          `Give ${name} the same owner, mode and ACL on all nodes, and ${user} the same groups`,
        ),
      ),
      exclusion(all),
    ],
  });
}

function versionProblem(group: string, all: readonly Shared[]): Problem {
  const older = nodesOf(all.flatMap(behind));
  const isAbsent = all.some(({ kind, sides }) => kind === "program" && sides.some(isMissing));
  return problem("version-differs", "group", group, {
    summary: `Software of group ${group} is ${isAbsent ? "missing" : "older"} on ${listed(older)}`,
    details: all.map(({ name, sides }) => `${name} (${sides.map(sideText).join("; ")})`),
    consequence: "An older version may refuse the data or the configuration of a newer one",
    ...(isAbsent && {
      severity: "warning" as const,
      consequence: `${usersOf(all)} ${groupsOf(all).length > 1 ? "need" : "needs"} it to start`,
    }),
    remedies: [
      remedy("Complete the update", ...older.map((it) => manual(it, "Install the same versions"))),
      exclusion(all),
    ],
  });
}

/** The files have the same newest node. A new version of a package may explain their difference. */
function fileProblem(group: string, files: readonly Shared[], isUpdating: boolean): Problem {
  const { name, sides } = files[0]!;
  const [newest, others] = [sides[0]!, files.flatMap(behind)];
  const [paths, isOne] = [files.map(({ name }) => name), files.length === 1];
  const copy = (from: string, to: readonly string[], step = run) =>
    remedy(
      `If ${from} is correct, copy from it`,
      step(
        from,
        `Copy to ${listed(to)}`,
        shellLine("bascule", "config", "copy", ...paths, ...to.flatMap((it) => ["--to", it])),
      ),
    );
  const older = isOne ? others.find((side) => !isMissing(side)) : undefined;
  const state = others.every(isMissing)
    ? `missing on ${listed(nodesOf(others))}`
    : older !== undefined && older.changed === newest.changed
    ? `different on ${newest.node} and ${older.node}`
    : `newer on ${newest.node} than on ${listed(nodesOf(others))}`;
  const reverse = older && nodesOf(sides.filter(({ value }) => value !== older.value));
  return problem(isUpdating ? "version-differs" : "service-file-differs", "group", group, {
    at: isOne ? name : newest.node,
    summary: `${isOne ? `${name} is` : `${count(files.length, "further file")} are`} ${state}`,
    details: isOne ? sides.map(sideText) : paths,
    consequence: `After a failover, ${usersOf(files)} may behave differently or fail to start`,
    remedies: [
      copy(newest.node, nodesOf(others)),
      ...(older ? [copy(older.node, reverse!, confirmed)] : []),
      ...(others.every(isMissing)
        ? [remedy("If a file is obsolete, delete it", manual(newest.node, "Delete the file"))]
        : []),
      exclusion(files),
    ],
  });
}

/** One digest cannot tell an update of a program from the data that it writes beside its code. */
function directoryProblem(group: string, found: Shared, isUpdating: boolean): Problem {
  const { name, sides } = found;
  const { node } = sides[0]!;
  const find = shellLine("find", name, "-xdev", "-type", "f", "-printf", "%T+ %p\\n");
  const list = run(node, "List the files that changed last", `${find} | sort | tail`);
  const apply = confirmed(node, "Apply the change", "bascule apply");
  const others = nodesOf(behind(found));
  return problem(isUpdating ? "version-differs" : "service-file-differs", "group", group, {
    at: name,
    summary: `The files in ${name} differ between ${node} and ${listed(others)}`,
    details: sides.map(sideText),
    consequence: `After a failover, ${
      usersOf([found])
    } would lack the changes, including data written there`,
    remedies: [
      remedy(
        "If the service writes data there, replicate them",
        list,
        manual(node, "Make the service keep these files on its volume"),
      ),
      remedy(
        "If the program was updated, complete the update",
        ...others.map((it) => manual(it, `Make ${name} equal to that of ${node}`)),
      ),
      remedy(
        "If each node may have its own files, exclude them",
        manual(node, `Add their paths to compare_except in ${tablesOf([found])}`),
        apply,
      ),
    ],
  });
}

function gapProblem(group: string, gaps: readonly Gap[]): Problem {
  const { node, unsupported } = gaps[0]!;
  const fix = `Fix the cause, or correct compare and compare_except in [groups.${group}]`;
  return problem(unsupported ? "comparison-unsupported" : "comparison-incomplete", "group", group, {
    at: node,
    summary: `The services of group ${group} on ${node} cannot be compared with the other nodes`,
    details: gaps.map(({ reason }) => reason),
    consequence: "A difference may remain unnoticed until a failover",
    remedies: unsupported ? [] : [remedy("Complete the comparison", manual(node, fix))],
  });
}
