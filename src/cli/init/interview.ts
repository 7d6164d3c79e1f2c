/** The questions of `init`. After an invalid answer, only that question is asked again. */
import { CommandError } from "../../base/exit.ts";
import { printError, writeText } from "../base/output.ts";
import { ownAddresses } from "../../admin/own_addresses.ts";
import { answerErrors, type Answers, DEFAULT_NAME } from "./answers.ts";
import { endpointFor, probeServices } from "./endpoint.ts";
import { isMysql, MYSQL_ADVICE } from "./monitoring.ts";
import { sizeThatFits } from "./own_disk.ts";
import { gatewayOf } from "../../admin/host_checks/gateway.ts";

/** The maximum length of a line of terminal input. See termios(3). */
const LINE_BYTES = 4096;

interface Question {
  readonly text: string;
  /** Whether the question still applies after the earlier answers. By default, it does. */
  readonly applies?: (answers: Answers) => boolean;
  readonly warning?: (answers: Answers) => string | undefined;
  /** The default answer, which is used if the user only presses Enter. */
  readonly proposal?: (answers: Answers) => Promise<string | undefined> | string | undefined;
  /** "none" skips the question, and so does Enter if there is no proposal. */
  readonly optional?: true;
  /** What that records, if a missing answer would otherwise be filled in later. */
  readonly none?: Partial<Answers>;
  readonly parse: (typed: string, answers: Answers) => Partial<Answers>;
}

const wordsOf = (typed: string) => typed.split(/[\s,]+/).filter((word) => word !== "");
const oneMoreServer = (typed: string, { servers }: Answers) => ({ servers: [...servers, typed] });
const isPair = ({ servers, witnessNode }: Answers) =>
  servers.length === 2 && witnessNode === undefined;
const hasVolume = ({ disks }: Answers) => disks.length > 0;

const QUESTIONS: readonly Question[] = [{
  text: "Name of the cluster",
  proposal: () => DEFAULT_NAME,
  parse: (cluster) => ({ cluster }),
}, {
  text:
    "\nEnter each node as its host name and its address on each network. Two networks are recommended.\n" +
    "List them in the same order for every node. Example: node1=192.0.2.1,198.51.100.1\nThis server",
  proposal() {
    const own = ownAddresses().slice(0, 2);
    return own.length === 0 ? undefined : `${Deno.hostname()}=${own.join(",")}`;
  },
  parse: oneMoreServer,
}, {
  text: "The other server",
  parse: oneMoreServer,
}, {
  text: "The witness, a small machine that votes and holds no data",
  applies: isPair,
  optional: true,
  parse: (witnessNode) => ({ witnessNode }),
}, {
  text: "A third server",
  applies: isPair,
  optional: true,
  parse: oneMoreServer,
}, {
  text:
    "\nA two-node cluster cannot distinguish a failed node from a network partition. Enter a fence agent\n" +
    "for each node, separated by a space, in the form node1=ipmilan,ip=203.0.113.1,password=@/etc/FILE.\n" +
    'Or enter the path of a program that powers off the node named in its argument. Or enter "survivor"\n' +
    "to accept split brain: in a partition, both nodes run the services, and the writes of one are lost.\n" +
    "Fence agents, path of the fencing program, or survivor",
  applies: isPair,
  parse: (typed) =>
    typed === "survivor"
      ? { survivor: true }
      : /^[^/]+=/.test(typed)
      ? { fenceAgents: typed.split(/\s+/) }
      : { fence: typed },
}, {
  text: "\nDevice or file for a replicated volume (nothing is written to it yet)",
  optional: true,
  parse: (disk) => ({ disks: [disk] }),
}, {
  text: "Device or file on the other server",
  applies: hasVolume,
  proposal: ({ disks }) => disks[0],
  parse: (disk, { disks }) => ({ disks: [...disks, disk] }),
}, {
  text: "Size of the volume, for example 20GiB",
  applies: hasVolume,
  proposal: sizeThatFits,
  parse: (size) => ({ size }),
}, {
  text: "Without a mount point, the data of the services are found and moved to the volume.\n" +
    "Mount point of the volume",
  applies: hasVolume,
  optional: true,
  parse: (mount) => ({ mount }),
}, {
  text: "\nServices in start order, for example nginx or lsb:apache2",
  optional: true,
  // Split only at whitespace, because the arguments of Heartbeat scripts may contain commas.
  parse: (typed) => ({ services: typed.split(/,?\s+/) }),
}, {
  text: "Virtual IP address for clients, for example 192.0.2.3/24",
  optional: true,
  parse: (typed) => ({ addresses: wordsOf(typed) }),
}, {
  text: "\nThe services can move to the server that still reaches the gateway.\n" +
    'Address to ping, or "none"',
  applies: ({ addresses }) => gatewayOf(addresses) !== undefined,
  proposal: ({ addresses }) => gatewayOf(addresses),
  optional: true,
  parse: (typed) => ({ ping: wordsOf(typed) }),
}, {
  text:
    "\nThe other nodes can test that clients are served, at tcp://ADDRESS:PORT or at a URL such as\n" +
    "http://ADDRESS/ or smtp://ADDRESS. With a URL, the service is also restarted if it hangs.\n" +
    'Endpoint, or "none"',
  applies: ({ addresses }) => addresses.length > 0,
  warning: ({ services }) => services.some(isMysql) ? MYSQL_ADVICE : undefined,
  proposal: async (answers) => endpointFor(answers, await probeServices(answers)),
  optional: true,
  none: { endpoint: "none" },
  parse: (endpoint) => ({ endpoint }),
}, {
  text: "\nEvery node can serve a read-only dashboard, which has no login.\n" +
    "Networks that may read it, for example 192.0.2.0/24",
  optional: true,
  parse: (typed) => ({ dashboard: wordsOf(typed) }),
}, {
  text: "\nProblems can be reported to a mail address, which requires sendmail on every node,\n" +
    "or to slack=URL, ntfy=URL, alertmanager=URL or webhook=URL.\nWhere to report problems",
  optional: true,
  parse: (typed) => ({ notify: typed.split(/,?\s+/) }),
}];

/** Asks on the terminal for all answers except `file` and `paths`. */
export async function interview(given: Answers): Promise<Answers> {
  let answers = given;
  for (const question of QUESTIONS) {
    if (question.applies?.(answers) ?? true) answers = await ask(question, answers);
  }
  printError("");
  return answers;
}

async function ask(question: Question, answers: Answers): Promise<Answers> {
  const warning = question.warning?.(answers);
  if (warning !== undefined) printError(`\n${warning}`);
  const proposal = await question.proposal?.(answers);
  const hint = proposal !== undefined ? ` [${proposal}]` : question.optional ? " [none]" : "";
  for (let text = question.text;; text = text.split("\n").at(-1)!) {
    const typed = readAnswer(`${text}${hint}: `) || proposal;
    if (question.optional && (typed ?? "none") === "none") return { ...answers, ...question.none };
    if (typed === undefined) continue;
    const next = { ...answers, ...question.parse(typed, answers) };
    const mistakes = answerErrors(next);
    if (mistakes.length === 0) return next;
    for (const [why] of mistakes) printError(`  ${why}`);
  }
}

function readAnswer(question: string): string {
  writeText(Deno.stderr, question);
  const line = new Uint8Array(LINE_BYTES);
  const length = Deno.stdin.readSync(line);
  if (length === null) {
    throw new CommandError("\ninit: unexpected end of input. No files were written");
  }
  return new TextDecoder().decode(line.subarray(0, length)).trim();
}
