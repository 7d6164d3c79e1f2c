/** Explains a problem code, an event rule or a configuration key. This needs no running agent. */
import { allKeys, type KeyReference, keysNamed } from "../../config/key_reference.ts";
import type { CodeInfo } from "../../explanations/code_info.ts";
import type { Explanation } from "../../explanations/explanation.ts";
import { URGENCIES } from "../../explanations/explanation.ts";
import { type Code, CODES } from "../../explanations/problem_codes.ts";
import { RULES } from "../../explanations/rules.ts";
import { severityText } from "../../status/health/time_limits.ts";
import { wrapped } from "../../base/wrapped.ts";

/** The meanings of a name. `link-down`, for example, is both a problem code and an event rule. */
export interface Term {
  readonly name: string;
  readonly problem: CodeInfo | undefined;
  readonly rule: Explanation | undefined;
  readonly keys: readonly KeyReference[];
}

/** The term with this name, or undefined if the name has no meaning. */
export function findTerm(name: string): Term | undefined {
  const problem = Object.hasOwn(CODES, name) ? CODES[name as Code] : undefined;
  const rule = RULES.get(name);
  const keys = keysNamed(name);
  const isKnown = (problem ?? rule ?? keys[0]) !== undefined;
  return isKnown ? { name, problem, rule, keys } : undefined;
}

/** The names of all terms, for suggestions. */
export function termNames(): string[] {
  const keys = allKeys().flatMap(({ key }) => [key.split(".").at(-1)!, key]);
  const typed = keys.filter((key) => !key.includes("NAME"));
  return [...new Set([...Object.keys(CODES), ...RULES.keys(), ...typed])];
}

/** One paragraph for each meaning. */
export function termText({ name, problem, rule, keys }: Term): string {
  const paragraphs = keys.map(keyLines);
  if (rule !== undefined) paragraphs.unshift(ruleLines(name, rule));
  if (problem !== undefined) paragraphs.unshift(codeLines(name, problem));
  return paragraphs.map((lines) => lines.join("\n")).join("\n\n");
}

/** The output of `--json`. The keys of a rule have been released, and must not be renamed. */
export function termDocument({ name, problem, rule, keys }: Term): object {
  const document: Record<string, unknown> = {};
  if (rule !== undefined) {
    const { urgency, means, remedy = null } = rule;
    Object.assign(document, { rule: name, urgency, means, mend: remedy });
  }
  if (problem !== undefined) {
    document.problem = { code: name, severity: problem.severity, means: problem.explanation };
  }
  if (keys.length > 0) document.keys = keys;
  return document;
}

function codeLines(code: string, info: CodeInfo): string[] {
  return paragraph(`Problem ${code} (${severityText(info)})`, [
    info.explanation,
    'While the problem lasts, "bascule health" shows its cause and what to do.',
  ]);
}

function ruleLines(name: string, { urgency, means, remedy }: Explanation): string[] {
  const action = remedy === undefined ? "." : `: ${remedy}`;
  return paragraph(`Event ${name}`, [means, URGENCIES[urgency] + action]);
}

function keyLines({ key, kinds, description }: KeyReference): string[] {
  const scope = kinds.length === 0 ? "" : ` (kind ${kinds.join(", ")})`;
  return paragraph(`Configuration key ${key}${scope}`, description.split("\n\n"));
}

function paragraph(title: string, texts: readonly string[]): string[] {
  return [...wrapped(title, "", "    "), ...texts.flatMap((text) => wrapped(text, "  "))];
}
