/** `bascule explain --rule`: explains a rule of the event log. It does not need a running agent. */
import { didYouMean } from "../../config/syntax/suggest.ts";
import { URGENCIES } from "../../explanations/page.ts";
import { RULES } from "../../explanations/rules.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { printLine } from "../base/output.ts";

/** Prints the explanation of a rule. Throws a {@link CommandError} if the rule is unknown. */
export function runExplainRule(rule: string, json: boolean): number {
  const explanation = RULES.get(rule);
  if (explanation === undefined) {
    throw new CommandError(
      `the event log has no rule named ${rule}${didYouMean(rule, RULES.keys())}`,
      EXIT.usage,
    );
  }
  const { urgency, means, remedy } = explanation;
  // The JSON key of the remedy has been released, and must not be renamed.
  if (json) printLine(JSON.stringify({ rule, urgency, means, mend: remedy ?? null }, null, 2));
  else {
    printLine(`${rule}: ${means}`);
    printLine(`  ${URGENCIES[urgency]}${remedy === undefined ? "" : `: ${remedy}`}`);
  }
  return EXIT.done;
}
