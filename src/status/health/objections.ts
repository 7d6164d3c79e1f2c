/** The objections to a node in a forecast. Each counts unless the caller excuses its code. */
import type { Objection } from "../../protocol/failure.ts";

/** The objections of the cluster core, and those that only a status document reveals. */
export type ObjectionCode =
  | Objection["code"]
  | "unpromotable"
  | "disconnected"
  | "unpinged"
  | "unready"
  | "difference"
  | "memory"
  | "fence"
  | "quorum";

/** Whether the caller will remove, or test again, an objection to running a group on a node. */
export type Excuse = (code: ObjectionCode, node: string, group: string) => boolean;

/** Excuses these codes on every node. */
export function excusing(...codes: readonly ObjectionCode[]): Excuse {
  return (code) => codes.includes(code);
}
