/**
 * The names of instances. A group with `everywhere = true` becomes one ordinary group for each of its
 * nodes, named `GROUP@NODE`. No other group can have such a name, so a node also recognizes the
 * instances of a configuration that it does not have.
 */

/** The name of a group's instance on a node. */
export function instanceName(group: string, node: string): string {
  return `${group}@${node}`;
}

/** Whether this is the name of an instance. */
export function isInstance(name: string): boolean {
  return name.indexOf("@") > 0;
}

/** The name under which a group or an instance is written in the configuration file. */
export function writtenName(name: string): string {
  return isInstance(name) ? name.slice(0, name.indexOf("@")) : name;
}

/** Whether this is the name of an instance that belongs to a different node. */
export function isForeignInstance(name: string, node: string): boolean {
  return isInstance(name) && name !== instanceName(writtenName(name), node);
}

/** The group or instance with this name, or all instances of the group with this name. */
export function groupsNamed<T extends { readonly name: string }>(
  groups: readonly T[],
  meant: string,
): T[] {
  return groups.filter(({ name }) => name === meant || writtenName(name) === meant);
}

/** Like {@link groupsNamed}, but returns only one: the instance on `node` if there is one. */
export function groupNamedOn<T extends { readonly name: string }>(
  groups: readonly T[],
  meant: string,
  node: string,
): T | undefined {
  const all = groupsNamed(groups, meant);
  return all.find(({ name }) => !isForeignInstance(name, node)) ?? all[0];
}
