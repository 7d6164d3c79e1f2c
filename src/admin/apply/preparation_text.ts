/** Describes the steps that prepare a node for the services of a new group. */
import { formatBytes, listed } from "../../base/format.ts";
import type { AccountAdditions, NewAccount, PreparationWork, Renumbering } from "./blueprint.ts";

/** A mail server may have thousands of users. `--json` prints all of them. */
const MAX_NAMED = 12;

/** Joins names, and counts those beyond a limit. */
export function abridged(names: readonly string[], limit = MAX_NAMED): string {
  if (names.length <= limit + 1) return listed(names);
  return listed([...names.slice(0, limit), `${names.length - limit} more`]);
}

/** A directory such as /etc/postfix stands for its files, unless many services share it. */
export function placeOf(path: string): string {
  return /^\/etc\/(?!(systemd|default|sysconfig|pam\.d|ssl|pki|security|apparmor\.d|init\.d|cron\.\w+)\/)[^/]+/
    .exec(path)?.[0] ?? path;
}

/** Lists changes of ids, as in `user ntp from 104 to 999`. */
export function describeRenumberings(renumberings: readonly Renumbering[]): string {
  return listed(
    renumberings.map(({ kind, name, from, to }) => `${kind} ${name} from ${from} to ${to}`),
  );
}

/** The way out if the accounts that collide have nothing to do with the services. */
export function exceptionAdvice(claimants: readonly string[]): string {
  return "If the services do not need these accounts, as with an administrator's, give the group " +
    `the key compare_except = [${claimants.map((it) => JSON.stringify(it)).join(", ")}]`;
}

/** Describes a step in the imperative. */
export function describePreparation(step: PreparationWork): string {
  switch (step.action) {
    case "renumber-accounts":
      if (step.renumberings.length === 0) {
        return `restart ${listed(step.restarts)}, which an interrupted run has stopped`;
      }
      return `renumber ${describeRenumberings(step.renumberings)}, including their files` +
        (step.restarts.length > 0 ? `, and restart ${listed(step.restarts)}` : "");
    case "create-accounts":
      return describeAdditions(step);
    case "install-packages":
      return step.packages.length === 0
        ? "finish the interrupted installation of packages"
        : `install ${listed(step.packages)}, without starting or enabling a service`;
    case "copy-service-files":
      return `copy the services' configuration from ${listed(step.origins)}` +
        (step.places.length > 0 ? ` (${abridged(step.places)})` : "") +
        (step.trees ?? []).map(({ path, bytes }) => `, and all of ${path} (${formatBytes(bytes)})`)
          .join("") +
        (step.overwrites.length > 0
          ? `, and set aside the locally changed ${listed(step.overwrites)}`
          : "");
  }
}

function describeAdditions({ users, groups, memberships, passwords }: AccountAdditions): string {
  const created = (noun: string, all: readonly NewAccount[]) =>
    all.length === 0 ? [] : `create the ${noun}${all.length > 1 ? "s" : ""} ` +
      abridged(all.map(({ name, id }) => `${name} (${id})`));
  const members = memberships.map(({ user, group }) => `${user} to ${group}`);
  return [
    created("user", users),
    created("group", groups),
    members.length > 0 ? `add ${abridged(members)}` : [],
    passwords.length > 0 ? `copy the password of ${abridged(passwords)}` : [],
  ].flat().join("; ");
}
