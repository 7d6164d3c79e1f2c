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
import { aptOf, type Debian } from "./debian.ts";
import { cacheOf, guestImage, type Image } from "./image.ts";

/** A security policy that a system enforces. The script of that name in `guest` sets it up. */
export type Policy = "apparmor" | "selinux";

const scriptOf = (name: string) => new URL(`guest/${name}.sh`, import.meta.url).pathname;
/** The timeout of the whole build. */
const TIMEOUT_MS = 45 * 60_000;

/**
 * Returns the installed image of a release. It is cached and deleted together with the plain image,
 * whose kernel it uses under QEMU.
 */
export async function installedImage(debian: Debian, policy?: Policy): Promise<Image> {
  const system = { debian, architecture: "amd64", flavour: "amd64" } as const;
  const plain = await guestImage([], system);
  const variant = policy === undefined ? [] : [policy];
  const scripts = ["install", ...variant].map((name) => Deno.readTextFileSync(scriptOf(name)));
  const recipe = createHash("sha256").update(scripts.join("\0")).digest("hex");
  const made = `${dirname(plain.root)}/installed-${recipe.slice(0, 16)}`;
  using lock = await Deno.open(`${cacheOf(system)}/lock`, { write: true });
  await lock.lock(true);
  if (!existsSync(made)) {
    const apt = ["env", `APT_CONFIG=${await aptOf(system, `${cacheOf(system)}/apt`)}`];
    const folder = await Deno.makeTempDir({ prefix: "bascule-lab-" });
    try {
      // Use private namespaces, so that the packages' mounts and daemons disappear when the script
      // exits.
      const apart = [
        "unshare",
        "--mount",
        "--uts",
        "--ipc",
        "--pid",
        "--kill-child",
        "--mount-proc",
      ];
      const install = [scriptOf("install"), debian.codename, folder, `${made}.new`, ...variant];
      await must([...apt, ...apart, "bash", ...install], TIMEOUT_MS);
      await Deno.rename(`${made}.new`, made);
    } finally {
      await Deno.remove(folder, { recursive: true });
    }
  }
  const userMode = ["env", "--chdir", made, "LD_LIBRARY_PATH=.", "./linux.uml"];
  const kernelArguments = variant.map((name) => `security=${name}`);
  return { ...plain, root: `${made}/root.img`, userMode, kernelArguments };
}
