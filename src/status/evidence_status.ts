/** The evidence about a group in the status document. Keys may be added but not renamed or removed. */
import type { EndpointMismatch } from "../protocol/service_record.ts";

/** What is known about one candidate node since the group's resources last changed. */
export interface NodeEvidence {
  readonly node: string;
  /** When the group last served from the node, in ISO 8601 format. Absent if the node is untested. */
  readonly at?: string;
  /** The last epoch in which the group served from the node. */
  readonly epoch?: number;
  /** Whether the group's `health` tests passed in that epoch. False while their result is awaited. */
  readonly healthPassed?: boolean;
  /** It remains until the group has served from the node. */
  readonly mismatch?: EndpointMismatch;
}
