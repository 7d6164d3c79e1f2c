/** Asks on the terminal for the values that the old files lack. */
import type { Imported } from "../../import/import.ts";
import type { Answers, Machine } from "../../import/result/answers.ts";
import type { Gap } from "../../import/result/finish.ts";
import { AnswerError, ImportError } from "../../import/tree/item.ts";
import { askLine, printError } from "../base/output.ts";
import { machineOf } from "../init/answers.ts";
import { FENCE_AGENT_FORM, type FenceAgentAnswer, fenceAgentOf } from "../init/fence_option.ts";

/** Reads `NAME=ADDRESS,ADDRESS`. */
export function serverOf(text: string): Machine {
  const { name, hosts } = machineOf(text);
  return { name, addresses: hosts };
}

/**
 * Reads the values of `--fence-agent`.
 *
 * @throws {ImportError} if one is malformed
 */
export function fenceAgentsOf(texts: readonly string[]): FenceAgentAnswer[] {
  return texts.map((text) => {
    const agent = fenceAgentOf(text);
    if (agent === undefined) throw new AnswerError("--fence-agent", FENCE_AGENT_FORM);
    return agent;
  });
}

/** Asks about each gap until the answer is valid or empty, and returns the final result. */
export function askForGaps(run: (answers: Answers) => Imported, given: Answers): Imported {
  let answers = given;
  let result = run(answers);
  if (result.hasFailed) return result;
  const skipped = new Set<string>();
  if (result.gaps.length > 0) {
    printError("The old files lack some values. To leave one open, press Enter.");
  }
  for (let gap; (gap = result.gaps.find((each) => !skipped.has(questionFor(each))));) {
    const question = questionFor(gap);
    const typed = askLine(`${question}: `);
    if (typed === "") skipped.add(question);
    else {
      try {
        const next = withAnswer(answers, gap, typed);
        [result, answers] = [run(next), next];
      } catch (error) {
        if (!(error instanceof ImportError)) throw error;
        printError(`  ${error instanceof AnswerError ? error.reason : error.message}`);
      }
    }
  }
  return result;
}

function questionFor(gap: Gap): string {
  switch (gap.kind) {
    case "name":
      return gap.addresses.length > 0
        ? `Host name of the node with the address ${gap.addresses.join(", ")}`
        : `Host name and addresses of ${gap.origin}, as NAME=IP,IP`;
    case "links":
      return `Addresses of ${gap.node}, one for each network, as IP,IP`;
    case "server":
      return "Host name and addresses of another server, as NAME=IP,IP";
    case "quorum":
      return "Two nodes cannot distinguish a failure from a network partition.\n" +
        "Enter a witness as NAME=IP,IP (the safest), the path of a fencing program,\n" +
        'or "survivor" to accept split brain';
    case "size":
      return `Size of volume ${gap.volume}, as printed by "blockdev --getsize64 ${gap.oldDevice}"`;
  }
}

function withAnswer(answers: Answers, gap: Gap, typed: string): Answers {
  const { servers = [], sizes = [], witness } = answers;
  switch (gap.kind) {
    case "size":
      return { ...answers, sizes: [...sizes, `${gap.volume}=${typed}`] };
    case "quorum":
      if (typed === "survivor") return { ...answers, survivor: true };
      return { ...answers, ...typed[0] === "/" ? { fence: typed } : { witness: serverOf(typed) } };
    case "server":
      return { ...answers, servers: [...servers, serverOf(typed)] };
    default: {
      const machine = gap.kind === "name"
        ? { ...serverOf(typed), replaces: gap.node }
        : serverOf(`${gap.node}=${typed}`);
      return gap.witness && (witness === undefined || witness.name === gap.node)
        ? { ...answers, witness: machine }
        : { ...answers, servers: [...servers, machine] };
    }
  }
}
