/** Generates the reference of the state directory, `docs/reference/state-directory.md`. */
import { type Importance, STATE_SECTIONS, type StateEntry } from "../src/base/state_entries.ts";

const OPENING = `# State directory reference

Each node keeps its own state in the directory that \`state\` in
[\`[paths]\`](configuration.md#paths) specifies, by default \`/var/lib/bascule\`. Never copy this
directory to another node. Stop the agent before you delete or restore an entry.

| Kind | May it be deleted? | May it be restored from a backup? |
| --- | --- | --- |
KINDS
**Warning:** a node with an old \`voter.log\` has forgotten its later votes, and could let the cluster
treat old data as the newest. Follow
[Restoring a node](../repair/procedures.md#restoring-a-node-from-a-backup-or-snapshot).

\`bascule apply --release\` moves the entries that belong to the cluster into the subdirectory
\`released\`, so that a later agent does not take them for current. A name that ends with \`.new\` or \`~\`
is a temporary file, which may be deleted.
`;

const KINDS: Record<Importance, readonly [deletion: string, restore: string]> = {
  cache: ["Yes. The node rebuilds it, or the other nodes supply it.", "Yes, but it is not needed."],
  record: ["Yes, but its information is lost.", "Yes."],
  safeguard: ["Only if a message or a procedure requires it.", "Only with the whole machine."],
  vote: ["Only if a message or a procedure requires it.", "Never."],
};

const row = (...cells: readonly string[]) => `| ${cells.join(" | ")} |\n`;

/** Returns the whole page. */
export function statePage(): string {
  const kinds = Object.entries(KINDS).map(([kind, rules]) => row(kind, ...rules));
  const sections = Object.entries(STATE_SECTIONS).map(([title, entries]) =>
    `\n## ${title}\n\n` + row("Entry", "Content", "Written by", "Kind", "Belongs to") +
    row(...Array(5).fill("---")) +
    Object.entries<StateEntry>(entries).map(([name, { content, writer, importance, ofCluster }]) =>
      row(`\`${name}\``, content, writer, importance, ofCluster ? "cluster" : "node")
    ).join("")
  );
  return OPENING.replace("KINDS", kinds.join("")) + sections.join("");
}
