/** The parameters that the daemon passes to an agent at startup. */
import type { Config, NodeConfig } from "../config/types.ts";
import type { Acknowledgements } from "./health/acknowledgements.ts";
import type { EvidenceKeeper } from "./health/evidence_keeper.ts";
import type { HostWatch } from "./host/host_watch.ts";
import type { ClusterKeys } from "../config/secrets/key_file.ts";
import type { VoterStoreOpening } from "./state/voter_store.ts";
import type { Journal } from "../status/journal.ts";
import type { Program } from "./restart/program.ts";
import type { ScriptArguments } from "../status/script_arguments.ts";
import type { LogEvent } from "../protocol/messages.ts";
import type { NoticeCarrier } from "./links/reception.ts";
import type { Notifications } from "./notify/notifications.ts";
import type { CrashRecord } from "./state/crash_record.ts";
import type { ConfigRecorder } from "./state/config_recorder.ts";

export interface AgentInit {
  readonly config: Config;
  readonly node: NodeConfig;
  readonly keys: ClusterKeys;
  /** The voter log, already open. The agent closes it when it ends. */
  readonly voter: VoterStoreOpening;
  readonly journal: Journal;
  readonly program: Program;
  readonly secrets: ScriptArguments;
  /** Writes an event to the process log and the event log. */
  readonly note: (note: LogEvent) => void;
  readonly alerts: NoticeCarrier & Pick<Notifications, "follow" | "status">;
  readonly host: HostWatch;
  readonly acknowledgements: Acknowledgements;
  readonly evidence: EvidenceKeeper;
  readonly crashes: CrashRecord;
  readonly configs: ConfigRecorder;
  /** The scheduling policy of this process, which the status reports. */
  readonly scheduling: "real-time" | "ordinary";
}
