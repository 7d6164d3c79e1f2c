/**
 * Compiles all functions to V8's bytecode at build time. The executable then starts sooner, and need
 * not compile the code of its first failover during the outage.
 *
 * V8 accepts bytecode only from the same build of Deno with the same flags, and otherwise parses the
 * script as usual. A cross-compiled executable therefore contains no bytecode.
 *
 * @module
 */
import { Script } from "node:vm";

/** The executable's flags. V8 would otherwise discard the bytecode of a failover after a few minutes. */
export const V8_FLAGS = "--no-flush-bytecode";
/** The place of the hash of V8's flags in the header of the bytecode (`SerializedCodeData`). */
const FLAGS_HASH = { start: 12, end: 16 } as const;

/** Returns the bytecode of each script, provided that this Deno accepts it. */
export async function codeCacheOf(
  chunks: ReadonlyMap<string, string>,
): Promise<ReadonlyMap<string, Uint8Array>> {
  const folder = await Deno.makeTempDir({ prefix: "bascule-bytecode-" });
  try {
    for (const [name, script] of chunks) await Deno.writeTextFile(`${folder}/${name}`, script);
    await runStep("compile", folder, `${V8_FLAGS},--no-lazy`);
    await runStep("adopt", folder, V8_FLAGS);
    const all = [...chunks.keys()].map((name) =>
      [name, Deno.readFileSync(`${folder}/${name}.bytecode`)] as const
    );
    return new Map(all.filter(([, bytecode]) => bytecode.length > 0));
  } finally {
    await Deno.remove(folder, { recursive: true });
  }
}

/** Each step needs a process of its own, because V8's flags cannot change while it runs. */
async function runStep(step: keyof typeof STEPS, folder: string, flags: string): Promise<void> {
  const options = [
    "--quiet",
    "--allow-all",
    "--no-config",
    "--no-code-cache",
    `--v8-flags=${flags}`,
  ];
  const { DENO_V8_FLAGS: _, ...environment } = Deno.env.toObject();
  const { success, stderr } = await new Deno.Command(Deno.execPath(), {
    args: ["run", ...options, import.meta.filename!, step, folder],
    clearEnv: true,
    env: { ...environment, NO_COLOR: "1" },
    stdin: "null",
  }).output();
  if (!success) throw new Error(`cannot compile to bytecode: ${new TextDecoder().decode(stderr)}`);
}

const STEPS = {
  compile: (script: string): Uint8Array => new Script(script).createCachedData(),

  /** `--no-lazy` affects only when functions are compiled, so the result is valid without it. */
  adopt(script: string, path: string): Uint8Array {
    const cachedData = Deno.readFileSync(path);
    const own = new Script("").createCachedData();
    cachedData.set(own.subarray(FLAGS_HASH.start, FLAGS_HASH.end), FLAGS_HASH.start);
    return new Script(script, { cachedData }).cachedDataRejected ? new Uint8Array() : cachedData;
  },
};

if (import.meta.main) {
  const [step, folder] = Deno.args as [keyof typeof STEPS, string];
  for (const { name } of [...Deno.readDirSync(folder)].filter(({ name }) => name.endsWith(".js"))) {
    const path = `${folder}/${name}.bytecode`;
    Deno.writeFileSync(path, STEPS[step](Deno.readTextFileSync(`${folder}/${name}`), path));
  }
}
