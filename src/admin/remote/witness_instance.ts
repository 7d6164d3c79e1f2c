/** Finds the files of a witness that runs as an instance of config/bascule-witness@.service. */
import { checkKeyFile, parseKeys } from "../../config/secrets/key_file.ts";
import { namesIn } from "../../os/best_effort.ts";
import { CommandError } from "../../base/exit.ts";
import { WITNESS_INSTANCES } from "../witness_instances.ts";
import type { FileTransfer } from "./messages.ts";

const SHARED = "/etc/bascule/";

/**
 * Redirects the files of a cluster to the directory of its instance, if it has one. The key
 * identifies the instance, because a key rotation sends nothing else.
 */
export function toInstance(parcels: readonly FileTransfer[]): readonly FileTransfer[] {
  const sent = parcels.find(({ kind }) => kind === "key");
  if (!sent?.path.startsWith(SHARED)) return parcels;
  const { keys } = parseKeys(new TextDecoder().decode(Uint8Array.fromBase64(sent.base64)));
  const folders = [
    SHARED,
    ...namesIn(WITNESS_INSTANCES).map((name) => `${WITNESS_INSTANCES}/${name}/`),
  ];
  const owners = folders.filter((folder) => {
    const own = checkKeyFile(pathIn(folder, sent.path));
    return own.state === "good" &&
      [...own.keys.keys].some(([id, key]) => keys?.keys.get(id)?.toHex() === key.toHex());
  });
  if (owners.length > 1) {
    throw new CommandError(
      `${owners.join(" and ")} contain the same key, so the destination of the files is ` +
        "ambiguous. Remove the unused key file, or give each cluster its own key",
    );
  }
  return parcels.map((parcel) => ({ ...parcel, path: pathIn(owners[0] ?? SHARED, parcel.path) }));
}

function pathIn(folder: string, path: string): string {
  return path.startsWith(SHARED) ? folder + path.slice(SHARED.length) : path;
}
