/**
 * Derives the configuration to restore if a changed group does not start. A larger volume, a
 * replaced disk and a change of the nodes cannot be undone, so they count as made before the rest
 * of the edit, and are copied into the previous file.
 */
import { isDeepStrictEqual } from "node:util";
import { diffConfigs } from "../../../config/changes/diff.ts";
import { parseConfig } from "../../../config/parse.ts";
import type { Target } from "../facts.ts";
import { isTable, type Path, valuesIn, withValue } from "../../../config/syntax/toml_edit.ts";
import { movedResources } from "../../../config/changes/moved_resources.ts";

const DISKS = /^volumes\/[^/]+\/(size|replicas\/[^/]+\/(meta_)?disk)$/;
const QUORUM = /^cluster\/(quorum|fence_delay|boot_alone)$/;

/** Returns undefined if no such configuration could be pushed after the `next` one. */
export function fallbackFor(previous: Target, next: Target, self: string): Target | undefined {
  const namesIn = ({ config }: Target) => new Set(config.nodes.map(({ name }) => name));
  const changed: Set<unknown> = namesIn(previous).symmetricDifference(namesIn(next));
  const listsNode = (value: unknown) =>
    (isTable(value) ? Object.keys(value) : Array.isArray(value) ? value : [])
      .some((each) => changed.has(each));
  let { text } = previous;
  const visit = (path: Path, was: unknown, is: unknown, isParentKept: boolean): void => {
    if (isDeepStrictEqual(was, is)) return;
    // A group or a volume may have the name of a node.
    const isAboutNodes = (path.length > 2 || /^(nodes|ocfs2|gfs2|power)$/.test(path[0] ?? "")) &&
      (listsNode(was) || listsNode(is));
    const isKept = isParentKept || isAboutNodes ||
      [DISKS, QUORUM].some((keys) => keys.test(path.join("/")));
    if (isTable(was) && isTable(is)) {
      // The order of the nodes matters, so those from the first difference onwards are added again.
      const [old, keys] = [Object.keys(was), Object.keys(is)];
      const first = isAboutNodes ? old.findIndex((key, index) => key !== keys[index]) : -1;
      const moved = first < 0 ? [] : old.slice(first);
      for (const key of moved) text = withValue(text, [...path, key], undefined);
      for (const key of new Set([...keys, ...old])) {
        visit([...path, key], moved.includes(key) ? undefined : was[key], is[key], isKept);
      }
    } else if (isKept) text = withValue(text, path, is);
  };
  try {
    visit([], valuesIn(text), valuesIn(next.text), false);
  } catch (error) {
    if (error instanceof SyntaxError) return undefined;
    throw error;
  }
  const { config } = parseConfig(text, next.config.file, next.config.paths);
  if (config === undefined) return undefined;
  // A resource returns to its group in two stages.
  const { length } = diffConfigs(next.config, config, self).refused;
  return length > movedResources(next.config, config).length ? undefined : { config, text };
}
