/** The limits on the length of files, as `linesOfCode` measures it. */

export const MAX_FILE_LINES = 410;

/** The files that are longer, and their limits. Split a file that exceeds its limit. */
export const LONG_FILES: Readonly<Record<string, number>> = {
  "src/agent/agent.ts": 420,
  "src/dataplane/clients/nbd_connection.ts": 460,
  "src/dataplane/data_plane.ts": 470,
  "src/dataplane/peers/replica_link.ts": 420,
  "src/os/io/engine_base.ts": 420,
  "src/resource/runner/runner.ts": 460,
  "src/sim/machine/data_plane.ts": 420,
  "src/volume/source/source_link.ts": 430,
  "src/volume/target/target_link.ts": 430,
  "tests/cli/cli_test.ts": 420,
  "tests/cluster/push_test.ts": 470,
  "tests/os/engine_socket_test.ts": 450,
  "tests/sim/seeds.ts": 480,
  "tests/volume/disk_errors_test.ts": 450,
  "tests/volume/harness.ts": 460,
  "tests/volume/data_loss_test.ts": 490,
};
