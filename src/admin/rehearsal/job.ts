/**
 * The process that the agent starts for one rehearsal. It serves writable views of the volumes to the
 * sandbox (`sandbox.ts`), in which `services.ts` runs the group. The kernel removes the sandbox with
 * its mounts and loop devices however this process ends.
 *
 * @module
 */
import type { RehearsalOrder } from "../../agent/rehearsal/rehearsal_process.ts";
import { takeTogether } from "../../api/snapshot_sets.ts";
import { storeOf, subjectOf } from "../../api/snapshots.ts";
import {
  fileSystemOf,
  OWN_EXECUTABLE,
  runTrial,
  type TrialImage,
} from "../../backup/attach/trial.ts";
import { scratchSpace } from "../../backup/attach/scratch_file.ts";
import { BackupView, LIMITS, WritableView } from "../../backup/attach/view.ts";
import { openExport } from "../../backup/jobs/source.ts";
import { withBackups } from "../../backup/jobs/trial.ts";
import { incompleteText } from "../../backup/lost.ts";
import { NoBackupError } from "../../backup/patch.ts";
import { errorMessage } from "../../base/errors.ts";
import { whyNoRehearsal } from "../../config/constraints/rehearsal_plan.ts";
import { destroyCgroup } from "../../os/process/cgroup.ts";
import { selfCommand } from "../../os/process/self.ts";
import { type JobChannel, openChannel } from "../../resource/process/job_channel.ts";
import { launcherProgram } from "../../resource/process/launcher.ts";
import type { RehearsalResult } from "../../status/rehearsal_status.ts";
import { describeMachine, isShortOfMemory, whyNoSandbox } from "./machine.ts";
import { sandboxCommand } from "./sandbox.ts";
import type { ServiceMessage, ServiceOrder } from "./services.ts";

const MEMORY_INTERVAL_MS = 250;
/** The longest line from the sandbox, in characters. */
const MESSAGE_LENGTH = 65_536;

type Channel = JobChannel<RehearsalOrder, RehearsalResult, string>;

/** The cause is expected to pass, or is reported as a problem of its own. */
class Interruption extends Error {}

/** Reads the order, carries it out, and exits. */
export async function serveRehearsal(): Promise<never> {
  const channel: Channel = await openChannel();
  const { order, closed, finish } = channel;
  const shortage = new Promise<never>((_, reject) => {
    const error = new Error(`${order.node} has too little available memory`);
    setInterval(() => isShortOfMemory() && reject(error), MEMORY_INTERVAL_MS);
  });
  let result: RehearsalResult | void;
  try {
    // The sandbox inherits this value, so the kernel kills no real service for lack of memory.
    Deno.writeTextFileSync("/proc/self/oom_score_adj", "1000");
    result = await Promise.race([rehearse(channel), closed, shortage]);
  } catch (error) {
    const passes = error instanceof Interruption || (error as Error).cause instanceof NoBackupError;
    result = { outcome: passes ? "interrupted" : "impossible", reason: errorMessage(error) };
  }
  await destroyCgroup(order.cgroup);
  return finish(result ?? { outcome: "interrupted", reason: "the agent has ended" });
}

async function rehearse(channel: Channel): Promise<RehearsalResult> {
  const { order, report } = channel;
  const { config, node, source, snapshot, plan, plan: { volumes } } = order;
  const obstacle = whyNoRehearsal(plan, source, config.volumes) ??
    await whyNoSandbox(volumes.length > 0);
  if (obstacle !== null) throw new Error(obstacle);
  const views = new Map<string, WritableView>();
  if (volumes.length === 0) return await runSandbox(channel, views);
  const selection = { config: config.file, loaded: config, node, paths: config.paths };
  const subjects = volumes.map((volume) => subjectOf({ ...selection, volume }));
  // The changes must not fill the file system, which often contains the agent's state too.
  const overlayBytes = Math.min(LIMITS.overlayBytes, scratchSpace() / 2 / volumes.length);
  if (source === "backup") {
    const terminal = { printLine: report, printError: report, confirm: () => {} };
    const choice = { volume: volumes[0]!, group: volumes.length > 1 };
    const options = { ...selection, ...choice, terminal, id: undefined, command: undefined };
    let result!: RehearsalResult;
    await withBackups(options, await storeOf(subjects[0]!), async (backups) => {
      for (const { place: { volume }, repository, backup: { id } } of backups) {
        const manifest = await repository.manifest(id);
        if (manifest.head.lost) throw new Error(incompleteText(id, manifest.head.lost));
        views.set(volume, new BackupView(repository, manifest, { ...LIMITS, overlayBytes }));
        report(`volume:${volume}: opened backup ${id}`);
      }
      result = await runSandbox(channel, views);
    });
    return result;
  }
  try {
    await takeTogether(subjects, "create", snapshot);
    for (const subject of subjects) {
      const connection = await openExport(subject, snapshot);
      const { size } = connection.info;
      const read = (offset: number, into: Uint8Array) => connection.read(offset, into.length, into);
      views.set(subject.volume.name, new WritableView({ size, read }, overlayBytes));
      report(`volume:${subject.volume.name}: took a snapshot`);
    }
  } catch (error) {
    throw new Interruption(errorMessage(error));
  }
  return await runSandbox(channel, views);
}

async function runSandbox(
  { order, report }: Channel,
  views: ReadonlyMap<string, WritableView>,
): Promise<RehearsalResult> {
  const { node, group, plan, cgroup, config: { paths } } = order;
  const images: TrialImage[] = [];
  for (const volume of plan.volumes) {
    const view = views.get(volume);
    if (view === undefined) throw new Error(`volume ${volume} has no backup of the same moment`);
    const fileSystem = await fileSystemOf(view);
    if (fileSystem?.mount === undefined) {
      throw new Error(`volume ${volume} has no ext4 or XFS file system with an internal journal`);
    }
    images.push({ volume, view, fileSystem });
  }
  const [path, mark] = [Deno.env.get("PATH") ?? "", crypto.randomUUID()];
  const inner: ServiceOrder = { node, group, plan, path, mark, runtimeDir: paths.runtime };
  const passesExecutable = launcherProgram() !== null;
  const self = passesExecutable ? [OWN_EXECUTABLE] : selfCommand();
  const program = [...self, "rehearse", "--role", "services"];
  let [result, errors] = [null as RehearsalResult | null, [] as string[]];
  const failure = await runTrial(images, {
    command: sandboxCommand(await describeMachine(order), cgroup, program),
    environment: { BASCULE_ORDER: JSON.stringify(inner) },
    signal: new AbortController().signal,
    longestLine: MESSAGE_LENGTH,
    passesExecutable,
    onLine: (line) => {
      if (!line.startsWith(mark)) return void (errors = [...errors.slice(-2), line.trim()]);
      const message: ServiceMessage = JSON.parse(line.slice(mark.length));
      if ("step" in message) report(message.step);
      else result = message;
    },
  });
  if (result === null) throw new Error(`the sandbox ended early: ${errors.join("; ") || failure}`);
  // A service is not to blame if the view of its volume has failed.
  if (failure !== null) throw new Error(`the copy of a volume has failed: ${failure}`);
  return result;
}
