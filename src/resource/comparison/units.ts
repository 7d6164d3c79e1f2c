/** Finds what a systemd unit depends on. */
import { unnamedNeeds } from "../../base/known_services.ts";
import { showUnit, systemctl, unitsIn } from "../systemd/systemctl.ts";
import { isUmbrella, showWorkingUnits } from "../systemd/working_units.ts";
import { accountLeads, type Lead, pathLeads, programLeads, scriptLeads } from "./subjects.ts";

const PROPERTIES = "Id,Type,FragmentPath,SourcePath,DropInPaths,User,Group,DynamicUser," +
  "SupplementaryGroups,ExecStart,ExecStartPre,Environment,EnvironmentFiles,ConsistsOf,Triggers," +
  "NeedDaemonReload,WorkingDirectory";

const leads = (kind: Lead["kind"], ...names: string[]): Lead[] =>
  names.filter((name) => name !== "").map((name) => ({ kind, name }));

/** The lines of `systemctl show` that {@linkcode unitLeads} reads, and the working units of an umbrella. */
export async function showSettings(unit: string, signal: AbortSignal): Promise<string[]> {
  const lines: string[] = [];
  const args = ["show", `--property=${PROPERTIES}`, "--", unit];
  const { code, text } = await systemctl(args, signal, (line) => lines.push(line));
  if (code !== 0) throw new Error(text);
  const [Id = "", Type = "", ExecStart = ""] = ["Id", "Type", "ExecStart"]
    .map((key) => valuesOf(lines, key).at(-1));
  if (!isUmbrella({ Id, Type, ExecStart })) return lines;
  const working = await showWorkingUnits(await showUnit(unit, signal), signal);
  return [...lines, ...working.map((each) => `WorkingUnit=${each.Id}`)];
}

function valuesOf(lines: readonly string[], key: string): string[] {
  return lines.filter((line) => line.startsWith(`${key}=`)).map((it) => it.slice(key.length + 1));
}

/** The files, programs, accounts and parts of a unit. */
export function unitLeads(lines: readonly string[]): Lead[] {
  const all = (key: string) => valuesOf(lines, key);
  const one = (key: string) => all(key)[0] ?? "";
  const commands = (key: string) =>
    all(key).flatMap((each) => {
      const [, path, args] = /^\{ path=(.*?) ; argv\[\]=\S*(.*?)( ; ignore_errors=|$)/.exec(each) ??
        [];
      return path === undefined ? [] : [[path, ...args!.trim().split(" ")]];
    });
  const [id, starts] = [one("Id"), commands("ExecStart")];
  const unnamed = unnamedNeeds(id);
  // These are searched even if they do not exist, so that an override on one node is noticed.
  const fragment = one("FragmentPath") || `/lib/systemd/system/${id}`;
  const overrides = [id, id.replace(/@.*\./, "@.")]
    .flatMap((name) => [`system/${name}`, `system/${name}.d`, `system.control/${name}.d`]);
  return [
    // The installation of a missing unit must cause another scan.
    ...leads("path", fragment, `${fragment}.d`),
    ...leads("path", ...unitsIn(one("DropInPaths"))),
    ...leads("path", ...overrides.map((path) => `/etc/systemd/${path}`)),
    ...leads("path", ...all("EnvironmentFiles").map((it) => it.replace(/ \(ignore_errors.*/, ""))),
    ...leads("packaged", one("SourcePath") || one("FragmentPath")),
    ...starts.flatMap((command) => [...programLeads(command[0]!), ...scriptLeads(command)]),
    ...pathLeads([...starts.flat(), ...commands("ExecStartPre").flat(), one("Environment")]),
    ...one("DynamicUser") === "yes"
      ? []
      : [...accountLeads("user", one("User")), ...accountLeads("group", one("Group"))],
    ...leads("unit", ...unitsIn(`${one("ConsistsOf")} ${one("Triggers")}`), ...all("WorkingUnit")),
    ...leads("path", ...unnamed.paths),
    ...leads("program", unnamed.program),
    ...leads("user", unnamed.user),
  ];
}

/** The paths that a unit starts or works in, among which is its program. */
export function startedPaths(lines: readonly string[]): string[] {
  return ["ExecStart", "WorkingDirectory"].flatMap((key) => valuesOf(lines, key))
    .flatMap((value) => value.split(/[\s=:;!"']+/)).filter((word) => word.startsWith("/"));
}
