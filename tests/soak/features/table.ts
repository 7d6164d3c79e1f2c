/** The features that the soak test enables together. A new feature adds an entry here. */
import type { Actions, Feature } from "../types.ts";
import { database } from "./database.ts";
import { edits } from "./edits.ts";
import { colocation, groups, placement } from "./groups.ts";
import { mistakes } from "./mistakes.ts";
import { nat } from "./nat.ts";
import { networks } from "./networks.ts";
import { nodes } from "./nodes.ts";
import { hooks, keys, monitoring, notifications, power } from "./operations.ts";
import { provider } from "./provider.ts";
import { sectors } from "./sectors.ts";
import { backups, rollbacks, sharing, tls, volumes } from "./volumes.ts";

/** All features. */
export const FEATURES: readonly Feature[] = [
  nodes,
  networks,
  nat,
  groups,
  colocation,
  placement,
  provider,
  volumes,
  sectors,
  backups,
  sharing,
  tls,
  rollbacks,
  database,
  mistakes,
  monitoring,
  hooks,
  notifications,
  keys,
  power,
  edits,
];

/** The actions of all features. */
export const ACTIONS: Actions = Object.assign({}, ...FEATURES.map(({ actions }) => actions));
