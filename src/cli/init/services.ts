/** Lets `init` examine the services of this machine in the same way as `add`. */
import type { Discovery } from "../../admin/discovery/discovery.ts";
import { errorMessage } from "../../base/errors.ts";
import { unitOf } from "../../admin/discovery/probe.ts";
import { unitsNamed } from "../../admin/discovery/service.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { listed } from "../../base/format.ts";
import { isWithin } from "../../os/disk/mount_table.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { hasSystemd } from "../../resource/systemd/systemctl.ts";
import {
  dataOf,
  type DirectoryOptions,
  propose,
  requireOutside,
  showProposal,
} from "../add/proposal.ts";
import { printError } from "../base/output.ts";
import { type Answers, machineOf } from "./answers.ts";
import { ownDisk, ownPosition } from "./own_disk.ts";

const TIMEOUT_MS = 60_000;

/**
 * Adds what the services need. If the answers already say where the data are, with a mount point or a
 * disk in use, they stay as they are, and only the data that they leave out are reported.
 */
export async function withServices(answers: Answers, choices: DirectoryOptions): Promise<Answers> {
  const { servers, addresses, disks, mount } = answers;
  const services = await localUnits(answers);
  const isManual = mount !== undefined || Boolean(ownDisk(answers)?.content) ||
    answers.services.some((each) => /\.mount$|^mount:|Filesystem/.test(each));
  const hosts = servers.map(machineOf).flatMap((each) => [each.name, ...each.hosts]);
  const inquiry = { services, addresses, hosts, groups: [], hasVolume: disks.length > 0 };
  if (disks.length === 0 || isManual || services.length === 0) {
    if (choices.data.length + choices.copy.length > 0) {
      const why = `${
        choices.data.length > 0 ? "--data" : "--copy"
      } requires an empty --disk, no --mount, and systemd services of this machine`;
      throw new CommandError(`init: ${why}`, EXIT.usage);
    }
    if (disks.length > 0 && !isManual && answers.services.length > 0) {
      warnOfBareVolume("only root can examine the services, and only systemd units of this server");
    }
    if (services.length > 0) await advise(propose(inquiry, choices, false), mount);
    return answers;
  }
  const found = await propose(inquiry, choices, true);
  const { copied } = found;
  if (found.usesDevice) return { ...answers, copied };
  showProposal(found);
  if (dataOf(found).length === 0) {
    warnOfBareVolume("no data of the services were found");
    return { ...answers, copied };
  }
  requireOutside(found, [...disks, answers.file]);
  const origin = machineOf(servers[ownPosition(answers)]!).name;
  return { ...answers, services: found.services, origin, found, copied };
}

function warnOfBareVolume(why: string): void {
  printError(`warning: the volume is not mounted, and no files move to it, because ${why}`);
}

/** Reports the data that the answers leave out. A failure of the examination prevents nothing. */
async function advise(examination: Promise<Discovery>, mount: string | undefined): Promise<void> {
  try {
    const found = await examination;
    const omitted = found.directories.filter(({ path, place }) =>
      place !== "local" && (mount === undefined || !isWithin(path, mount))
    ).map(({ path }) => path);
    const warning =
      `the data in ${listed(omitted)} are replicated only if they are on a mount of ` +
      "the group. To move them to a volume, specify an empty --disk and no --mount";
    for (const each of [...omitted.length > 0 ? [warning] : [], ...found.warnings]) {
      printError(`warning: ${each}`);
    }
  } catch (error) {
    printError(`warning: the services could not be examined: ${errorMessage(error)}`);
  }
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
