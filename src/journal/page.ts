/** The manual's page about the journal, made of the rules: `docs/reference/events.md`. */
import type { Explanation } from "./explanation.ts";
import { CHAPTERS } from "./rules.ts";

/** When a person should look, in words. */
export const URGENCIES: Readonly<Record<Explanation["urgency"], string>> = {
  none: "nothing to do",
  soon: "look within a day",
  now: "look at once",
};

const OPENING = `# Messages

Each line of the journal (\`bascule events\`) and of the log names the rule that it is written
under. \`bascule explain --rule RULE\` says the same as this page. **Now** means look at once,
**soon** within a day; where neither stands there is nothing to do.
`;

/** The whole page. */
export function messagesPage(): string {
  const chapters = Object.entries(CHAPTERS).map(([title, rules]) => {
    const rows = Object.entries<Explanation>(rules).map(([rule, { urgency, means, mend }]) => {
      const when = urgency === "none" ? "" : `**${urgency === "now" ? "Now" : "Soon"}**: `;
      return `| \`${rule}\` | ${means}${mend === undefined ? "" : ` ${when}${mend}`} |`;
    });
    return `## ${title}\n\n| rule | what it means |\n| --- | --- |\n${rows.join("\n")}\n`;
  });
  return [OPENING, ...chapters].join("\n");
}
