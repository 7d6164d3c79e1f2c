/**
 * Records which `health` tests have passed on this node, also for the next agent process. A test that
 * has never passed may contain a mistake, and must not interrupt a running service.
 */
import { createHash } from "node:crypto";
import { readTextOrEmpty } from "../../os/best_effort.ts";
import { replaceVolatileFile } from "../../os/disk/durable_file.ts";

/** The tests are identified by a text, of which only a digest is stored because it may be secret. */
export class ProvenTests {
  readonly #known = new Set<string>();

  has(test: string, runtimeDir: string | undefined): boolean {
    return this.#known.has(test) ||
      runtimeDir !== undefined && readTextOrEmpty(pathOf(test, runtimeDir)) !== "";
  }

  add(test: string, runtimeDir: string | undefined): void {
    if (this.#known.has(test)) return;
    this.#known.add(test);
    try {
      if (runtimeDir) replaceVolatileFile(pathOf(test, runtimeDir), "passed\n", { mode: 0o600 });
    } catch {
      // Without the record, the next agent process waits until the test has passed again.
    }
  }
}

function pathOf(test: string, runtimeDir: string): string {
  return `${runtimeDir}/health.${createHash("sha256").update(test).digest("hex").slice(0, 16)}`;
}
