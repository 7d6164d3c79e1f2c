/** Replays a single world from its seed or from a file, and traces, shrinks or saves it. */
import { describeFault } from "../../sim/faults/faults.ts";
import { describeOptions } from "../../sim/ground/options.ts";
import { shrink } from "../../sim/shrink.ts";
import { simulate } from "../../sim/simulation.ts";
import { parseWorld, type SavedWorld, WorldFileError, worldLines } from "../../sim/world_file.ts";
import { count, formatSeconds } from "../../base/format.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { printLine } from "../base/output.ts";

const HOUR = 3_600_000;

export interface WorldOptions {
  readonly trace: boolean;
  readonly shrink: boolean;
  /** The file in which to save the world. */
  readonly save: string | undefined;
}

/** Reads a saved world. Throws a `CommandError` that says what is wrong with the file. */
export function readWorld(file: string): SavedWorld {
  try {
    return parseWorld(Deno.readTextFileSync(file), file);
  } catch (error) {
    if (error instanceof WorldFileError) throw new CommandError(error.message, EXIT.usage);
    const why = error instanceof Deno.errors.NotFound ? "no such file" : `${error}`;
    throw new CommandError(
      `${file}: ${why}. To save a world, use --seed N --save FILE`,
      EXIT.usage,
    );
  }
}

/**
 * Simulates one world. If `faults` is null, they are generated from the seed. Returns exit code 0
 * only if no guarantee was violated.
 */
export function runWorld(
  world: { readonly options: SavedWorld["options"]; readonly faults: SavedWorld["faults"] | null },
  { trace, shrink: shrinks, save }: WorldOptions,
): number {
  const { options } = world;
  printLine(describeOptions(options));
  const outcome = simulate(options, { trace: trace ? printLine : null, faults: world.faults });
  const { violation, simulated, answered, recovery, starts } = outcome;
  printLine(
    `1 seed, ${(simulated / HOUR).toFixed(1)} simulated hours, ` +
      `${outcome.faults.length} faults, ${starts} group starts, ${answered} requests answered, ` +
      `recovered ${formatSeconds(recovery, 1)} after the faults ended, ` +
      `${violation === null ? 0 : 1} violations`,
  );
  if (violation !== null) printLine(violation);
  let { faults } = outcome;
  if (shrinks && violation === null) {
    printLine("There is nothing to shrink, because no guarantee was violated");
  } else if (shrinks) faults = shrinkWorld({ options, faults }, violation!);
  const found = violation === null ? {} : { found: violation.split("\n", 1)[0]! };
  if (save !== undefined) saveWorld({ ...found, options, faults }, save);
  return violation === null ? EXIT.done : EXIT.failed;
}

function shrinkWorld({ options, faults }: SavedWorld, violation: string): SavedWorld["faults"] {
  const shrunk = shrink(options, faults, violation, {
    progress: (left) => printLine(`  ${left} of ${count(faults.length, "fault")} left`),
  });
  printLine(
    `Reduced to ${shrunk.faults.length} of ${
      count(faults.length, "fault")
    } with the same violation ` + `in ${count(shrunk.runs, "run")}: ${shrunk.violation}`,
  );
  for (const fault of shrunk.faults) printLine(`  ${fault.at.toFixed(1)}  ${describeFault(fault)}`);
  printLine("The reduced world, in the file format of --faults:");
  for (const line of worldLines({ options, faults: shrunk.faults })) printLine(line);
  return shrunk.faults;
}

function saveWorld(world: SavedWorld, file: string): void {
  try {
    Deno.writeTextFileSync(file, worldLines(world).join("\n") + "\n");
  } catch (error) {
    throw new CommandError(
      `${file}: cannot be written: ${error}. Specify a different file with --save`,
    );
  }
  printLine(`replay: bascule simulate --faults ${file} --trace`);
}
