/** Mutations of the rules by which voters change and a quorum is forced. */
import type { Mutation } from "./mutation.ts";

export const VOTER_MUTATIONS: readonly Mutation[] = [
  {
    number: 420,
    name: "forced-quorum-forgets-in-sync-sets",
    seeds: 1,
    test: "tests/cluster/force_quorum_test.ts",
    patches: [{
      file: "src/cluster/operator/new_era.ts",
      before: "  if (promotion === null || awaitsPromotion)",
      after: "  if (promotion === null && group.volumes.length === 0 || awaitsPromotion)",
    }],
  },
  {
    number: 421,
    name: "empty-register-waits-for-a-dead-voter",
    seeds: 1,
    test: "tests/cluster/voter_histories_test.ts",
    patches: [{
      file: "src/cluster/register/acceptor.ts",
      before: " && !isFilled(state);",
      after: ";",
    }],
  },
  {
    number: 422,
    name: "empty-register-waits-for-a-replaced-voter",
    seeds: 1,
    test: "tests/cluster/voter_histories_test.ts",
    patches: [{
      file: "src/cluster/register/blank_voters.ts",
      before: " || isGone(state, voter)",
      after: "",
    }],
  },
  {
    number: 423,
    name: "blank-answers-need-every-voter",
    seeds: 1,
    test: "tests/cluster/voter_histories_test.ts",
    patches: [{
      file: "src/cluster/register/blank_voters.ts",
      before: "answers >= answersNeeded(voters.length)",
      after: "answers >= voters.length",
    }],
  },
  {
    number: 424,
    name: "working-voter-is-swapped",
    seeds: 1,
    test: "tests/cluster/voter_change_test.ts",
    patches: [{
      file: "src/cluster/voters/voter_change.ts",
      before: ": comes && silent;",
      after: ": comes && extra[0];",
    }],
  },
  {
    number: 425,
    name: "removal-does-not-wait",
    seeds: 1,
    test: "tests/cluster/voter_change_test.ts",
    patches: [{
      file: "src/cluster/voters/voter_change.ts",
      before: "state.now - knownAt >= newcomerWindow(state, longest)",
      after: "state.now >= knownAt",
    }],
  },
  {
    number: 426,
    name: "longer-list-is-not-tried",
    seeds: 1,
    test: "tests/cluster/voter_change_test.ts",
    patches: [{
      file: "src/cluster/register/electorate.ts",
      before: "!canReach(state, votersOf(state, known, hasLentVote(state)))",
      after: "false",
    }],
  },
  {
    number: 427,
    name: "new-voter-refuses-a-chosen-take",
    seeds: 1,
    test: "tests/cluster/voter_histories_test.ts",
    patches: [{
      file: "src/cluster/register/strategy.ts",
      before: "asCopy(state, register, newest)",
      after: "newest",
    }],
  },
  {
    number: 428,
    name: "new-voter-never-gets-its-record",
    seeds: 1,
    test: "tests/cluster/voter_histories_test.ts",
    patches: [{
      file: "src/cluster/voters/voters.ts",
      before: "register.failures > 0) repeatOwnList",
      after: "register.failures < 0) repeatOwnList",
    }],
  },
];
