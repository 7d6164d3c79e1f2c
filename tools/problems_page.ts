/** Generates the reference of problem codes, `docs/reference/problems.md`. */
import { CODES } from "../src/explanations/problem_codes.ts";
import { severityText } from "../src/status/health/time_limits.ts";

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

/** Returns the whole page. */
export function problemsPage(): string {
  return OPENING +
    Object.entries(CODES).map(([code, info]) =>
      `| \`${code}\` | ${severityText(info)} | ${
        STOPS_UPDATE[info.update]
      } | ${info.explanation} |\n`
    ).join("");
}
