/** Generates the event reference, `docs/reference/events.md`, from the rules. */
import type { Explanation } from "../src/explanations/explanation.ts";
import { CHAPTERS } from "../src/explanations/rules.ts";

const OPENING = `# Event reference

Every entry in the event log (\`bascule events\`) and in the agent's log includes the name of a rule,
such as \`peer-dead\`. This page explains each rule and the action to take.
\`bascule explain RULE\` prints the same explanation.

An action marked **Immediately** means that a service is down or at risk. An action marked
**Within a day** means that the cluster still works but may be degraded. An event without an action
is informational. In commands, replace \`GROUP\`, \`VOLUME\` and \`NODE\` with the names from the
message.
`;

/** Returns the event reference as Markdown. */
export function messagesPage(): string {
  const chapters = Object.entries(CHAPTERS).map(([title, rules]) => {
    const rows = Object.entries<Explanation>(rules).map(([rule, { urgency, means, remedy }]) => {
      const when = urgency === "now" ? "Immediately" : "Within a day";
      return `| \`${rule}\` | ${means} | ${remedy === undefined ? "" : `**${when}:** ${remedy} `}|`;
    });
    return `## ${title}\n\n| Rule | Meaning | Action |\n| --- | --- | --- |\n${rows.join("\n")}\n`;
  });
  return [OPENING, ...chapters].join("\n");
}
