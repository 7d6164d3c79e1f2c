/** Generates the reference of problem codes, `docs/reference/problems.md`. */
import type { CodeInfo } from "../../explanations/code_info.ts";
import { CODES } from "../../explanations/problem_codes.ts";
import { limitText } from "./time_limits.ts";

const OPENING = `# Problem reference

\`bascule status\`, \`bascule health\`, the dashboard, notifications and metrics identify each problem
by one of these codes. Codes never change, but later versions may add more.
[Monitoring](../operate/monitoring.md#health) explains the verdict and the severities. The remedy depends on
the state of the cluster, so \`bascule health\` shows it with each problem.
\`bascule explain CODE\` prints the entry of a code.

A *planned* problem counts for the verdict, but is not an alarm until it exceeds its
[time limit](../operate/monitoring.md#time-limits). Other problems are also marked as planned while an agent
is starting or shutting down.

| Code | Severity | Stops \`bascule update\` | Meaning |
| --- | --- | --- | --- |
`;

const STOPS_UPDATE = {
  stops: "yes",
  acknowledgeable: "unless acknowledged",
  waits: "until it ends",
  ignores: "no",
} as const;

/** The severity of a code with its time limit, as in "warning, planned for 5 minutes". */
export function severityText({ severity, planned, limit }: CodeInfo): string {
  const duration = limit === undefined ? "" : ` for ${limitText(limit)}`;
  return `${severity}${planned ? ", planned" : ""}${duration}`;
}

/** Returns the whole page. */
export function problemsPage(): string {
  return OPENING +
    Object.entries(CODES).map(([code, info]) =>
      `| \`${code}\` | ${severityText(info)} | ${
        STOPS_UPDATE[info.update]
      } | ${info.explanation} |\n`
    ).join("");
}
