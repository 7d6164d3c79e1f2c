/** The interfaces through which the executor acts. */
import type { StatusDocument } from "../../status/types.ts";
import type { Revision } from "../../revisions/revision.ts";
import type { Survey, Target } from "./facts.ts";
import type { Order, Probe } from "./requests.ts";

/** The nodes of the cluster. Every method rejects if the connection to a node is lost. */
export interface Nodes {
  /** Compares every node with a configuration, to which all later orders refer. */
  survey(target: Target): Promise<Survey>;
  /** Makes later surveys use some scripts of a revision, instead of the files that the run has brought. */
  returnTo(revision: Revision, restores: (path: string) => boolean): void;
  /** Leaves nodes whose connections are lost out of all later surveys. */
  skip(lost: readonly string[]): void;
  /** Null while the node's agent does not answer. */
  status(node: string): Promise<StatusDocument | null>;
  order(node: string, order: Order): Promise<void>;
  probe(node: string, probe: Probe): Promise<readonly (string | null)[]>;
}

/** The executor's surroundings. */
export interface Ports {
  readonly nodes: Nodes;
  /** Milliseconds after which a wait fails. */
  readonly timeout: number;
  /** Shows a line to the administrator. */
  say(line: string): void;
  /** Sleeps between two polls. */
  pause(): Promise<void>;
  /** Milliseconds of a monotonic clock. */
  now(): number;
  /** Whether the administrator has asked for the undo. An open offer may be awaited first. */
  wantsUndo?(awaitsAnswer: boolean): Promise<boolean>;
  /** Called before each step. It throws to end the run. */
  beforeStep?(): Promise<void>;
}
