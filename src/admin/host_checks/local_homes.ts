/**
 * Finds the homes in which the services of a group may keep data that no volume replicates. /home cannot
 * move as a whole while an administrator lives there, so the home of a later user is on one node only.
 */
import { basename, join } from "node:path";
import { shellLine, tomlString } from "../../base/quote.ts";
import { boundAddressOf } from "../../config/constraints/link_addresses.ts";
import { writtenName } from "../../config/constraints/instances.ts";
import { mountPointOf } from "../../config/constraints/kind_traits.ts";
import type { Config, GroupConfig } from "../../config/types.ts";
import { namesIn } from "../../os/best_effort.ts";
import { isWithin, mountTable } from "../../os/disk/mount_table.ts";
import { matcherOf } from "../../resource/comparison/exclusions.ts";
import { FileView } from "../../resource/comparison/file_view.ts";
import { type Query, queryWith } from "../../resource/comparison/packages.ts";
import { mountsOf } from "../../resource/comparison/subjects.ts";
import type { HostCheck } from "../../resource/host/host_check.ts";
import { isPerson } from "../../resource/profile/residents.ts";
import { gatedUnitOf } from "../../resource/systemd/start_gate.ts";
import { hasSystemd, showUnit } from "../../resource/systemd/systemctl.ts";
import { foreignMounts } from "../discovery/discovery.ts";
import {
  type Account,
  accountIn,
  accounts,
  findAdministrators,
  includesHome,
  mayUseHomes,
} from "../discovery/homes.ts";
import { examineService } from "../discovery/service.ts";

const TIMEOUT_MS = 60_000;
/** Further homes are reported once these are gone, so that they displace no other finding. */
const MAX_REPORTED = 10;

/**
 * The rows also run on a passive node, because a failover leaves the data behind there. They only
 * advise a command, because `apply` is part of the remedy.
 */
export function homeChecks(config: Config, node: string): HostCheck[] {
  const moving = config.groups.filter((group) =>
    group.candidates.includes(node) && group.candidates.length > 1 && mountsIn(group).length > 0
  );
  return moving.map((group) => ({
    name: "the homes of its users",
    about: `groups.${group.name}: `,
    places: { command: "advice", inspection: "fault" },
    timeout: TIMEOUT_MS,
    run: async (signal) =>
      (await localHomes(config, group, signal)).slice(0, MAX_REPORTED)
        .map((account) => adviceFor(account, group, node)),
  }));
}

function mountsIn({ resources }: GroupConfig): string[] {
  return resources.flatMap((each) => mountPointOf(each) ?? []);
}

/** The services are examined last, because that is slow and most machines have no such home. */
async function localHomes(
  config: Config,
  group: GroupConfig,
  signal: AbortSignal,
): Promise<Account[]> {
  const units = hasSystemd() ? group.resources.flatMap((each) => gatedUnitOf(each) ?? []) : [];
  if (units.length === 0) return [];
  const query = queryWith(signal);
  const foreign = [...foreignMounts(config.groups, await mountTable()).keys()];
  const view = new FileView(foreign);
  const mounts = mountsIn(group);
  const isExcepted = matcherOf(group.compareExcept ?? []);
  const isMailOrVisible = (entry: string) => /^[^.]|mail/i.test(entry);
  // Without a replicated home, only data show that the services use homes. An empty home is the one
  // that the copy of an account has created.
  const isSign = includesHome(mounts) ? () => true : isMailOrVisible;
  const found: Account[] = [];
  for (const account of await people(view, query)) {
    const { path, info } = await view.resolve(account.home);
    // A home such as / is a placeholder, but that of a chroot belongs to root too.
    const isOwn = info?.uid === account.uid || path.startsWith("/home/");
    if (!info?.isDirectory || !isOwn) continue;
    if ([account.home, path, `user:${account.name}`].some(isExcepted)) continue;
    if (mountsOf(config).some((mount) => isWithin(mount, path))) continue;
    if (namesIn(path).some(isSign)) found.push(account);
  }
  if (found.length === 0) return [];
  const hosts = config.nodes
    .flatMap(({ name, links }) => [name, ...links.flatMap((it) => boundAddressOf(it) ?? [])]);
  const administrators = await findAdministrators(hosts, view, query);
  const ordinary = found.filter(({ name }) => !administrators.some((it) => it.name === name));
  for (const unit of ordinary.length > 0 ? units : []) {
    const service = await examineService(await showUnit(unit, signal), foreign, signal);
    if (mayUseHomes(service, mounts)) return ordinary;
  }
  return [];
}

/** A directory service may not list its users, so they are found through their homes. */
async function people(view: FileView, query: Query): Promise<Account[]> {
  const local = accounts();
  const owners = new Set<number>();
  for (const name of (await view.resolve("/home")).info ? namesIn("/home") : []) {
    const uid = (await view.resolve(join("/home", name))).info?.uid;
    if (uid && !local.some((each) => each.uid === uid)) owners.add(uid);
  }
  const rows = owners.size > 0 ? await query("getent", "passwd", ...[...owners].map(String)) : [];
  return [...local.filter(({ uid }) => isPerson(uid)), ...rows.map(accountIn)];
}

function adviceFor({ name, home }: Account, group: GroupConfig, node: string): string {
  const folder = join(mountsIn(group)[0]!, "home");
  const move = `${shellLine("mkdir", "-p", "-m", "755", folder)} && ` +
    shellLine("usermod", "-m", "-d", join(folder, basename(home)), name);
  const copy = shellLine("bascule", "config", "copy", "--group", writtenName(group.name));
  return `the home ${home} of the user ${name} on ${node} is not replicated, so its mail and files ` +
    `are missing after a failover. To move it to the volume, run "${move}" while ${node} runs the ` +
    `group, and then "${copy}". If the services keep no data there, add ${tomlString(home)} to ` +
    `the group's key compare_except, or "/home" for all users, and run "bascule apply"`;
}
