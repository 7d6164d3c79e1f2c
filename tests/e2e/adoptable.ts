/** Waits for the moment from which a crash of an agent leads to an adoption. */
import { Cell } from "../../src/resource/guard/cell.ts";
import { inheritanceOf } from "../../src/resource/guard/left_cells.ts";
import type { Cluster } from "./cluster.ts";
import type { Node } from "./node.ts";

/** The lease of a group that has just been taken outlives the agent only after a round of heartbeats. */
export function untilAdoptable(cluster: Cluster, { directory, name }: Node): Promise<void> {
  const isAdoptable = (file: Deno.DirEntry) => {
    if (!file.name.startsWith("guard.web@")) return false;
    const cell = new Cell(`${directory}/run/${file.name}`);
    const found = inheritanceOf(cell);
    cell.close();
    return found !== null;
  };
  const files = () => [...Deno.readDirSync(`${directory}/run`)];
  return cluster.until(
    `the next agent on ${name} could adopt web`,
    () => files().some(isAdoptable),
  );
}
