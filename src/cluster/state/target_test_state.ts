/** The tests before planned moves. `groups/target_tests.ts` writes this state. */
import type { TestRequest } from "../../protocol/group_hints.ts";

export class TargetTestState {
  /** The number of tests that this agent process has requested. */
  count = 0;
  /** This node's latest request, by `GROUP NODE`. */
  readonly requests = new Map<string, OwnRequest>();
  /** The tests on this node, by the ID of their request. Null means that the test is running. */
  readonly results = new Map<string, string | null>();
}

interface OwnRequest extends TestRequest {
  readonly at: number;
  /** The reason for the failure, an empty text for a success, or null until the answer arrives. */
  result: string | null;
}
