/**
 * Recognizes the mail transfer agents whose `sendmail` only queues a message for a daemon. A null
 * client such as msmtp delivers a message itself, and is therefore not listed.
 */
import { basename, dirname, join } from "node:path";
import { allPids, readFromProcess } from "../../os/process/process.ts";
import { boundedQuery } from "../process/bounded_query.ts";
import { runCommand } from "../process/child.ts";

/** The time limit for finding the daemon, in milliseconds. */
const TIMEOUT_MS = 5_000;
const queries = new Map<string, () => Promise<boolean>>();

/** The mail transfer agent behind a `sendmail` program. */
export interface MailTransport {
  readonly name: string;
  /** The directory of its queue. */
  readonly queue: string;
  /** The directory in which `sendmail` leaves a message. */
  readonly intake: string;
  /** Matches a command or a script that starts its daemon. */
  readonly starter: RegExp;
  /** Whether its `sendmail` makes one attempt itself, which only the daemon would repeat. */
  readonly triesOnce: boolean;
  /** Whether a daemon processes the queue that this machine shows now. */
  isRunning(): Promise<boolean>;
}

/** Returns null if the program is missing, or is not known to depend on a daemon. */
export async function transportOf(
  sendmail: string,
  signal: AbortSignal,
): Promise<MailTransport | null> {
  const program = await realPath(sendmail);
  if (program === null) return null;
  if (/^exim/.test(basename(program))) return await exim(program, signal);
  if (!/^sendmail(\.postfix)?$/.test(basename(program))) return null;
  const postconf = await realPath(join(dirname(program), "postconf"));
  return postconf === null ? null : await postfix(postconf, signal);
}

/** Each instance of Postfix has its own queue, and `sendmail` uses that of the default instance. */
async function postfix(postconf: string, signal: AbortSignal): Promise<MailTransport> {
  // Without the option, postconf fails on a node that lacks the address in inet_interfaces.
  const command = [postconf, "-o", "inet_interfaces=", "-hx", "queue_directory"];
  const queue = await queueFrom(command, signal);
  return {
    name: "Postfix",
    queue,
    intake: `${queue}/maildrop`,
    starter: /(^|[\s/:=])post(fix|multi)\b(?![-/])/,
    triesOnce: false,
    isRunning: bounded(queue, () => hasMaster(queue)),
  };
}

/** The pid file outlives the daemon, which works in the directory of its queue. */
async function hasMaster(queue: string): Promise<boolean> {
  // An agent without root cannot read the file. It must not hold back its messages for ever.
  const text = await Deno.readTextFile(`${queue}/pid/master.pid`)
    .catch((error) => error instanceof Deno.errors.PermissionDenied ? null : "");
  if (text === null) return true;
  const pid = Number(text);
  if (await textOf(`/proc/${pid}/comm`) !== "master\n") return false;
  const stat = (path: string) => Deno.stat(path).catch(() => null);
  const [own, its] = [await stat(queue), await stat(`/proc/${pid}/cwd`)];
  return its === null || its.dev === own?.dev && its.ino === own.ino;
}

async function exim(program: string, signal: AbortSignal): Promise<MailTransport> {
  const queue = await queueFrom([program, "-bP", "spool_directory"], signal);
  return {
    name: "Exim",
    queue,
    intake: `${queue}/input`,
    starter: /(^|[\s/:=])exim4?\b(?![-/])/,
    triesOnce: true,
    isRunning: bounded(queue, hasEximDaemon),
  };
}

async function hasEximDaemon(): Promise<boolean> {
  const network = (pid: number) => Deno.readLink(`/proc/${pid}/ns/net`).catch(() => null);
  const own = await network(Deno.pid);
  for (const pid of allPids()) {
    if (!(await textOf(`/proc/${pid}/comm`)).startsWith("exim")) continue;
    if (!/\0-(bdf?|q[a-z]*\d\w*)\0/.test(await readFromProcess(pid, "cmdline"))) continue;
    // The daemon of a container or a rehearsal has another queue.
    if ((await network(pid) ?? own) === own) return true;
  }
  return false;
}

/** A queue on a frozen volume is not processed, and must block at most one thread. */
function bounded(queue: string, ask: () => Promise<boolean>): () => Promise<boolean> {
  if (!queries.has(queue)) queries.set(queue, boundedQuery(ask, false, () => TIMEOUT_MS));
  return queries.get(queue)!;
}

function textOf(path: string): Promise<string> {
  return Deno.readTextFile(path).catch(() => "");
}

async function queueFrom(command: string[], signal: AbortSignal): Promise<string> {
  let path: string | undefined;
  const { text } = await runCommand({
    command,
    environment: {},
    awaitsOutput: true,
    onLine: (line, from) => {
      if (from === "stdout") path ??= /^(?:\w+ = )?(\/.*?)\/*$/.exec(line)?.[1];
    },
  }, signal);
  if (path === undefined) throw new Error(`cannot find the mail queue: ${text}`);
  return path;
}

function realPath(path: string): Promise<string | null> {
  return Deno.realPath(path).catch(() => null);
}
