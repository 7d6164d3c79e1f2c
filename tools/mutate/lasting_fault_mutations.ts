/** Mutations of the rules for lasting faults, and for nodes with different configuration files. */

import type { Mutation, Patch } from "./mutation.ts";

const CUTS = "tests/cluster/one_way_cuts_test.ts";
const POINTS = "tests/cluster/failure_points_test.ts";
const FILES = "tests/cluster/different_files_test.ts";
const HISTORIES = "tests/cluster/file_histories_test.ts";

const FENCE = "src/cluster/voters/fence_time.ts";
const SOLO = "src/cluster/voters/solo.ts";
const VOLUMES = "src/cluster/ownership/record_volumes.ts";
const RESERVATIONS = "src/cluster/register/reservations.ts";

/** A mutation's name, the test file that must detect it, and its patch. */
type Row = readonly [name: string, test: string, file: string, before: string, after: string];

const ROWS: readonly Row[] = [
  [
    "a-deaf-voter-counts",
    CUTS,
    "src/cluster/register/quorum.ts",
    "if (!isMutuallyReachable(peer, state.timing))",
    "if (!isAlive(peer))",
  ],
  [
    "release-to-a-deaf-node",
    CUTS,
    "src/cluster/ownership/decide.ts",
    "const ranked = rankReceivers(input);",
    "const ranked = rankCandidates(input);",
  ],
  [
    "placed-on-a-node-without-quorum",
    CUTS,
    "src/cluster/groups/placement/group_location.ts",
    "rankReceivers(input).filter",
    "rankReceivers({ ...input, nodes: input.nodes.map((n) => ({ ...n, cutOff: false })) }).filter",
  ],
  [
    "a-deaf-peer-is-not-fenced",
    CUTS,
    FENCE,
    "|| isMutuallyReachable(peer, timing))",
    "|| isAlive(peer))",
  ],
  [
    "survivor-waits-for-a-deaf-peer",
    CUTS,
    "src/cluster/register/pair_quorum.ts",
    "!staysUnresponsive(state, peer)",
    "true",
  ],
  ["fences-the-last-good-replica", CUTS, FENCE, "lacksData: 4", "lacksData: 0"],
  ["fences-without-a-network", CUTS, FENCE, " || hasLostNetwork(state, peer)", ""],
  [
    "no-fence-while-releasing",
    POINTS,
    FENCE,
    "  const groups = [...state.groups.values()];",
    '  const groups = [...state.groups.values()].filter(({ phase }) => phase !== "releasing");',
  ],
  ["no-fence-for-a-command", POINTS, FENCE, "RECORDED.has(type)", "RECORDED.has(type) && false"],
  [
    "solo-node-loses-joint-status",
    POINTS,
    "src/cluster/voters/joint.ts",
    "(record.solo ?? self.node) !== self.node",
    "record.solo !== undefined",
  ],
  ["solo-shares-no-register", POINTS, SOLO, "if (isUnknown && ", "if (false && isUnknown && "],
  ["solo-is-not-handed-over", POINTS, SOLO, "record.solo === peer.node", "record.solo"],
  [
    "a-dropped-volume-is-ignored",
    FILES,
    VOLUMES,
    "return ineligibilityByDroppedVolume(input, record, facts.node);",
    "return null;",
  ],
  [
    "an-overtaken-volume-is-kept",
    HISTORIES,
    VOLUMES,
    "return ownerLives(input, record)",
    "return true",
  ],
  [
    "outdated-replica-is-a-conflict",
    FILES,
    "src/cluster/ownership/gained_volume.ts",
    " || isBehind)",
    ")",
  ],
  [
    "no-resource-is-reserved",
    FILES,
    "src/cluster/register/windows.ts",
    "  reserve(state, group, owner.node, now + length);\n",
    "",
  ],
  [
    "peer-reservations-are-ignored",
    FILES,
    RESERVATIONS,
    "if (told !== undefined) return told;",
    "",
  ],
  [
    "take-grants-despite-different-files",
    FILES,
    "src/cluster/groups/proposals.ts",
    "  if (filesDiffer(state)) return;\n",
    "",
  ],
  [
    "a-sole-reservation-ends",
    HISTORIES,
    RESERVATIONS,
    " || mayServeAlone(state, reservation, record)",
    "",
  ],
  [
    "no-file-is-superseded",
    "tests/cluster/missed_push_test.ts",
    "src/cluster/groups/conditions/missed_push.ts",
    "(ran)].filter((each) => each !== hash);\n  return",
    "(ran)].filter(() => false);\n  return",
  ],
  [
    "lease-requested-when-unobtainable",
    CUTS,
    "src/cluster/groups/lease/lease.ts",
    " && !isHopeless(state, group)",
    "",
  ],
  [
    "another-record-is-ignored",
    HISTORIES,
    VOLUMES,
    "use.volume === volume && use.epoch > record.epoch",
    "use.volume === volume && use.epoch < 0",
  ],
];

export const LASTING_FAULT_MUTATIONS: readonly Mutation[] = [
  ...ROWS.map(([name, test, file, before, after], index) => {
    const patch: Patch = { file, before, after };
    return { number: 251 + index, name, seeds: 1, test, patches: [patch] };
  }),
  {
    number: 280,
    name: "moved-volume-gets-the-old-record",
    seeds: 800,
    theme: "push",
    patches: [{
      file: "src/cluster/groups/tenure.ts",
      before: "record: told }",
      after: "record }",
    }],
  },
];
