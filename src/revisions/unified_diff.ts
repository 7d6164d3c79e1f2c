/** Formats the differences between two versions of a set of files. It is loaded on demand. */
import { createTwoFilesPatch, FILE_HEADERS_ONLY } from "diff";

/** A name, and the texts of its files by their paths. */
export interface Version {
  readonly name: string;
  readonly texts: ReadonlyMap<string, string>;
}

/** The result is empty if the versions are equal. */
export function unifiedDiff(before: Version, after: Version): string {
  const style = { context: 3, headerOptions: FILE_HEADERS_ONLY };
  return [...new Set([...before.texts.keys(), ...after.texts.keys()])].map((path) => {
    const [old, next] = [before.texts.get(path) ?? "", after.texts.get(path) ?? ""];
    return old === next
      ? ""
      : createTwoFilesPatch(path, path, old, next, before.name, after.name, style);
  }).join("");
}
