/**
 * A mutation is a small, exact change to production code that breaks a rule of the protocol. The
 * simulator must detect it. If it does not, a checker or a kind of fault is missing.
 */

import type { QuorumMode } from "../../src/config/types.ts";
import type { TimedFault } from "../../src/sim/faults/faults.ts";
import type { FaultName } from "../../src/sim/ground/fault_kinds.ts";
import type { Options } from "../../src/sim/ground/options.ts";
import type { Theme } from "../../src/sim/ground/themes.ts";

/** Replaces `before`, which the file must hold exactly once. */
export interface Patch {
  readonly file: string;
  readonly before: string;
  readonly after: string;
}

/**
 * A world that is designed to exercise a rule that random worlds rarely need. Its options override
 * the defaults.
 */
export interface DirectedWorld {
  readonly options: Partial<Options>;
  /** The faults to replay. If this is absent, they are generated from the options. */
  readonly faults?: readonly TimedFault[];
}

/** A change to production code, and the worlds or test that must detect it. */
export interface Mutation {
  /**
   * The rule's number in the protocol's list of mutations. Numbers above 100 are additions to that
   * list.
   */
  readonly number: number;
  readonly name: string;
  readonly patches: readonly Patch[];
  /** The number of worlds, starting at seed 1, within which the mutation must be detected. */
  readonly seeds: number;
  /**
   * If set, the mutation need not be detected. The text explains why no guarantee depends on the
   * rule.
   */
  readonly harmless?: string;
  /** Only worlds of this quorum mode are run; default: all. */
  readonly mode?: QuorumMode;
  /** Only worlds of this theme are run; default: those without one. */
  readonly theme?: Theme;
  /** Restricts the worlds to these kinds of fault, and makes them frequent. */
  readonly focus?: readonly FaultName[];
  /** A world that is run with different seeds, instead of random worlds. */
  readonly world?: DirectedWorld;
  /**
   * A test file that must fail, instead of a world. This is for code outside the simulator, and for
   * rules that other rules make redundant.
   */
  readonly test?: string;
}

/** Thrown when the code that a mutation changes is no longer what the mutation expects. */
export class StalePatch extends Error {
  override readonly name = "StalePatch";
}

/** The text of a file with a patch applied. Throws a {@linkcode StalePatch}. */
export function applyPatch(text: string, { file, before, after }: Patch): string {
  const parts = text.split(text.includes(before) ? before : ignoringLayout(before));
  if (parts.length !== 2) {
    throw new StalePatch(
      `${file} holds the following ${parts.length - 1} times, not once; ` +
        `update the mutation to match the current code:\n${before}`,
    );
  }
  if (before === after) throw new StalePatch(`${file}: a patch changes nothing:\n${before}`);
  return parts.join(after);
}

/** Throws a {@linkcode StalePatch} if the code that a mutation changes is no longer as it expects. */
export function checkPatches({ patches }: Mutation): void {
  const texts = new Map<string, string>();
  for (const patch of patches) {
    const { file } = patch;
    const text = texts.get(file) ??
      Deno.readTextFileSync(new URL(`../../${file}`, import.meta.url));
    texts.set(file, applyPatch(text, patch));
  }
}

/** Matches the code regardless of line breaks, trailing commas and comments between its lines. */
function ignoringLayout(code: string): RegExp {
  const tokens = code.replace(/^\s*\/\/.*|,(?=\s*[)\]}])/gm, "").match(/\w+|\S/g) ?? [];
  const gap = String.raw`(?:,(?=\s*[)\]}]))?(?:\s|//.*\n)*`;
  return new RegExp(tokens.map((token) => token.replace(/\W/, "\\$&")).join(gap));
}
