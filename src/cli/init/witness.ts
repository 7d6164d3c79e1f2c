/** `bascule init --witness`: this machine becomes the witness that the cluster's file names. */
import { parseKeys } from "../../config/secrets/key_file.ts";
import { parseConfig } from "../../config/parse.ts";
import { formatProblem, type Problem } from "../../config/syntax/problem.ts";
import type { Config, NodeConfig } from "../../config/types.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { statIfThere } from "../base/new_file.ts";
import { type GlobalOptions, openConfig } from "../base/options.ts";
import { askLine, printLine } from "../base/output.ts";
import { ownAddresses } from "../base/own_addresses.ts";
import { shellLine } from "../base/shell_line.ts";
import { lastWords, SSH_FAILED, type SshOptions, startOn } from "../base/ssh.ts";
import { DEFAULT_PORT, nodeTable } from "./answers.ts";
import { witnessSteps } from "./next_steps.ts";
import { checkKey, checkRoom, nodeHere, reportLacks, writeFiles } from "./this_machine.ts";

type Options = GlobalOptions & SshOptions & { readonly from: string | undefined };

/** A login shell may greet before it. */
const BEGIN = "bascule: the file begins";

/** Exit code 0 when only the agent's start is left; otherwise throws a {@link CommandError}. */
export async function becomeWitness(options: Options): Promise<number> {
  if (options.from !== undefined || statIfThere(options.config) === undefined) {
    await fetchFiles(options);
  }
  const config = openConfig(options);
  const here = witnessHere(config, options);
  const { keyFile, name } = config.cluster;
  if (statIfThere(keyFile) === undefined) {
    throw new CommandError(
      `${keyFile}: no such file; copy it from a server, with scp -p`,
      EXIT.usage,
    );
  }
  checkKey(keyFile);
  printLine(`this machine is ${here.name}, witness of cluster ${name}`);
  await reportLacks(config, here);
  for (const line of witnessSteps(config, here)) printLine(line);
  return EXIT.done;
}

async function fetchFiles(options: Options): Promise<void> {
  const file = options.config;
  checkRoom(file);
  const host = options.from ??
    (Deno.stdin.isTerminal()
      ? askLine("A server of the cluster, for ssh to fetch file and key: ")
      : "");
  if (host === "") {
    throw new CommandError(
      `${file}: no such file; copy file and key from a server, or let ssh fetch them with --from HOST`,
      EXIT.usage,
    );
  }
  const bad = (path: string, problems: readonly Problem[]) =>
    new CommandError(
      problems.map((each) => formatProblem(`${host}:${path}`, each)).join("\n"),
      EXIT.usage,
    );
  const text = await readOn(host, file, options);
  const { config, problems } = parseConfig(text, file, options.paths);
  if (config === undefined) throw bad(file, problems);
  witnessHere(config, options);
  const { keyFile } = config.cluster;
  const key = await readOn(host, keyFile, options);
  const read = parseKeys(key);
  if (read.keys === undefined) throw bad(keyFile, read.problems);
  if (statIfThere(keyFile) !== undefined) {
    checkKey(keyFile);
    if (Deno.readTextFileSync(keyFile) !== key) {
      throw new CommandError(
        `${keyFile}: is not the key of ${host}, and is left as it is; move it away`,
      );
    }
  }
  writeFiles(config, text, key);
}

async function readOn(host: string, path: string, options: SshOptions): Promise<string> {
  const child = startOn(host, ["sh", "-c", `echo ${BEGIN} && cat "$0"`, path], options);
  await child.stdin.close();
  const { code, stdout, stderr } = await child.output();
  const decoder = new TextDecoder();
  if (code === 0) return decoder.decode(stdout).replace(new RegExp(`^.*?${BEGIN}\n`, "s"), "");
  const mend = code === SSH_FAILED
    ? `it has to be up, and to let a key in: ${shellLine("ssh-copy-id", host)}`
    : "say bascule init there first, and log in as root or give --sudo";
  throw new CommandError(`${host}: ${lastWords(decoder.decode(stderr))}; ${mend}`);
}

function witnessHere(config: Config, options: GlobalOptions): NodeConfig {
  const here = nodeHere(config, options);
  if (here?.witness) return here;
  const lines = here === undefined ? howToJoin(config) : [
    `this machine is ${here.name}, a server; say this on a third machine`,
  ];
  throw new CommandError(`${config.file}: ${lines.join("\n")}`, EXIT.usage);
}

/** Who votes is for the servers to say, not for a machine that would like to. */
function howToJoin({ nodes, cluster }: Config): string[] {
  const former = nodes.find(({ witness }) => witness)?.name;
  const links = nodes[0]!.links.filter((link) => "host" in link);
  const own = ownAddresses().slice(0, links.length);
  const table = nodeTable(Deno.hostname(), own, links[0]?.port ?? DEFAULT_PORT);
  return [
    "no witness has the name or an address of this machine; add it to the file on the servers" +
    (former === undefined ? ":" : `, in place of ${former}:`),
    ...[...table, "witness = true"].map((line) => `  ${line}`),
    ...(cluster.quorum === "majority" ? [] : [
      'Write quorum = "majority" too, remove any fence, stop both agents, and start them with that file.',
    ]),
    "Then say this again with the new file, start the agent here, and on a server: bascule config push",
  ];
}
