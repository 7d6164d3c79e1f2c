/** Creates and renumbers the accounts of this machine. */
import { dirname } from "node:path";
import { CommandError } from "../../../../base/exit.ts";
import { statIfExists } from "../../../../os/disk/file_errors.ts";
import { isWithin, mountTable } from "../../../../os/disk/mount_table.ts";
import { cgroupNameOf } from "../../../../os/process/cgroup.ts";
import { readKernelFile } from "../../../../os/process/kernel_file.ts";
import { allPids } from "../../../../os/process/process.ts";
import { withTimeout } from "../../../../os/process/timers.ts";
import { findGroup } from "../../../../resource/process/account.ts";
import { runCommand } from "../../../../resource/process/child.ts";
import { isClusterCgroup } from "../../../../resource/process/unit_mark.ts";
import { isDown, unitsIn } from "../../../../resource/systemd/systemctl.ts";
import type { AccountAdditions, Renumbering, WantedAccounts } from "../../blueprint.ts";
import { accountCommands } from "../../plan/accounts.ts";
import { runProgram, syncFileSystem } from "../programs.ts";
import { dependentsOf, stateOfUnit } from "../services.ts";

const PASSWORDS_TIMEOUT_MS = 600_000;
/** The file systems whose ids only this machine interprets. */
const LOCAL = /^(ext[234]|xfs|btrfs|zfs|f2fs|jfs|bcachefs|tmpfs)$/;
/** The ids in these directories belong to other systems. */
const FOREIGN = ["docker", "containerd", "containers", "lxc", "lxd", "incus", "machines"]
  .map((name) => `/var/lib/${name}`);
/** chown(2) clears the set-id bits, on which programs such as crontab depend. */
const KEEP_MODE = 'mode=$(stat -c %a "$3") && chown -h --from="$1" "$2" "$3" && chmod "$mode" "$3"';

/** Each part is found missing again if the step is interrupted before it. */
export async function createAccounts(
  additions: AccountAdditions,
  wanted: WantedAccounts,
): Promise<void> {
  const commands = accountCommands(additions, wanted);
  for (const command of commands.splice(0, additions.groups.length)) await runProgram(...command);
  // The script of a package does not create the home directory of a user that already exists.
  for (const { name, id } of additions.users) {
    const { home, homeMode, group } = wanted.users.find((each) => each.name === name)!;
    if (homeMode === undefined || statIfExists(home) !== undefined) continue;
    Deno.mkdirSync(dirname(home), { recursive: true });
    Deno.mkdirSync(home, { mode: 0o700 });
    Deno.chownSync(home, id, Number(group) || await findGroup(group));
    Deno.chmodSync(home, homeMode);
  }
  for (const command of commands) await runProgram(...command);
  // Every local user could read an argument.
  const input = wanted.users.filter(({ name }) => additions.passwords.includes(name))
    .map(({ name, password }) => `${name}:${password}\n`).join("");
  if (input !== "") {
    const options = { command: ["chpasswd", "-e"], input, environment: {}, onLine() {} };
    const { code, text } = await withTimeout(PASSWORDS_TIMEOUT_MS, (it) => runCommand(options, it));
    if (code !== 0) throw new CommandError(`${text}. Set the passwords with "passwd USER"`);
  }
  await syncFileSystem("/etc");
}

/** The units that run under the old ids, and the reasons why other such processes prevent the change. */
export async function usersOfIds(
  renumberings: readonly Renumbering[],
): Promise<{ restarts: string[]; obstacles: string[] }> {
  const [units, obstacles] = [new Set<string>(), new Map<string, string>()];
  for (const pid of renumberings.length > 0 ? allPids() : []) {
    const status = readKernelFile(`/proc/${pid}/status`) ?? "";
    const inLine = (user: string, group: string) =>
      renumberings.find(({ kind, from }) =>
        new RegExp(`^${kind === "user" ? user : group}:.*\\b${from}\\b`, "m").test(status)
      );
    // A daemon with the old id as a further group could read the files of the new owner.
    if (!inLine("Uid", "(Gid|Groups)") || /^State:\s+Z/m.test(status)) continue;
    const [names, used] = [cgroupNameOf(pid).split("/"), inLine("Uid", "Gid")];
    const unit = names.includes("system.slice") && names.find((it) => it.endsWith(".service"));
    // Without pam_systemd, the sessions belong to the unit of sshd.
    if (unit && !isClusterCgroup(names) && !/^sshd?[.@]/.test(unit)) units.add(unit);
    else if (used !== undefined) {
      const account = `${used.kind} ${used.name}`;
      obstacles.set(
        account,
        `${account} must be renumbered, but process ${pid} runs under it. End its processes`,
      );
    }
  }
  for (const unit of [...units]) {
    const state = await stateOfUnit(unit);
    const triggers = await Promise.all(unitsIn(state.TriggeredBy).map(stateOfUnit));
    for (const each of [state, ...triggers.filter((it) => !isDown(it))]) {
      units.add(each.Id);
      for (const id of await dependentsOf(each)) {
        units.add(`${id.replace(/^systemd:/, "")}.service`);
      }
    }
  }
  return { restarts: [...units].sort(), obstacles: [...obstacles.values()] };
}

/**
 * The files change first, so that the next run plans the same change if this one is interrupted.
 *
 * @param mounts the mounts of the groups, whose ids are those of all nodes
 */
export async function renumberAccounts(
  renumberings: readonly Renumbering[],
  restarts: readonly string[],
  mounts: readonly string[],
): Promise<void> {
  const skipped = [...FOREIGN, ...mounts];
  const roots = (await mountTable()).filter(({ path, type, options }) =>
    (path === "/" || LOCAL.test(type)) && !options.includes("ro") &&
    !skipped.some((each) => isWithin(path, each))
  ).map(({ path }) => path);
  try {
    if (restarts.length > 0) await runProgram("systemctl", "stop", "--", ...restarts);
    for (const each of renumberings) {
      await changeOwners(each, [...new Set(roots)], skipped);
      const command = each.kind === "user" ? ["usermod", "-u"] : ["groupmod", "-g"];
      await runProgram(...command, `${each.to}`, each.name);
    }
    await syncFileSystem("/etc");
  } finally {
    if (restarts.length > 0) await runProgram("systemctl", "start", "--", ...restarts);
  }
}

/** Durably gives the files of an account its new id, on the file systems of `roots`. */
export async function changeOwners(
  { kind, from, to }: Renumbering,
  roots: readonly string[],
  skipped: readonly string[],
): Promise<void> {
  const [test, prefix] = kind === "user" ? ["-uid", ""] : ["-gid", ":"];
  const [before, after] = [`${prefix}${from}`, `${prefix}${to}`];
  await runProgram(
    // find(1) refuses -execdir if PATH has a relative entry.
    ...["PATH=/usr/bin:/bin", "find", ...roots, "-xdev", "-ignore_readdir_race"],
    ...skipped.flatMap((path) => ["-path", path, "-prune", "-o"]),
    ...[test, `${from}`, "(", "-type", "f", "-perm", "/6000"],
    ...["-execdir", "sh", "-c", KEEP_MODE, "sh", before, after, "{}", ";"],
    ...["-o", "-execdir", "chown", "-h", `--from=${before}`, after, "{}", "+", ")"],
  );
  await runProgram("sync", "-f", ...roots);
}
