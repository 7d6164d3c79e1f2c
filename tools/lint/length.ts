/**
 * The rule `bascule/length` limits functions of the program and its tools to 69 lines, so that a
 * reader can see a whole function at once. Tests are exempt, because each describes a complete
 * scenario. Comments are not counted. A second limit keeps packed lines from evading the first.
 *
 * @module
 */
import { linesOfCode, plainLines } from "../source_tree.ts";

/** The maximum length of a function, including its first and last line. */
export const MAX_LINES = 69;
/** The same, if a line counts once for each fact that it packs. */
const MAX_UNPACKED_LINES = 75;

const PROGRAM = /(^|\/)(src\/|tools\/|main\.ts$)/;
const TESTS = /(^|\/)tests\//;

export const lengthRule: Deno.lint.Rule = {
  create(ctx) {
    if (!PROGRAM.test(ctx.filename) || TESTS.test(ctx.filename)) return {};
    const measure = ({ range: [start, end] }: { readonly range: [number, number] }) => {
      const text = ctx.sourceCode.text.slice(start, end);
      const lines = plainLines(text);
      const unpacked = linesOfCode(text);
      if (lines <= MAX_LINES && unpacked <= MAX_UNPACKED_LINES) return;
      ctx.report({
        // Highlight only the first line, because the whole function would fill the screen.
        range: [start, start + text.indexOf("\n")],
        message: lines > MAX_LINES
          ? `function of ${lines} lines; the limit is ${MAX_LINES}`
          : `function of ${unpacked} lines when unpacked; the limit is ${MAX_UNPACKED_LINES}`,
        hint: "extract a self-contained part into a named function; packing lines does not help",
      });
    };
    return {
      FunctionDeclaration: measure,
      FunctionExpression: measure,
      ArrowFunctionExpression: measure,
    };
  },
};
