/** The lines of `bascule explain` that show what a group's services consist of. */
import { askAgent } from "../../api/client.ts";
import { CommandError } from "../../base/exit.ts";
import { count, listed } from "../../base/format.ts";
import { listenerText } from "../../resource/profile/conflicts.ts";
import type { Accounts, Profile } from "../../resource/profile/profile_types.ts";
import type { GroupComparison } from "../../status/comparison/types.ts";

/** A longer list is cut off. `--json` has all entries. */
const SHOWN = 20;

/** The profiles by group. There are none if the agent does not answer. */
export async function askProfiles(directory: string): Promise<Map<string, Profile>> {
  try {
    const profiles = await askAgent(directory, "GET", "/v1/profiles") as Record<string, Profile>;
    return new Map(Object.entries(profiles));
  } catch (error) {
    if (error instanceof CommandError) return new Map();
    throw error;
  }
}

export function profileLines({ node, changed, services, owners }: Profile): string[] {
  const accounts = ({ users, groups }: Accounts) => [
    ...listLine("users", users),
    ...listLine("groups", groups),
  ];
  const section = (title: string, lines: string[]) =>
    lines.length === 0 ? [] : [`    ${title}`, ...lines];
  return [
    `  profile    observed on ${node}, last changed at ${new Date(changed).toJSON()}`,
    ...services.flatMap((service) =>
      section(service.id, [
        ...listLine("units", service.units),
        ...listLine(
          "programs",
          service.programs.map((it) => `${it.path} ${it.script ?? ""}`.trim()),
        ),
        ...accounts(service),
        ...listLine("listens", service.listeners.map(listenerText)),
      ])
    ),
    ...section("owners of the files and homes on its mounts", accounts(owners)),
  ];
}

/** What the nodes compare for a group. */
export function comparedLines({ nodes, compared }: GroupComparison): string[] {
  if (compared === undefined) return [];
  const { paths, packages, users, groups, otherAccounts } = compared;
  return [
    `  compared   ${nodes.length > 1 ? `on ${listed(nodes)}` : "with no other node at present"}`,
    ...listLine("packages", packages),
    ...listLine("paths", paths),
    ...listLine("users", users),
    ...listLine("groups", groups),
    ...listLine(
      "also",
      otherAccounts > 0 ? [`${count(otherAccounts, "account")} of the profile`] : [],
    ),
  ];
}

/** One indented line with a label, or none if the list is empty. */
function listLine(label: string, entries: readonly string[]): string[] {
  const more = entries.length > SHOWN ? ` and ${entries.length - SHOWN} more` : "";
  // A service chooses these names, which must not control the terminal.
  const text = entries.slice(0, SHOWN).join(", ").replace(/\p{Cc}/gu, "?");
  return entries.length === 0 ? [] : [`      ${label.padEnd(9)} ${text}${more}`];
}
