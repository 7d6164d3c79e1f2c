/** Provides what the machines of the routine mode are made of: a Debian root and an executable. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { basculeExecutable } from "../../executable.ts";
import { ran } from "../../shell.ts";
import type { Settings } from "../settings.ts";

const RECIPE = `${import.meta.dirname}/debian.sh`;
const CACHE = Deno.env.get("XDG_CACHE_HOME") ?? `${Deno.env.get("HOME") ?? "/root"}/.cache`;

const SERVICES = "ufw python3-psycopg2 postgresql apache2 php-fpm bind9";

/** Returns a Debian root in which `script` has run. It is built once for each version of its recipe. */
export async function debianRoot(script: string): Promise<string> {
  const digest = createHash("sha256").update(Deno.readFileSync(RECIPE)).update(script).digest(
    "hex",
  );
  const root = `${CACHE}/bascule-soak/bookworm-${digest.slice(0, 16)}`;
  await Deno.mkdir(`${CACHE}/bascule-soak`, { recursive: true });
  using lock = await Deno.open(`${root}.lock`, { create: true, write: true });
  await lock.lock(true);
  if (existsSync(root)) return root;
  if (existsSync(`${root}.new`)) await Deno.remove(`${root}.new`, { recursive: true });
  const [code, ...output] = await ran(["timeout", "1800", "bash", RECIPE, `${root}.new`, script]);
  assert.equal(code, 0, `cannot build the Debian root:\n${output.map((it) => it.slice(-1000))}`);
  await Deno.rename(`${root}.new`, root);
  return root;
}

/** By default, the executable is built from the sources. */
export async function routineSettings(file?: string): Promise<Pick<Settings, "root" | "routine">> {
  const executable = await Deno.realPath(file ?? await basculeExecutable());
  return {
    routine: { executable },
    root: await debianRoot(`apt-get install -y --no-install-recommends ${SERVICES}`),
  };
}
