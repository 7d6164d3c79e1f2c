/** Lets `init` examine the services of this machine in the same way as `add`. */
import type { Choices } from "../../admin/discovery/directories.ts";
import { unitOf } from "../../admin/discovery/probe.ts";
import { unitsNamed } from "../../admin/discovery/service.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { listed } from "../../base/format.ts";
import { isWithin } from "../../os/disk/mount_table.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { hasSystemd } from "../../resource/systemd/systemctl.ts";
import { dataOf, propose, showProposal } from "../add/proposal.ts";
import { printError } from "../base/output.ts";
import { type Answers, machineOf } from "./answers.ts";
import { ownDisk, ownPosition } from "./own_disk.ts";

const TIMEOUT_MS = 60_000;

/**
 * Adds what the services need. If the answers already say where the data are, with a mount point or a
 * disk in use, they stay as they are, and only the data that they leave out are reported.
 */
export async function withServices(answers: Answers, choices: Choices): Promise<Answers> {
  const { servers, addresses, disks, mount } = answers;
  const services = await localUnits(answers);
  const isManual = mount !== undefined || Boolean(ownDisk(answers)?.content);
  const moves = services.length > 0 && disks.length > 0 && !isManual;
  if (!moves && choices.data.length > 0) {
    throw new CommandError(
      "init: --data requires an empty --disk, no --mount, and systemd services of this machine",
      EXIT.usage,
    );
  }
  if (services.length === 0) return answers;
  const found = await propose({ services, addresses, groups: [] }, choices, moves);
  const omitted = found.directories.filter(({ path, place }) =>
    !moves && place !== "local" && !isWithin(path, mount ?? "\0")
  ).map(({ path }) => path);
  if (omitted.length > 0) {
    printError(
      `warning: the data in ${listed(omitted)} will not be replicated. To keep them on a volume, ` +
        "specify an empty --disk and no --mount",
    );
  }
  showProposal(moves ? found : { ...found, directories: [] });
  if (isManual || moves && dataOf(found).length === 0) return answers;
  const origin = machineOf(servers[ownPosition(answers)]!).name;
  return { ...answers, services: found.services, origin, found };
}

/** The services, if all of them are units that can be examined on this server. */
async function localUnits(answers: Answers): Promise<string[]> {
  if (Deno.uid() !== 0 || !hasSystemd() || ownPosition(answers) < 0) return [];
  const names = answers.services.flatMap((it) => it.startsWith("lsb:") ? [] : unitOf(it) ?? []);
  if (names.length < answers.services.length) return [];
  // The checks of this machine report a unit that is missing.
  return await withTimeout(TIMEOUT_MS, async (signal) => {
    for (const name of names) await unitsNamed(name, signal);
    return names;
  }).catch(() => []);
}
