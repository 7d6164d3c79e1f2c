/** Mutations of the rules for ending maintenance mode and for the search for stray copies. */
import type { Mutation } from "./mutation.ts";

const SEARCH = "src/cluster/groups/failures/search.ts";
const END = "src/cluster/operator/maintenance.ts";

/**
 * Defines a mutation that a test file must detect. The simulator cannot, because it never starts a
 * service manually.
 */
function tested(
  number: number,
  name: string,
  file: string,
  before: string,
  after: string,
  test = "tests/cluster/maintenance_test.ts",
): Mutation {
  return { number, name, seeds: 1, test, patches: [{ file, before, after }] };
}

export const MAINTENANCE_MUTATIONS: readonly Mutation[] = [
  tested(
    341,
    "maintenance-ends-without-the-owner",
    END,
    "owned.has(node)",
    "owned.has(node) && false",
  ),
  tested(
    342,
    "maintenance-ends-before-leases-are-enforced",
    END,
    "awaited.length === 0",
    "awaited.length >= 0",
    "tests/cluster/maintenance_faults_test.ts",
  ),
  tested(343, "cleanup-does-not-search", SEARCH, "isCleanup && ", "isCleanup && false && "),
  tested(
    344,
    "a-start-ignores-a-searching-node",
    SEARCH,
    "name)) return true;",
    "name)) return false;",
  ),
  tested(
    345,
    "a-start-ignores-an-uninformed-node",
    SEARCH,
    "!hasRead && ",
    "false && !hasRead && ",
  ),
  tested(346, "a-search-is-awaited-forever", SEARCH, "since < limit", "since < Infinity"),
  tested(
    347,
    "a-fenced-owner-blocks-maintenance-off",
    END,
    "=== self.node) return null",
    "=== null) return null",
  ),
];
