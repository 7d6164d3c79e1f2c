/**
 * Selects what the profiles of a group add to its comparison. It performs no I/O. Every holder of the
 * cluster key can send a profile, so only names that cannot be an option or a pattern are accepted.
 */
import { basename, resolve } from "node:path";
import type { GroupConfig } from "../../config/types.ts";
import { isGenericProgram } from "../process/generic_programs.ts";
import type { Accounts, Profile } from "../profile/profile_types.ts";

/** Returns the profile of a group or of one instance. */
export type ProfileOf = (group: string) => Profile | undefined;

/** An account that a profile names. */
export interface ObservedAccount {
  readonly kind: "user" | "group";
  readonly name: string;
  /** Whether a process of the group runs under it. */
  readonly runs: boolean;
  /** Whether it owns files that move between the nodes. */
  readonly owns: boolean;
}

/** The part of the profiles that is compared. */
export interface Observed {
  readonly units: readonly string[];
  /** Executables and scripts. */
  readonly programs: readonly string[];
  readonly accounts: readonly ObservedAccount[];
}

const LIMITS = { units: 32, programs: 64, accounts: 500 } as const;
const UNIT = /^(?!bascule[.@-])\w[\w:.@\\-]{0,240}\.(service|socket)$/;
const PROGRAM = /^\/(usr|s?bin|lib|opt|etc)\/[\w./@+-]{1,250}$/;
const ACCOUNT = /^(?!\d+$|root$)[\p{L}\w][\p{L}\w.@$+\\ -]{0,99}$/u;
const ENGINE = /^(docker|podman|conmon|systemd-nspawn)$/;

/** @param partners the groups that run together with the instances, and may mount their files */
export function observedOf(
  instances: readonly GroupConfig[],
  partners: readonly GroupConfig[],
  profileOf: ProfileOf,
): Observed {
  const servicesOf = ({ name, resources }: GroupConfig) =>
    (profileOf(name)?.services ?? []).filter(({ id }) => resources.some((it) => it.id === id));
  const isContained = ({ programs }: ReturnType<typeof servicesOf>[number]) =>
    programs.some(({ path }) => ENGINE.test(basename(path)));
  const all = [...instances, ...partners];
  // The ids in a container belong to its image. Their names on the host are a coincidence.
  const hasContainer = all.flatMap(servicesOf).some(isContained) ||
    all.some(({ resources }) =>
      resources.some(({ kind }) => kind === "compose" || kind === "container")
    );
  const ownersOf = (groups: readonly GroupConfig[]) =>
    hasContainer ? [] : groups.flatMap(({ name }) => profileOf(name)?.owners ?? []);
  const services = instances.flatMap(servicesOf).filter((each) => !isContained(each));
  const programs = services.flatMap(({ programs }) => programs)
    .flatMap(({ path, script = "" }) => [path, script])
    .filter((path) => PROGRAM.test(path) && resolve(path) === path && !isGenericProgram(path));
  const units = services.flatMap(({ units }) => units).filter((unit) => UNIT.test(unit));
  const accounts = (["user", "group"] as const).flatMap((kind) => {
    const namesIn = (lists: readonly Accounts[]) =>
      distinct(lists.flatMap((each) => each[`${kind}s`]).filter((name) => ACCOUNT.test(name)));
    const [running, owning] = [namesIn(services), new Set(namesIn(ownersOf(all)))];
    return [...new Set([...running, ...namesIn(ownersOf(instances))])].slice(0, LIMITS.accounts)
      .map((name) => ({ kind, name, runs: running.includes(name), owns: owning.has(name) }));
  });
  return {
    units: distinct(units).slice(0, LIMITS.units),
    programs: distinct(programs).slice(0, LIMITS.programs),
    accounts,
  };
}

function distinct(names: readonly string[]): string[] {
  return [...new Set(names)].sort();
}
