/** Checks in advance that this machine has the library that TLS exports need. */
import type { Config } from "../../config/types.ts";
import { openSsl } from "../../os/crypto/openssl.ts";

/**
 * Returns why this machine cannot serve the TLS exports of `node`, or null if it can or there are
 * none. If `node` is undefined, the exports of all nodes are considered.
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
