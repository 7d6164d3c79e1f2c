/** Formats the verdict, the problems and the failover forecast for a terminal. */
import { sanitizeLogLine } from "../../base/log_line.ts";
import { acknowledgementText, apartFromAcknowledged } from "../../status/health/acknowledged.ts";
import { count } from "../../base/format.ts";
import { WIDTH, wrapped } from "../../base/wrapped.ts";
import type {
  ClusterHealth,
  Problem,
  Readiness,
  Remedy,
  SingleFailure,
  Step,
} from "../../status/health_types.ts";
import { evidenceLines } from "../../status/health/evidence_lines.ts";
import { noticeKinds } from "../../status/health/notices.ts";
import type { StatusDocument } from "../../status/types.ts";
import { rehearsedLines } from "../../status/rehearsal_status.ts";

/** Returns a line such as "DEGRADED: 2 problems (1 planned)". */
export function verdictLine({ verdict, problems }: ClusterHealth): string {
  const counted = problems.filter(({ severity }) => severity !== "info");
  const planned = counted.filter((each) => each.planned).length;
  const rest = apartFromAcknowledged(problems);
  if (counted.length === 0) return `${verdict}: no problems${rest}`;
  return `${verdict}: ${count(counted.length, "problem")}${
    planned ? ` (${planned} planned)` : ""
  }` + rest;
}

/** Returns the lines of a problem, beginning with an empty line. */
export function problemLines(problem: Problem): string[] {
  const { severity, code, since, planned, summary, details = [], consequence, remedies } = problem;
  const { acknowledged } = problem;
  const label = acknowledged ? "ACKNOWLEDGED" : severity.toUpperCase();
  const began = since === null ? "" : `, since ${since.replace(/\.\d+Z$/, "Z")}`;
  return [
    "",
    `${label} ${code}${planned ? " (planned)" : ""}${began}`,
    ...wrapped(summary, "  "),
    ...details.flatMap((line) => wrapped(sanitizeLogLine(line), "    ", "      ")),
    ...wrapped(consequence, "  "),
    ...acknowledged ? wrapped(sanitizeLogLine(acknowledgementText(acknowledged)), "  ") : [],
    ...remedies.flatMap((remedy, index) =>
      remedyLines(remedy, remedies.length === 1 ? "Action" : `Option ${index + 1}`)
    ),
  ];
}

/** Returns one line for each kind of notice. `bascule health` shows them in full. */
export function noticeLines(problems: readonly Problem[]): string[] {
  const lines = noticeKinds(problems).flatMap(({ label, code, text }) =>
    wrapped(sanitizeLogLine(text), `${label.toUpperCase()} ${code}: `)
  );
  return lines.length === 0 ? [] : [...lines, 'For the details, run "bascule health".'];
}

function remedyLines({ text, destroys, steps }: Remedy, label: string): string[] {
  const warning = destroys === null ? "" : ` (DESTROYS DATA on ${destroys})`;
  return [
    ...wrapped(text, `  ${label}${warning}: `, "    "),
    ...steps.flatMap((step, index) => stepLines(step, `    ${index + 1}. `)),
  ];
}

function stepLines({ node, text, command }: Step, number: string): string[] {
  const indent = " ".repeat(number.length);
  if (command === null) return wrapped(`On ${node}: ${text}`, number, indent);
  const start = `${number}On ${node}, run:`;
  const line = `${start} ${command}`;
  if (line.length <= WIDTH) return [line];
  // The shell joins lines that end with a backslash, so the command can still be pasted.
  const lines: string[] = [];
  for (const word of command.match(/(?:'[^']*'|\\.|\S)+/g) ?? []) {
    const longer = `${lines.at(-1)} ${word}`;
    if (lines.length > 0 && longer.length + 2 <= WIDTH) lines[lines.length - 1] = longer;
    else lines.push(indent + word);
  }
  return [start, ...lines.join(" \\\n").split("\n")];
}

/** Returns lines that explain why a group cannot fail over, and which failures would stop it. */
export function forecastLines(document: StatusDocument, readiness: Readiness): string[] {
  const tests = [...evidenceLines(document, readiness), ...rehearsedLines(readiness)];
  return [...riskLines(readiness), ...tests.flatMap((line) => wrapped(line))];
}

function riskLines({ group, reason, stoppedBy, without, doubt }: Readiness): string[] {
  const losses = without === undefined
    ? []
    : wrapped(`${group} would fail over without ${without}`);
  if (doubt) {
    losses.push(...wrapped(sanitizeLogLine(`${group} might not work after a failover: ${doubt}`)));
  }
  if (stoppedBy.length === 0) return losses;
  return [
    ...losses,
    ...(reason === null ? [] : wrapped(`${group} cannot fail over: ${reason}`)),
    ...wrapped(`${group} would stop if one of these failed: ${stoppedBy.map(partName).join(", ")}`),
  ];
}

function partName({ kind, node, name }: SingleFailure): string {
  if (kind === "node") return `node ${node}`;
  return kind === "disk" ? `the disk of ${name} on ${node}` : `link ${name} of ${node}`;
}
