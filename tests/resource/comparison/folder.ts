/** Temporary files and configurations for the tests of the comparison. */
import { closeSync, openSync } from "node:fs";
import type { Config } from "../../../src/config/types.ts";
import { ACCESS_ACL, writeAttribute } from "../../../src/os/disk/attributes.ts";
import { configOf, SAMPLE } from "../../config/sample.ts";
import { sh } from "../../shell.ts";

/** A directory in which a script has run. */
export async function folderWith(script: string): Promise<{ path: string } & Disposable> {
  const path = Deno.realPathSync(Deno.makeTempDirSync());
  const remove = () => Deno.removeSync(path, { recursive: true });
  await sh(path, `umask 022; ${script}`).catch((error) => {
    remove();
    throw error;
  });
  return { path, [Symbol.dispose]: remove };
}

/** The sample's nodes and volume, with one group that has these keys and further resources. */
export function configWith(keys: string, resources = ""): Config {
  const group = `[groups.web]\nresources = ["volume:data", ${resources}]\n${keys}`;
  return configOf(SAMPLE.slice(0, SAMPLE.indexOf("[groups.")) + group);
}

/** Sets an ACL that admits only the owner and one other user. The mode becomes 750. */
export function setAcl(path: string, id: number, permissions: number, name = ACCESS_ACL): void {
  const entries = [[1, 7, -1], [2, permissions, id], [4, 0, -1], [16, 5, -1], [32, 0, -1]] as const;
  const words = entries.flatMap(([tag, allowed, account]) => [tag | allowed << 16, account]);
  const descriptor = openSync(path, "r");
  try {
    writeAttribute(descriptor, name, new Uint8Array(Int32Array.of(2, ...words).buffer));
  } finally {
    closeSync(descriptor);
  }
}
