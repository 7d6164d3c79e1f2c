/** Builds the details of a failed service from its reason and its output. */
import { withoutFigures } from "../../base/cause_lines.ts";
import { listed } from "../../base/format.ts";
import type { GroupStatus } from "../types.ts";

/** Returns the reason, followed by the lines of output that it does not already quote. */
export function withOutput(reason: string, output: readonly string[] = []): string[] {
  return [reason, ...output.filter((line) => !reason.includes(line))];
}

/** Describes the retries of a failed group on its active node, if it has one. */
export function retryDetails(
  { owner, failures, resources }: GroupStatus,
  isSuspended: boolean,
): string[] {
  const { retryIn, latest } = failures?.[owner ?? ""] ?? {};
  if (retryIn === undefined) return [];
  const keeps = resources.some(({ kind }) => kind === "volume") ? "has its volumes and " : "";
  return [
    isSuspended
      ? `Maintenance mode has suspended the retries on ${owner}`
      : `All other nodes are banned or unavailable, so ${owner} ${keeps}keeps trying to start the group`,
    ...(latest === undefined ? [] : [`The latest retry failed for a different reason: ${latest}`]),
  ];
}

/** Describes the bans of a group. The same failure on several nodes is described once. */
export function banDetails({ failed = {}, failures }: GroupStatus): string[] {
  const outputOf = (node: string) => failures?.[node]?.output ?? [];
  const keyOf = (node: string) => {
    const [reason, output] = [failed[node]!, outputOf(node)];
    // Output that a reason does not quote may be routine, and so cannot show that two failures are alike.
    const isQuoted = output.some((line) => reason.includes(line));
    return withoutFigures(output.join()) + (isQuoted ? "" : reason);
  };
  const alike = [...Map.groupBy(Object.keys(failed), keyOf).values()];
  return alike.flatMap((nodes) => {
    const [reason, ...output] = withOutput(failed[nodes[0]!]!, outputOf(nodes[0]!));
    const same = nodes.filter((node) => failed[node] === reason);
    const others = listed(nodes.filter((node) => !same.includes(node)));
    return [
      alike.length > 1 || others ? `On ${listed(same)}: ${reason}` : reason!,
      ...output,
      ...(others ? [`On ${others}: it failed with similar output`] : []),
    ];
  });
}
