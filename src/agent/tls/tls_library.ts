/** Checks in advance that this machine has the library that TLS exports need. */
import type { Config } from "../../config/types.ts";
import { openSsl } from "../../os/crypto/openssl.ts";

/**
 * Why a node, if it is this machine, cannot serve the exports over TLS that it may have to; null: it
 * can, or has none. Without a node: any of them.
 */
export function whyNoTls(config: Config, node: string | undefined): string | null {
  const served = config.volumes.filter((volume) =>
    volume.export.tcp?.tls &&
    (node === undefined || volume.replicas.some((replica) => replica.node === node))
  );
  if (served.length === 0) return null;
  try {
    openSsl();
    return null;
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    return `volumes.${served[0]!.name}.export: ${error.message}`;
  }
}
