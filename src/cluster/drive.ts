/** The order in which the core applies its rules after an event. */
import { driveInterfaces } from "./groups/conditions/interface_faults.ts";
import { driveMissedPush } from "./groups/conditions/missed_push.ts";
import { driveGroup } from "./groups/drive_group.ts";
import { followMaintenance } from "./groups/failures/maintenance.ts";
import { driveSearch } from "./groups/failures/search.ts";
import { driveEnforcement } from "./groups/lease/lease_enforcement.ts";
import { driveSharedVolumes } from "./groups/shared_volumes.ts";
import { driveLeaving } from "./groups/stop_order.ts";
import { drivePower } from "./groups/stopping/battery_shutdown.ts";
import { driveTargetTests } from "./groups/target_tests.ts";
import { driveCommands } from "./operator/commands.ts";
import { hasQuorum } from "./register/quorum.ts";
import { expireRemnants } from "./register/reservations.ts";
import { driveHoldFile } from "./register/windows.ts";
import type { Scope } from "./scope.ts";
import { driveShutdown } from "./shutdown.ts";
import {
  type ClusterState,
  enterPhase,
  isRetired,
  requestHeartbeat,
} from "./state/cluster_state.ts";
import { driveAutomaticPush } from "./voters/automatic_push.ts";
import { followPush } from "./voters/config_push.ts";
import { driveFencing } from "./voters/fencing.ts";
import { drivePair } from "./voters/joint.ts";
import { refreshPromises } from "./voters/restored_voters.ts";
import { driveTiming } from "./voters/timing.ts";
import { driveRead, driveVoters } from "./voters/voters.ts";

/** Applies the rules of the groups in the scope and, in a full step, those of the whole node. */
export function drive(state: ClusterState, scope: Scope): void {
  if (scope === null) driveNode(state);
  const groups = [...scope ?? state.groups.values()];
  for (const group of groups) {
    driveRead(state, state.registers.get(group.register)!);
    driveSearch(state, group);
    driveGroup(state, group);
  }
  driveLeaving(state, groups);
  driveSharedVolumes(state, groups, driveRead);
  if (scope === null) driveFencing(state);
  driveCommands(state);
  if (scope === null) driveEnforcement(state);
  driveHoldFile(state);
  driveShutdown(state);
}

function driveNode(state: ClusterState): void {
  drivePair(state);
  driveVoters(state);
  expireRemnants(state);
  followPush(state);
  driveTiming(state);
  driveMissedPush(state);
  driveAutomaticPush(state);
  followMaintenance(state);
  refreshPromises(state);
  drivePower(state);
  driveInterfaces(state);
  driveTargetTests(state);
  const have = hasQuorum(state);
  if (have !== (state.quorumSince !== null)) requestHeartbeat(state);
  state.quorumSince = have ? state.quorumSince ?? state.now : null;
  if (state.phase === "starting" && have) {
    enterPhase(state, "running");
  }
  if (state.registers.size === state.groups.size + 1) return;
  for (const [name, register] of state.registers) {
    if (isRetired(state, name)) driveRead(state, register);
  }
}
