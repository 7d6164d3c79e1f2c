/** Mutations of the rules that judge a configuration against what the cluster runs. */
import type { Mutation, Patch } from "./mutation.ts";

const BASIS = "src/cluster/voters/push_basis.ts";
const AUTOMATIC = "src/cluster/voters/automatic_push.ts";
const AUTOMATIC_TEST = "tests/cluster/automatic_push_test.ts";

const NO_REFUSAL: Patch = {
  file: "src/cluster/operator/push.ts",
  before: "refusalByPeers(state, config) ?? ",
  after: "",
};
const KNOWN_GROUPS_ONLY: Patch = {
  file: "src/cluster/groups/lease/conflicts.ts",
  before: "[...seen, ...asked]",
  after: "seen",
};
const RUNNING_FILES_ONLY: Patch = {
  file: "src/cluster/register/reservations.ts",
  before: "const next = state.file?.config;",
  after: "const next = state.config;",
};

type Unnumbered = Omit<Mutation, "number">;

function simulated(name: string, ...patches: Patch[]): Unnumbered {
  return { name, seeds: 100, theme: "outdated", patches };
}

function tested(
  name: string,
  patch: Patch,
  test = "tests/cluster/outdated_push_test.ts",
): Unnumbered {
  return { name, seeds: 1, test, patches: [patch] };
}

export const PUSH_MUTATIONS: readonly Mutation[] = [
  simulated("a-push-is-judged-by-one-file", NO_REFUSAL, KNOWN_GROUPS_ONLY, RUNNING_FILES_ONLY),
  simulated("a-restored-file-is-not-pushed", {
    file: AUTOMATIC,
    before: "const haveAllLeft = config !== undefined",
    after: "const haveAllLeft = false",
  }),
  tested("an-outdated-node-pushes", {
    file: BASIS,
    before: "peer === undefined || isUndo(state, config)",
    after: "true",
  }),
  tested("an-undo-is-refused", {
    file: BASIS,
    before: "ran?.includes(config.hash)",
    after: "false",
  }),
  tested("a-restart-makes-an-undo", {
    file: BASIS,
    before: "lists.length > 0 ? lists : [state.ran]",
    after: "[...lists, state.ran]",
  }),
  tested("other-layouts-are-ignored", {
    file: BASIS,
    before: ": moveRefusal(state, config)",
    after: ": null",
  }),
  tested("unknown-groups-reserve-nothing", KNOWN_GROUPS_ONLY),
  tested("conflicts-with-the-next-file-are-not-reported", RUNNING_FILES_ONLY),
  tested("one-node-restores-a-file", {
    file: AUTOMATIC,
    before: "heartbeat!.left === config",
    after: "true",
  }, AUTOMATIC_TEST),
  tested("a-single-outdated-node-restores-its-file", {
    file: AUTOMATIC,
    before: "haveAllLeft && reachable.length > 0",
    after: "haveAllLeft",
  }, AUTOMATIC_TEST),
  tested("a-lost-node-prevents-a-restore", {
    file: AUTOMATIC,
    before: "haveAllLeft && reachable.length > 0",
    after: "false",
  }, AUTOMATIC_TEST),
].map((mutation, index) => ({ ...mutation, number: 2201 + index }));
