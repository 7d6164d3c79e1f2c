/** Finds the Compose program, and uses it to read a project and to create its containers. */

import { basename, dirname } from "node:path";
import type { ComposeResource } from "../../config/types.ts";
import { ignoreMissing } from "../../os/best_effort.ts";
import { findEngine } from "../kinds/container_engine.ts";
import { findProgram } from "../process/program.ts";
import { call } from "./engine.ts";
import { type Dialect, type Project, projectOf } from "./project.ts";

/** A project, and the program that has read it. */
export interface Loaded extends Project {
  /** The program, with the options that select the project. */
  readonly command: readonly string[];
  readonly dialect: Dialect;
  /** The variables that the files use without a default, and that have no value. */
  readonly unset: readonly string[];
}

/** Reads the project's files. Rejects with the reason and the fix. */
export async function loadProject(config: ComposeResource, signal: AbortSignal): Promise<Loaded> {
  const { name, files } = config;
  for (const file of files) {
    if ((await Deno.stat(file).catch(ignoreMissing))?.isFile) continue;
    throw new Error(
      `cannot find the Compose file ${file}. Create it, or run "bascule apply" on a ` +
        "node that has it",
    );
  }
  const { program, version } = await findCompose(config, signal);
  const dialect = /podman-composer? version/.test(version)
    ? "podman"
    : /docker-compose version 1\./.test(version)
    ? "docker-1"
    : "docker";
  const command = [...program, "-p", name, ...files.flatMap((file) => ["-f", file])];
  // The podman-compose of Debian 12 has no "config", but prints the result of merging two files.
  const isOld = /podman-composer? version:? +1\.0\.[0-3]\b/.test(version);
  const words = isOld ? ["-f", files.at(-1)!, "--dry-run", "ps"] : ["config"];
  const { code, text, stdout, stderr } = await call([...command, ...words], signal, inside(config));
  if (code !== 0) throw new Error(`cannot read ${files.join(" with ")}: ${text}`);
  const { parseYaml } = await import("./yaml.ts");
  const source = isOld ? /^ \{$[^]*?^\}$/m.exec(stdout)?.[0] ?? "" : stdout;
  const model = parseYaml(source);
  const unset = Array.from(stderr.matchAll(/The \W*(\w+)\W* variable is not set/g), (it) => it[1]!);
  return { ...projectOf(name, model, dialect), command, dialect, unset: [...new Set(unset)] };
}

/** Compose runs in the project's directory, where some versions look for `.env`. */
export function inside({ files }: ComposeResource): { directory: string } {
  return { directory: dirname(files[0]!) };
}

async function findCompose(
  config: ComposeResource,
  signal: AbortSignal,
): Promise<{ program: readonly string[]; version: string }> {
  const engine = findEngine(config);
  const isPodman = basename(engine).includes("podman");
  const usual = isPodman
    ? [["podman-compose", "--podman-path", engine], [engine, "compose"]]
    : [[engine, "compose"], ["docker-compose"]];
  for (const program of config.command ? [config.command] : usual.filter(isInstalled)) {
    const { code, text, stdout, stderr } = await call([...program, "version"], signal);
    if (code === 0) return { program, version: `${stdout}\n${stderr}` };
    if (config.command) throw new Error(`${text}. Correct the resource's command`);
  }
  throw new Error(
    `cannot find a working Compose program for ${engine}. Install ` +
      `${isPodman ? "podman" : "docker"}-compose, or set the resource's engine or command`,
  );
}

function isInstalled([program]: readonly string[]): boolean {
  try {
    findProgram(program!, Deno.env.get("PATH") ?? "/usr/bin:/bin");
    return true;
  } catch {
    return false;
  }
}
