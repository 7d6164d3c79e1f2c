/** Finds out why a boot would start a unit. */
import { showProperty, showUnit, unitsIn, type UnitState } from "./systemctl.ts";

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
