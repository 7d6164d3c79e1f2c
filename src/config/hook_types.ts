/** The types of `[hooks.NAME]` in a validated configuration. */

/** The roles that a node can have for a group, and the end of its agent. */
export const GROUP_EVENTS = ["active", "passive", "fault", "shutdown"] as const;
/** The beginning and the end of a problem. */
export const PROBLEM_EVENTS = ["problem", "resolved"] as const;

/** An occasion on which a hook can run. */
export type HookEvent = typeof GROUP_EVENTS[number] | typeof PROBLEM_EVENTS[number];

/** A command that a node runs after an event. An absent filter matches everything. */
export interface HookConfig {
  readonly name: string;
  readonly on: readonly HookEvent[];
  readonly command: readonly string[];
  /** The time limit of the command, in milliseconds. */
  readonly timeout: number;
  readonly user?: string;
  readonly environment?: Readonly<Record<string, string>>;
  readonly nodes?: readonly string[];
  readonly groups?: readonly string[];
  readonly volumes?: readonly string[];
  /** Codes of problems. */
  readonly problems?: readonly string[];
}

/** Whether a node can ever run a hook. Only the candidates of a group have a role for it. */
export function runsHook(
  hook: HookConfig,
  node: string,
  groups: readonly { readonly name: string; readonly candidates: readonly string[] }[],
): boolean {
  if (hook.nodes?.includes(node) === false) return false;
  return PROBLEM_EVENTS.some((event) => hook.on.includes(event)) ||
    groups.some(({ name, candidates }) =>
      // A hook lists a group by its written name, and an instance is named GROUP@NODE.
      candidates.includes(node) && hook.groups?.includes(name.split("@")[0]!) !== false
    );
}
