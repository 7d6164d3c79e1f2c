/**
 * Files of more than 400 lines, each with the most that it may have. The list only shrinks: what grows beyond it
 * has become about two things, and is parted.
 */
export const LONG_FILES: Readonly<Record<string, number>> = {
  "src/agent/agent.ts": 454,
  "src/dataplane/clients/export_server.ts": 460,
  "src/dataplane/clients/nbd_connection.ts": 510,
  "src/dataplane/data_plane.ts": 480,
  "src/dataplane/peers/replica_link.ts": 469,
  "src/dataplane/peers/replication.ts": 408,
  "src/agent/volumes/volumes.ts": 410,
  "src/nbd/session.ts": 420,
  "src/os/io/engine_base.ts": 460,
  "src/os/io/io_uring_engine.ts": 480,
  "src/resource/runner/runner.ts": 458,
  "src/sim/machine/data_plane.ts": 455,
  "src/volume/requests/activity_log.ts": 430,
  "src/volume/roles/roles.ts": 411,
  "src/volume/source/source_link.ts": 474,
  "src/volume/target/target_link.ts": 472,
  "src/volume/volume.ts": 427,
  "tests/cli/cli_test.ts": 430,
  "tests/cluster/push_test.ts": 486,
  "tests/cluster/takeover_test.ts": 430,
  "tests/dataplane/disk_failure_test.ts": 410,
  "tests/os/engine_socket_test.ts": 460,
  "tests/resource/ip_scenarios.ts": 459,
  "tests/sim/seeds.ts": 490,
  "tests/volume/disk_errors_test.ts": 460,
  "tests/volume/harness.ts": 476,
  "tests/volume/holes_test.ts": 500,
};
