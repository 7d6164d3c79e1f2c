/** All mutations, sorted by number. */

import { DISK_MUTATIONS } from "./disk_mutations.ts";
import { EARLY_FLUSH_MUTATIONS } from "./early_flush_mutations.ts";
import { LASTING_FAULT_MUTATIONS } from "./lasting_fault_mutations.ts";
import { LEASE_MUTATIONS } from "./lease_mutations.ts";
import { MAINTENANCE_MUTATIONS } from "./maintenance_mutations.ts";
import { MIGRATION_MUTATIONS } from "./migration_mutations.ts";
import { MODE_MUTATIONS } from "./mode_mutations.ts";
import type { Mutation } from "./mutation.ts";
import { ORDER_MUTATIONS } from "./order_mutations.ts";
import { OUTAGE_MUTATIONS } from "./outage_mutations.ts";
import { OWN_MUTATIONS } from "./own_mutations.ts";
import { PLACEMENT_MUTATIONS } from "./placement_mutations.ts";
import { PUSH_MUTATIONS } from "./push_mutations.ts";
import { REGISTER_MUTATIONS } from "./register_mutations.ts";
import { REMNANT_MUTATIONS } from "./remnant_mutations.ts";
import { RESTART_MUTATIONS } from "./restart_mutations.ts";
import { RESYNC_MUTATIONS } from "./resync_mutations.ts";
import { REUNION_MUTATIONS } from "./reunion_mutations.ts";
import { SNAPSHOT_MUTATIONS } from "./snapshot_mutations.ts";
import { STALL_MUTATIONS } from "./stall_mutations.ts";
import { TURN_MUTATIONS } from "./turn_mutations.ts";
import { VOLUME_MUTATIONS } from "./volume_mutations.ts";
import { VOTER_MUTATIONS } from "./voter_mutations.ts";
import { GFS2_MUTATIONS } from "./gfs2_mutations.ts";
import { ATTACHMENT_MUTATIONS } from "./attachment_mutations.ts";
import { INTEGRITY_MUTATIONS } from "./integrity_mutations.ts";

export const MUTATIONS: readonly Mutation[] = [
  ...VOLUME_MUTATIONS,
  ...RESYNC_MUTATIONS,
  ...REGISTER_MUTATIONS,
  ...LEASE_MUTATIONS,
  ...MIGRATION_MUTATIONS,
  ...MODE_MUTATIONS,
  ...OWN_MUTATIONS,
  ...OUTAGE_MUTATIONS,
  ...RESTART_MUTATIONS,
  ...PLACEMENT_MUTATIONS,
  ...ORDER_MUTATIONS,
  ...TURN_MUTATIONS,
  ...LASTING_FAULT_MUTATIONS,
  ...SNAPSHOT_MUTATIONS,
  ...DISK_MUTATIONS,
  ...ATTACHMENT_MUTATIONS,
  ...GFS2_MUTATIONS,
  ...VOTER_MUTATIONS,
  ...MAINTENANCE_MUTATIONS,
  ...REMNANT_MUTATIONS,
  ...PUSH_MUTATIONS,
  ...REUNION_MUTATIONS,
  ...INTEGRITY_MUTATIONS,
  ...EARLY_FLUSH_MUTATIONS,
  ...STALL_MUTATIONS,
].sort((one, other) => one.number - other.number);
