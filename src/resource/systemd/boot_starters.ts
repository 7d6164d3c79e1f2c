/** Finds out why a boot would start a unit. */
import { namesIn } from "../../os/best_effort.ts";
import { showProperty, showUnit, unitsIn, type UnitState } from "./systemctl.ts";

/** The link that starts an init script in a multi-user runlevel. */
export function runlevelLinkOf(script: string): string | undefined {
  const links = [2, 3, 4, 5].map((level) => `/etc/rc${level}.d`)
    .flatMap((folder) => namesIn(folder).map((name) => `${folder}/${name}`));
  return links.find((path) => /\/S\d\d(.*)/.exec(path)?.[1] === script);
}

/** Whether a unit is enabled, or was generated from an init script that is. systemctl disables both. */
export function isEnabled({ Id, UnitFileState }: UnitState): boolean {
  if (UnitFileState !== "generated") return UnitFileState === "enabled";
  return runlevelLinkOf(Id.replace(/\.service$/, "")) !== undefined;
}

/**
 * The enabled units through which a boot reaches this one, which may be the unit itself.
 *
 * The state `enabled-runtime` only means that a link in /run names the unit. Debian's generators link
 * every instance of Postfix and PostgreSQL to an umbrella service, which decides whether they start.
 */
export async function bootStarters(
  { Id, UnitFileState }: UnitState,
  signal: AbortSignal,
): Promise<string[]> {
  if (UnitFileState !== "enabled-runtime") return UnitFileState === "enabled" ? [Id] : [];
  const parents = (await showProperty("WantedBy", [Id], signal)).flatMap(unitsIn);
  if (!parents.every((name) => name.endsWith(".service"))) return [Id];
  const states = await Promise.all(parents.map((name) => showUnit(name, signal)));
  return states.filter((each) => each.UnitFileState.startsWith("enabled")).map((each) => each.Id);
}

/** The parts of an umbrella that are enabled for another target, and so start without the umbrella. */
export async function partsEnabledAlone(
  umbrella: UnitState,
  parts: readonly UnitState[],
  signal: AbortSignal,
): Promise<string[]> {
  const family = [umbrella, ...parts].map(({ Id }) => Id);
  const enabled = parts.filter((part) => part.UnitFileState === "enabled").map(({ Id }) => Id);
  const parents = await showProperty("WantedBy", enabled, signal);
  return enabled.filter((_, index) =>
    unitsIn(parents[index] ?? "").some((name) => name.endsWith(".target") && !family.includes(name))
  );
}
