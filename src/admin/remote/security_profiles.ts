/** Loads the AppArmor profiles whose files a copy has changed. The kernel reads no file by itself. */
import { basename, dirname } from "node:path";
import { namesIn, readTextOrEmpty } from "../../os/best_effort.ts";
import { runToEnd } from "../../os/process/run_program.ts";

const PROFILES = "/etc/apparmor.d";
/** The sender of `bascule config copy` waits 60 s for a reply. */
const TIMEOUT_MS = 45_000;

/** The profiles that are among the changed files, or that include one of them or its directory. */
export function affectedProfiles(
  changed: readonly string[],
  profiles: ReadonlyMap<string, string>,
): string[] {
  const names = changed.filter((path) => path.startsWith(`${PROFILES}/`))
    .map((path) => path.slice(PROFILES.length + 1)).flatMap((name) => [name, dirname(name)]);
  return [...profiles].filter(([path, text]) =>
    names.includes(basename(path)) ||
    [...text.matchAll(/^\s*#?include\s+(?:if exists\s+)?[<"](.+)[>"]/gm)]
      .some(([, name]) => names.includes(name!.replace(`${PROFILES}/`, "")))
  ).map(([path]) => path);
}

/** Returns a line about each profile. A running process is confined by the new rules at once. */
export async function loadProfiles(changed: readonly string[]): Promise<string[]> {
  if (!changed.some((path) => path.startsWith(`${PROFILES}/`))) return [];
  if (readTextOrEmpty("/sys/module/apparmor/parameters/enabled").trim() !== "Y") return [];
  const texts = namesIn(PROFILES).filter((name) => !/^\.|~$|\.(dpkg-\w+|rpm\w+)$/.test(name))
    .map((name) => [`${PROFILES}/${name}`, readTextOrEmpty(`${PROFILES}/${name}`)] as const);
  const profiles = affectedProfiles(changed, new Map(texts.filter(([, text]) => text !== "")));
  if (profiles.length === 0) return [];
  // A copied file keeps its date, so the cache would seem to be current.
  const command = [
    "apparmor_parser",
    "--replace",
    "--skip-read-cache",
    "--write-cache",
    ...profiles,
  ];
  const { outcome, stderr } = await runToEnd(command, TIMEOUT_MS);
  // Without the parser, the machine loads no profile at all.
  if (outcome === "missing") return [];
  if (outcome === "succeeded") return profiles.map((path) => `loaded the AppArmor profile ${path}`);
  return [
    `warning: "${command.join(" ")}" failed, so the previous rules still apply. Fix the cause, ` +
    `and run it again: ${stderr.trim() || outcome}`,
  ];
}
