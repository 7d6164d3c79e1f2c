/**
 * `deno task bench`, `bench nbd`, `bench replication` and `bench engine` compare bascule's NBD
 * exports with other NBD servers on the same machine, disk and file size. They measure with fio and
 * nbdcopy. Rounds are interleaved, and the tables show medians. Anything that could not be measured
 * is reported.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { printError, printLine } from "../../src/cli/base/output.ts";
import { type Variant, VARIANT_OPTIONS, variantsOf } from "./bascule.ts";
import { installed, output } from "./processes.ts";
import { runWith, wholeNumber } from "./run.ts";
import { type Cell, type Run, runSuite } from "./rounds.ts";
import { OURS, type SuiteName, suitesOf } from "./suites.ts";
import { suiteTable } from "./table.ts";

interface Settings extends Run {
  readonly suite: SuiteName;
  /** Selects the suites whose name contains this string. */
  readonly among: string;
  readonly json: string | undefined;
  readonly variants: readonly Variant[];
}

const USAGE = `deno task bench [nbd|replication|engine] [--rounds N] [--seconds N] [--size MIB]
  [--directory DIR] [--among SUITE] [--only WORKLOAD] [--json FILE] [--against TREE]... [--shared]
  [--clean] [--dirty]`;

function settings(): Settings {
  const { values, positionals } = parseArgs({
    args: Deno.args,
    allowPositionals: true,
    options: {
      rounds: { type: "string", default: "5" },
      seconds: { type: "string", default: "1" },
      size: { type: "string", default: "256" },
      directory: { type: "string", default: "/var/tmp" },
      among: { type: "string", default: "" },
      only: { type: "string", default: "" },
      clean: { type: "boolean", default: false },
      dirty: { type: "boolean", default: false },
      json: { type: "string" },
      ...VARIANT_OPTIONS,
    },
  });
  const [suite = "overview", more] = positionals;
  const known = suite === "overview" || suite === "nbd" || suite === "replication" ||
    suite === "engine";
  if (!known || more !== undefined) throw new TypeError(`unknown: ${positionals.join(" ")}`);
  return {
    suite,
    rounds: wholeNumber("rounds", values.rounds),
    seconds: wholeNumber("seconds", values.seconds),
    size: wholeNumber("size", values.size) * (1 << 20),
    directory: values.directory,
    among: values.among,
    only: values.only,
    clean: values.clean,
    dirty: values.dirty,
    json: values.json,
    variants: variantsOf(values),
  };
}

async function machine(how: Settings): Promise<Record<string, string>> {
  const kernel = (await output("uname", ["-sr"])).trim();
  const cpu = /model name\s*:\s*(.*)/.exec(Deno.readTextFileSync("/proc/cpuinfo"))?.[1];
  const where = (await output("df", ["--output=fstype,source", how.directory])).trim();
  return {
    kernel,
    cpu: `${navigator.hardwareConcurrency} × ${cpu ?? "unknown"}`,
    load: Deno.loadavg().map((load) => load.toFixed(1)).join(" "),
    disk: `${where.split("\n")[1]} (${how.directory})`,
    fio: (await output("fio", ["--version"])).trim(),
    run: `median of ${how.rounds} rounds of ${how.seconds} s, file of ${how.size >> 20} MiB`,
  };
}

async function main(how: Settings): Promise<number> {
  const missing = ["fio", "nbdinfo"].filter((tool) => !installed(tool));
  if (missing.length > 0) {
    printError(
      `${missing.join(", ")} must be installed for this benchmark: ` +
        `apt install fio libnbd-bin`,
    );
    return 1;
  }
  const facts = await machine(how);
  const cells: Cell[] = [];
  const suites = suitesOf(how.suite).filter(({ name }) => name.includes(how.among));
  for (const suite of suites) {
    const contenders = suite.contenders.flatMap((one) =>
      one.name === OURS ? [one, ...how.variants.map(one.vary!)] : [one]
    );
    cells.push(...await runSuite({ ...suite, contenders }, how, facts));
  }
  for (const [name, fact] of Object.entries(facts)) printLine(`${name}: ${fact}`);
  for (const { name } of suites) {
    printLine("");
    printLine(name);
    for (const line of suiteTable(cells.filter(({ suite }) => suite === name), OURS)) {
      printLine(line);
    }
  }
  if (how.json !== undefined) {
    Deno.writeTextFileSync(how.json, `${JSON.stringify({ facts, cells }, null, 2)}\n`);
  }
  return 0;
}

Deno.exit(await runWith(settings, USAGE, main));
