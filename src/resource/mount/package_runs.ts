/** Reads from the records of dpkg or rpm when packages were being installed. */
import { queryWith } from "../comparison/packages.ts";
import { namesIn } from "../../os/best_effort.ts";

/** A period in milliseconds since 1970. */
export interface Period {
  readonly from: number;
  readonly to: number;
}

/** rpm records when it began to install a package, but not when the package's scripts ended. */
const RPM_SCRIPTS_MS = 60_000;

/** Parses dpkg's log. A run begins with a line "startup", and the times are local and truncated. */
export function dpkgRuns(log: string): Period[] {
  const runs: { from: number; to: number }[] = [];
  for (const [, day, time, action] of log.matchAll(/^([\d-]{10}) ([\d:]{8}) (\w+)/gm)) {
    const at = new Date(`${day}T${time}`).getTime();
    if (action === "startup" || runs.length === 0) runs.push({ from: at, to: at });
    runs.at(-1)!.to = at + 1000;
  }
  return runs;
}

/** Returns the runs that are still on record. */
export async function packageRuns(signal: AbortSignal, logs = "/var/log"): Promise<Period[]> {
  const names = namesIn(logs).filter((name) => /^dpkg\.log([.-]\d+(\.gz)?)?$/.test(name));
  const runs: Period[] = [];
  for (const name of names) {
    const { body } = new Response(await Deno.readFile(`${logs}/${name}`));
    const plain = name.endsWith(".gz") ? body!.pipeThrough(new DecompressionStream("gzip")) : body;
    runs.push(...dpkgRuns(await new Response(plain).text()));
  }
  if (names.length > 0) return runs;
  const format = "%{INSTALLTID} %{INSTALLTIME}\\n";
  return (await queryWith(signal)("rpm", "-qa", "--qf", format)).map((line) => {
    const [from = NaN, last = NaN] = line.split(" ").map((seconds) => Number(seconds) * 1000);
    return { from, to: last + RPM_SCRIPTS_MS };
  });
}
