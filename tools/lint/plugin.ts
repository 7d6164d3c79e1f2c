/**
 * The lint plugin `bascule`, which deno.json loads. It contains the rules that are specific to this
 * repository.
 *
 * @module
 */

import { lengthRule } from "./length.ts";
import { ffiRule, pureRule } from "./pure.ts";

const plugin: Deno.lint.Plugin = {
  name: "bascule",
  rules: { pure: pureRule, ffi: ffiRule, length: lengthRule },
};
export default plugin;
