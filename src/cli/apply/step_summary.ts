/** Combines the steps that a plan repeats on one node, as for each volume, into one line. */
import { abridged } from "../../admin/apply/preparation_text.ts";
import { describeStep, type Step } from "../../admin/apply/steps.ts";
import { listed } from "../../base/format.ts";

/** What a step shares with the others of its kind, and what distinguishes it. */
interface Summary {
  /** Describes all of them, from the list of their subjects. */
  readonly text: (subjects: string) => string;
  readonly subject: string;
}

/** Only the kinds that are listed here are combined, so a step that destroys data never is. */
function summaryOf(step: Step): Summary | undefined {
  if (step.interrupts.length > 0) return undefined;
  const about = (subject: string, text: Summary["text"]) => ({ subject, text });
  switch (step.action) {
    case "create-mount-point":
      return about(step.path, (all) => `create the mount points ${all}`);
    case "create-store":
      return about(step.volume, (all) => `create the snapshot stores of the volumes ${all}`);
    case "create-replica":
      return about(step.disk, (all) => `create empty replicas on ${all}`);
    case "format":
      return about(step.disk, (all) => `format the new volumes on the blank disks ${all}`);
    case "adopt":
      return about(step.disk, (all) => `keep the data on ${all} as new volumes`);
    case "copy-data":
      return about(step.volume, (all) => `fill the volumes ${all}, while the services run`);
    case "finish-copy":
      return about(
        step.volume,
        (all) => `set the originals aside, and copy their last changes to the volumes ${all}`,
      );
    case "gate-units":
      if (step.volume === undefined) return undefined;
      return about(step.volume, (all) => `install the start gates for the volumes ${all}`);
    case "take-over":
      return step.stops ? undefined : about(step.service, (all) => `disable ${all}`);
    case "confirm-failover":
      return about(
        step.group,
        (all) => `wait for the first resync, and check the other nodes of the groups ${all}`,
      );
    default:
      return undefined;
  }
}

/** Divides the steps into the sets that share a line, in the order of their first steps. */
export function similarSteps(steps: readonly Step[]): Step[][] {
  const kindOf = (step: Step) => {
    const text = summaryOf(step)?.text("") ?? describeStep(step);
    return step.interrupts.length > 0 ? step : `${step.node} ${text}`;
  };
  return [...Map.groupBy(steps, kindOf).values()];
}

/** Describes one set of {@linkcode similarSteps} in the imperative. */
export function describeSteps(steps: readonly Step[]): string {
  const first = steps[0]!;
  const subjects = steps.flatMap((step) => summaryOf(step)?.subject ?? []);
  if (subjects.length < 2) return describeStep(first);
  // Only the administrator can tell that a blank disk is the wrong one, so all disks are named.
  return summaryOf(first)!.text("disk" in first ? listed(subjects) : abridged(subjects, 3));
}
