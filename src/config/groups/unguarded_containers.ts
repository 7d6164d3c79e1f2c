/**
 * Warns of containers that a command or a resource agent starts. The engine puts such a container
 * into a cgroup of its own choice, where the guard does not reach it.
 */
import type { Place, Problems } from "../syntax/problem.ts";
import type { Field } from "../syntax/schema.ts";

/** Matches a docker or podman command, up to the next shell separator. */
const CALL = /(?<![\w.-])(docker|podman)(-compose)? +([^;&|\n]*)/g;
/** The options that keep a container in the group's cgroup. */
const CONFINED = /--cgroup-parent|--cgroups[= ](split|disabled)/;
const STARTS = new Set(["run", "start", "restart", "up", "play"]);
/** The words that can precede the verb, other than options and their values. */
const NOUNS = new Set(["container", "compose", "pod", "kube"]);

/** Checks the command that starts a `process` or `command` resource. */
export function warnOfEngine({ value, at }: Field<readonly string[]>, problems: Problems): void {
  const line = value.join(" ").replaceAll("\\\n", " ");
  for (const [, engine = "", compose = "", rest = ""] of line.matchAll(CALL)) {
    const action = startingAction(rest.split(/\s+/));
    if (action === undefined) continue;
    // `start` keeps the cgroup from the container's creation, so search the whole line for the
    // option.
    if (CONFINED.test(action.endsWith("start") ? line : rest)) continue;
    return problems.warning(at, warning(`${engine}${compose} ${action}`, engine));
  }
}

/** The subcommand, such as `compose up`, if it starts containers. */
function startingAction(words: readonly string[]): string | undefined {
  const end = words.findIndex((word, index) =>
    STARTS.has(word) ||
    !NOUNS.has(word) && !word.startsWith("-") && !/^-[^=]*$/.test(words[index - 1] ?? "")
  );
  if (!STARTS.has(words[end] ?? "")) return undefined;
  return [...words.slice(0, end).filter((word) => NOUNS.has(word)), words[end]].join(" ");
}

/** Checks an OCF resource agent. */
export function warnOfContainerAgent(
  agent: string,
  parameters: Readonly<Record<string, string>>,
  at: Place,
  problems: Problems,
): void {
  const engine = /^(docker|podman)(-|$)/.exec(agent)?.[1];
  if (engine === undefined || CONFINED.test(parameters.run_opts ?? "")) return;
  problems.warning(at, warning(`the resource agent ${agent}`, engine));
}

function warning(starter: string, engine: string): string {
  const fix = starter.includes("compose")
    ? "use a resource of kind compose instead"
    : 'write "container:NAME" instead, after creating the container on each node with ' +
      `"${engine} create --name NAME IMAGE"`;
  return `${starter} starts a container outside the group's cgroup, so the container can ` +
    `outlive the lease and run on two nodes at once; ${fix}`;
}
