/**
 * Builds a root disk like that of a real installation. It is created by debootstrap, and apt
 * installs services from a local folder, including their users, certificates and databases. This
 * takes minutes, so it is done only for the trials that need it.
 *
 * @module
 */
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { dirname } from "node:path";
import { must } from "../e2e/network.ts";
import { guestImage, type Image } from "./image.ts";

const SCRIPT = new URL("guest/install.sh", import.meta.url).pathname;
/** Longest build, milliseconds. */
const PATIENCE = 45 * 60_000;

/** Kept beside the image whose kernel it boots, and removed with it. */
export async function installedImage(): Promise<Image> {
  const plain = await guestImage([]);
  const recipe = createHash("sha256").update(await Deno.readFile(SCRIPT)).digest("hex");
  const root = `${dirname(plain.root)}/installed-${recipe.slice(0, 16)}.img`;
  using lock = await Deno.open(`${root}.lock`, { create: true, write: true });
  await lock.lock(true);
  if (!existsSync(root)) {
    const folder = await Deno.makeTempDir({ prefix: "bascule-lab-" });
    try {
      // Whatever the packages mount or start ends with the script.
      const apart = ["unshare", "--mount", "--uts", "--ipc", "--pid", "--kill-child"];
      await must([...apart, "--mount-proc", "bash", SCRIPT, folder, `${root}.new`], PATIENCE);
      await Deno.rename(`${root}.new`, root);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  }
  return { ...plain, root };
}
