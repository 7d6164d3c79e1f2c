/** `bascule explain --rule`: explains a rule of the event log. It does not need a running agent. */
import { didYouMean } from "../../config/syntax/suggest.ts";
import { URGENCIES } from "../../journal/page.ts";
import { RULES } from "../../journal/rules.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { printLine } from "../base/output.ts";

/** Exit code 0; a rule that the program does not write throws a {@link CommandError}. */
export function runExplainRule(rule: string, json: boolean): number {
  const explanation = RULES.get(rule);
  if (explanation === undefined) {
    throw new CommandError(
      `the event log has no rule named ${rule}${didYouMean(rule, RULES.keys())}`,
      EXIT.usage,
    );
  }
  const { urgency, means, remedy } = explanation;
  // The JSON key `mend` is a released interface.
  if (json) printLine(JSON.stringify({ rule, urgency, means, mend: remedy ?? null }, null, 2));
  else {
    printLine(`${rule}: ${means}`);
    printLine(`  ${URGENCIES[urgency]}${remedy === undefined ? "" : `: ${remedy}`}`);
  }
  return EXIT.done;
}
