/** A simulated volume as a resource of its group. */
import type { GroupRecord } from "../../protocol/messages.ts";
import type { SimulatedResource } from "./simulated_resource.ts";
import type { VolumeShell } from "./volume_shell.ts";

interface VolumeAgent {
  readonly volumes: ReadonlyMap<string, VolumeShell>;
  lineageOf(record: GroupRecord): string | null;
}

/** A start promotes the replica with the record of the group's start, and a stop demotes it. */
export function volumeResource(
  agent: VolumeAgent,
  name: string,
  started: () => GroupRecord,
): SimulatedResource {
  const run: SimulatedResource["run"] = (action, finish) => {
    const volume = agent.volumes.get(name)!;
    const failed = (failure: string) => finish({ failure });
    switch (action) {
      case "start": {
        const record = started();
        const lineage = agent.lineageOf(record);
        const entry = record.volumes[name];
        if (entry === undefined) failed("the cluster state does not list the volume");
        else volume.promote(record, lineage, entry, () => finish({}), failed);
        break;
      }
      case "stop":
      case "forcedStop":
        volume.demote(action === "forcedStop", (clean) => finish({ unclean: !clean }));
        break;
      case "monitor": {
        const ill = volume.healthProblem();
        finish(ill === null ? {} : { failure: ill });
      }
    }
    return (reason) => failed(`aborted: ${reason}`);
  };
  return { run };
}
