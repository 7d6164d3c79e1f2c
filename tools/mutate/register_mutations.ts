/**
 * Mutations of the register rules: a voter's durable state, a proposer's conclusions, and the list
 * of voters.
 */

import type { Mutation } from "./mutation.ts";
import { CORRUPT_VOTER_LOG, PROMISES_THEN_RESTARTS, PROPOSES_TWICE, SWAPS } from "./worlds.ts";

const ACCEPTOR = "src/cluster/register/acceptor.ts";

export const REGISTER_MUTATIONS: readonly Mutation[] = [
  {
    number: 34,
    name: "promise-not-durable",
    seeds: 5,
    world: PROMISES_THEN_RESTARTS,
    patches: [{
      file: ACCEPTOR,
      before:
        `  emit(state, { type: "persist", record: { kind: "promise", register, ballot } });\n`,
      after: "",
    }],
  },
  {
    number: 35,
    name: "ballot-reused",
    seeds: 50,
    world: PROPOSES_TWICE,
    patches: [{
      file: "src/cluster/register/attempts.ts",
      before: "?? 0) + 1, ...state.self };",
      after: "?? 0) + 1, node: state.self.node, incarnation: 1 };",
    }, {
      file: ACCEPTOR,
      before:
        `    emit(state, { type: "persist", record: { kind: "promise", register, ballot } });\n`,
      after:
        `    if (ballot.node !== state.self.node) emit(state, { type: "persist", record: { kind: "promise", register, ballot } });\n`,
    }],
  },
  {
    number: 36,
    name: "voter-without-state-votes",
    seeds: 300,
    patches: [{
      file: "src/cluster/register/quorum.ts",
      before: "voter.node === node && voter.voterId === voterId);",
      after: "voter.node === node && voterId !== undefined);",
    }, {
      file: ACCEPTOR,
      before: `  if (register !== "cluster") return votersVersion === own && isListed(state);`,
      after: `  if (register !== "cluster") return true;`,
    }, {
      file: ACCEPTOR,
      before: `  if (mayBeNew) return refuse("noState");\n`,
      after: "",
    }],
  },
  {
    number: 37,
    name: "voter-readmitted-by-copy",
    seeds: 300,
    patches: [{
      file: "src/cluster/voters/voter_change.ts",
      before: "    votersVersion: record.votersVersion + 1,\n    voters,",
      after:
        "    votersVersion: record.votersVersion + Number(comes?.node !== goes?.node),\n    voters,",
    }, {
      file: ACCEPTOR,
      before: `  if (mayBeNew) return refuse("noState");\n`,
      after: "",
    }],
  },
  {
    number: 38,
    name: "corrupt-voter-log-accepted",
    seeds: 20,
    world: CORRUPT_VOTER_LOG,
    patches: [{
      file: "src/wire/voter_log.ts",
      before: "  if (validLength < answered) {\n",
      after: "  if (validLength < 0) {\n",
    }],
  },
  {
    number: 39,
    name: "read-without-write-back",
    seeds: 300,
    patches: [{
      file: "src/cluster/register/register.ts",
      before:
        "  const agreed = counted.every((found) => sameBallot(found?.ballot, newest?.ballot));",
      after: "  const agreed = counted.length > 0;",
    }],
  },
  {
    number: 40,
    name: "own-acceptor-as-cache",
    seeds: 300,
    patches: [{
      file: "src/cluster/state/cluster_state.ts",
      before:
        "  return (state.registers.get(group.register)?.known?.record ?? null) as GroupRecord | null;",
      after:
        "  return (state.acceptor.accepted.get(group.register)?.proposal.value ?? null) as GroupRecord | null;",
    }],
  },
  {
    number: 41,
    name: "accept-ignores-promise",
    seeds: 300,
    patches: [{
      file: ACCEPTOR,
      before:
        "  if (overtaken && !again && !isOfLaterEra(proposal.value, before?.proposal.value)) {",
      after: "  if (overtaken && proposal === null) {",
    }],
  },
  {
    number: 42,
    name: "quorum-too-small",
    seeds: 50,
    patches: [{
      file: "src/cluster/register/quorum.ts",
      before: "  return Math.floor(voters / 2) + 1;",
      after: "  return Math.max(1, Math.floor(voters / 2));",
    }],
  },
  {
    number: 43,
    name: "voter-swap-without-old-majority",
    seeds: 200,
    // When one voter replaces another, the old and new majorities do not necessarily intersect.
    world: SWAPS,
    patches: [{
      file: "src/cluster/register/voter_swap.ts",
      before: "  return comes && goes ? voters : undefined;",
      after: "  return comes && goes ? undefined : undefined;",
    }],
  },
  {
    number: 44,
    name: "voters-from-the-file",
    seeds: 200,
    world: SWAPS,
    patches: [{
      file: "src/cluster/register/electorate.ts",
      before: `  if (register !== "cluster") return known && votersOf(state, known);`,
      after: `  const fromFile = state.pushed.nodes.map(({ name }) => ({
    node: name,
    voterId: reportedVoterId(state, name) ?? "",
  }));
  if (register !== "cluster") return known && votersOf(state, { ...known, voters: fromFile });`,
    }, {
      file: ACCEPTOR,
      before: `  if (register !== "cluster") return votersVersion === own && isListed(state);`,
      after: `  if (register !== "cluster") return true;`,
    }],
  },
  {
    number: 45,
    name: "voters-version-unchecked",
    seeds: 400,
    mode: "majority",
    focus: ["configure", "voterLoss", "isolate", "oneWay"],
    patches: [{
      file: ACCEPTOR,
      before: `  if (register !== "cluster") return votersVersion === own && isListed(state);`,
      after: `  if (register !== "cluster") return isListed(state);`,
    }, {
      file: ACCEPTOR,
      before: "  return votersVersion >= Math.max(chosen, own - 1);",
      after: "  return votersVersion >= Math.min(chosen, 0);",
    }],
  },
];
