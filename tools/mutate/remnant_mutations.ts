/** Mutations of the rules that keep a resource reserved until it is known to have stopped. */
import type { Mutation, Patch } from "./mutation.ts";

const REMNANTS = "src/cluster/register/remnants.ts";
const RESERVATIONS = "src/cluster/register/reservations.ts";
const MAINTENANCE = "tests/cluster/maintenance_test.ts";

type Unnumbered = Omit<Mutation, "number">;

function simulated(name: string, patch: Patch): Unnumbered {
  return { name, seeds: 60, theme: "remnants", patches: [patch] };
}

function tested(name: string, patch: Patch, test = "tests/cluster/remnants_test.ts"): Unnumbered {
  return { name, seeds: 1, test, patches: [patch] };
}

export const REMNANT_MUTATIONS: readonly Mutation[] = [
  simulated("remnants-are-not-reserved", {
    file: REMNANTS,
    before: "replaceRemnants(state, node, reserved);",
    after: "",
  }),
  simulated("own-remnants-are-ignored", {
    file: RESERVATIONS,
    before: "file.node && !each.remnant",
    after: "file.node",
  }),
  tested("remnants-are-not-repeated", {
    file: "src/cluster/heartbeat.ts",
    before: "hearRemnants(state, peer.node, heartbeat);",
    after: "",
  }),
  tested("remnants-wait-for-the-report", {
    file: REMNANTS,
    before: "[...known, ...presumed]",
    after: "known",
  }),
  tested("sole-remnants-end", {
    file: RESERVATIONS,
    before: "mayServeAlone(state, remnants, record)",
    after: "false",
  }),
  tested("remnants-never-expire", {
    file: "src/cluster/drive.ts",
    before: "expireRemnants(state);",
    after: "",
  }),
  tested("a-lease-thaws-reassigned-remnants", {
    file: RESERVATIONS,
    before: "if (state.remnants.length === 0) return null;",
    after: "return null;",
  }),
  tested("a-start-ignores-a-former-candidate", {
    file: "src/cluster/groups/failures/search.ts",
    before: ".concat(former.map(({ node }) => node))",
    after: "",
  }),
  tested("an-agent-exits-without-a-search", {
    file: "src/cluster/groups/lease/lease_enforcement.ts",
    before: "isFinal = state.shutdown !== null",
    after: "isFinal = false",
  }, MAINTENANCE),
  tested("maintenance-ends-without-a-candidate", {
    file: "src/cluster/operator/maintenance.ts",
    before: "...unsearchedGroups(state), ",
    after: "",
  }, MAINTENANCE),
  tested("a-third-voter-rejoins-without-former", {
    file: "src/cluster/voters/voter_change.ts",
    before: "isThird ?",
    after: "growsPair(record, { comes, goes }) ?",
  }, "tests/cluster/pair_growth_test.ts"),
  tested("a-past-voter-promises-for-its-admission", {
    file: "src/cluster/register/proposer.ts",
    before: "if (isPremature(state, from, message)) return;",
    after: "",
  }, "tests/cluster/pair_growth_test.ts"),
].map((mutation, index) => ({ ...mutation, number: 921 + index }));
