/**
 * Every kind of problem, with its severity, its meaning for the commands and its explanation. The
 * metrics and the reference page docs/reference/problems.md are made from this table. A code is never
 * renamed or reused.
 *
 * @module
 */
import type { CodeInfo, Meaning, Trait } from "./code_info.ts";
import { GROUP_CODES } from "./group_codes.ts";
import { NODE_CODES } from "./node_codes.ts";
import { VOLUME_CODES } from "./volume_codes.ts";

const TABLE = { ...NODE_CODES, ...GROUP_CODES, ...VOLUME_CODES };

/** The code of a problem that this version reports. */
export type Code = keyof typeof TABLE;

/** All codes. Among problems of one severity, this order is also the order of the list. */
export const CODES: Readonly<Record<Code, CodeInfo>> = TABLE;

/** A newer agent may report a code that this version does not know. No command excuses it. */
const OF_NEWER_VERSION: Meaning = { update: "stops", apply: "waits", traits: [] };

/** Returns the meaning of a code that an agent has reported. */
export function meaningOf(code: string): Meaning {
  return Object.hasOwn(CODES, code) ? CODES[code as Code] : OF_NEWER_VERSION;
}

/** Whether the problems with this code have a trait. */
export function hasTrait(code: string, trait: Trait): boolean {
  return meaningOf(code).traits.includes(trait);
}
