/**
 * Locates, creates and removes version 2 control groups (cgroups(7)).
 *
 * @module
 */

/** A control group. */
export interface Cgroup {
  /** As /proc names it. */
  readonly name: string;
  readonly directory: string;
}

/** Empty where the kernel has no such file, or hides it. */
function textOf(path: string): string {
  try {
    return Deno.readTextFileSync(path);
  } catch {
    return "";
  }
}

/** The name of a process's cgroup; empty where it has none, or that is the root. */
export function cgroupNameOf(pid: number | "self"): string {
  return /^0::(.*?)\/?$/m.exec(textOf(`/proc/${pid}/cgroup`))?.[1] ?? "";
}

/** Where a cgroup is, or would be; null: no mount shows it. */
export function cgroupDirectory(name: string): string | null {
  for (const line of textOf("/proc/self/mountinfo").split("\n").toReversed()) {
    if (!line.includes(" - cgroup2 ")) continue;
    const [, , , shown = "", point = ""] = line.split(" ");
    const root = shown.replace(/\/$/, "");
    // Another mount may cover it.
    if (!name.startsWith(`${root}/`) || textOf(`${point}/cgroup.stat`) === "") continue;
    return point + name.slice(root.length);
  }
  return null;
}

/** Makes one below this process's own, whose limits hold for it. Throws with the reason. */
export function makeCgroup(last: string): Cgroup {
  const name = `${cgroupNameOf("self")}/${last}`;
  const directory = cgroupDirectory(name);
  if (directory === null) throw new Error("no cgroup2 file system is mounted");
  Deno.mkdirSync(directory);
  return { name, directory };
}

/** Freezes or thaws all that is in it, if it is there and the kernel can. */
export function freezeCgroup(directory: string, on: boolean): void {
  tell(`${directory}/cgroup.freeze`, on ? "1" : "0");
}

/** Takes it away with all below it, and gives whether it is gone. Its processes go to `heir`. */
export function removeCgroup(directory: string, heir = `${directory}/..`): boolean {
  try {
    for (const { name, isDirectory } of [...Deno.readDirSync(directory)]) {
      if (isDirectory) removeCgroup(`${directory}/${name}`, heir);
    }
    for (const pid of textOf(`${directory}/cgroup.procs`).match(/[1-9]\d*/g) ?? []) {
      tell(`${heir}/cgroup.procs`, pid);
    }
    Deno.removeSync(directory);
    return true;
  } catch (error) {
    return error instanceof Deno.errors.NotFound;
  }
}

function tell(path: string, text: string): void {
  try {
    Deno.writeTextFileSync(path, text, { create: false });
  } catch {
    // The process has ended, or the cgroup is gone.
  }
}
