/**
 * The layers of the source code. The lint plugin, `tests/tidy_test.ts` and the table on the
 * architecture page all follow this definition.
 */

/** The folders of `src` from the lowest to the highest, each with the folders that it may import. */
const IMPORTS = {
  base: "",
  explanations: "",
  os: "",
  config: "explanations os",
  protocol: "explanations config",
  cluster: "explanations config protocol",
  wire: "config protocol",
  nbd: "wire",
  nbd_client: "os nbd",
  volume: "explanations config protocol wire",
  snapshot: "wire volume",
  attachment: "config protocol wire volume",
  lockspace: "config",
  disk: "os config protocol wire volume snapshot",
  resource: "explanations os config protocol nbd_client lockspace disk",
  revisions: "os config protocol wire resource",
  dataplane: "explanations os config protocol wire nbd volume snapshot attachment disk",
  status: "explanations os config protocol cluster wire volume snapshot attachment resource",
  api: "os config protocol wire volume snapshot status",
  import: "config",
  backup: "os config protocol wire nbd nbd_client volume snapshot disk resource status api",
  agent: "explanations os config protocol cluster wire nbd volume snapshot attachment disk " +
    "resource revisions dataplane status api backup",
  admin:
    "explanations os config protocol wire volume disk resource revisions status api backup agent",
  sim: "explanations config protocol cluster wire volume snapshot attachment resource",
  demo: "os config nbd_client resource status api",
  cli: "explanations os config protocol wire volume disk resource revisions status api import " +
    "backup agent admin sim demo",
};

/** The folders that each folder of `src` may import, in addition to `base`. */
export const LAYERS: ReadonlyMap<string, readonly string[]> = new Map(
  Object.entries(IMPORTS).map(([folder, imports]) => [folder, imports.match(/\w+/g) ?? []]),
);

/** The folders whose code must depend only on its inputs. */
export const PURE_FOLDERS: readonly string[] = [
  "base",
  "explanations",
  "config/constraints",
  "protocol",
  "cluster",
  "wire",
  "nbd",
  "volume",
  "snapshot",
  "attachment",
  "lockspace",
  "dataplane/speed",
];

/** Matches the files of the pure folders, and the files that declare the configuration's types. */
export const PURE_PATHS: RegExp = new RegExp(
  `(^|/)src/((${PURE_FOLDERS.join("|")})/|config/(\\w+_)?types\\.ts$)`,
);

/** The folder of `src` that contains a path, "main" for `main.ts`, and otherwise "". */
export function layerOf(path: string): string {
  return /^src\/([^/]+)\//.exec(path)?.[1] ?? (path === "main.ts" ? "main" : "");
}

/**
 * The order within some folders, from the lowest to the highest. Each entry may import only the
 * entries before it. Files that are not listed take the place of "*", or are otherwise above all
 * listed ones.
 */
export const SUBLAYERS: Readonly<Record<string, readonly string[]>> = {
  "src": [...LAYERS.keys()],
  "src/cluster": [
    "ownership",
    "state",
    "duplicate_node.ts",
    "liveness.ts",
    "register",
    "groups",
    "voters",
    "operator",
  ],
  "src/volume": [
    "layer_types.ts",
    "integrity_types.ts",
    "types.ts",
    "join_state.ts",
    "last_flush.ts",
    "throttle",
    "tags.ts",
    "task_queue.ts",
    "disk",
    "split_brain_messages.ts",
    "disconnect_reason.ts",
    "context.ts",
    "history",
    "requests",
    "size",
    "integrity",
    "copying",
    "target",
    "source",
    "roles",
  ],
  "src/agent": [
    "tls",
    "agent_error.ts",
    "state",
    "links",
    "rehearsal",
    "snapshots",
    "volumes",
  ],
  "src/admin": [
    "installed_files.ts",
    "own_addresses.ts",
    "scan_errors.ts",
    "witness_instances.ts",
    "witness_account",
    "config_differences.ts",
    "discovery",
    "host_checks",
    "remote",
    "restart",
    "volume",
    "later_commands.ts",
    "resumed_switchover.ts",
    "drill",
    "switchover.ts",
    "rehearsal",
    "update",
    "apply",
  ],
  "src/backup": ["*", "offsite", "attach", "schedule", "jobs"],
  "src/dataplane": ["speed", "memory", "control", "peers", "clients", "attachments"],
  "src/sim": ["ground", "hardware", "machine", "checks", "world.ts", "faults"],
};
