/** A real S3 server for tests: MinIO, from conda-forge's package `minio-server`. */
import assert from "node:assert/strict";
import { parseCredentials } from "../../src/backup/storage/s3_credentials.ts";
import { sleep } from "../../src/os/process/timers.ts";

/** The programs that the server needs. */
export const S3_TOOLS = ["minio", "getent"];
/** The content of a `credentials_file` for the server. */
export const CREDENTIALS_TEXT =
  "aws_access_key_id = bascule\naws_secret_access_key = only+for/tests\n";
/** The same, parsed. */
export const CREDENTIALS = parseCredentials(CREDENTIALS_TEXT, "credentials");

/** Where a server runs. */
export interface S3Options {
  /** `HOST:PORT`. The default is a free port on the loopback interface. */
  readonly address?: string;
  /** A command that precedes the server's, such as `ip netns exec NAME`. */
  readonly prefix?: readonly string[];
}

/**
 * Starts a server with one bucket, whose URL it returns. It keeps its data below `directory`, and uses
 * TLS if that has the files `certs/public.crt` and `certs/private.key`.
 */
export async function startS3(
  directory: string,
  { address = freeAddress(), prefix = [] }: S3Options = {},
): Promise<AsyncDisposable & { readonly bucket: string }> {
  await Deno.mkdir(`${directory}/s3/vault`, { recursive: true });
  const [program, ...args] = [
    ...prefix,
    ...["sh", "-c", 'exec "$@" >"$0" 2>&1', `${directory}/minio.log`],
    ...["minio", "server", "--address", address, "--certs-dir", `${directory}/certs`],
    `${directory}/s3`,
  ];
  const env = {
    HOME: directory,
    MINIO_ROOT_USER: CREDENTIALS.accessKeyId,
    MINIO_ROOT_PASSWORD: CREDENTIALS.secretAccessKey,
    // The credentials name no region, so each client has to learn it.
    MINIO_SITE_REGION: "eu-test-1",
    MINIO_BROWSER: "off",
    MINIO_UPDATE: "off",
  };
  await Deno.writeTextFile(`${directory}/minio.log`, "");
  await using running = new AsyncDisposableStack();
  running.adopt(new Deno.Command(program!, { args, env, stdin: "null" }).spawn(), async (child) => {
    await Promise.try(() => child.kill("SIGKILL")).catch(() => {});
    await child.status;
  });
  for (let attempt = 0;; attempt++, await sleep(100)) {
    const log = await Deno.readTextFile(`${directory}/minio.log`);
    const scheme = /^API: (https?):/m.exec(log)?.[1];
    if (scheme) return Object.assign(running.move(), { bucket: `${scheme}://${address}/vault` });
    assert.ok(attempt < 600, `MinIO did not start: ${log}`);
  }
}

/** The address is one that no other test uses, so that the port stays free. */
function freeAddress(): string {
  using listener = Deno.listen({ hostname: "127.83.51.1", port: 0 });
  return `${listener.addr.hostname}:${listener.addr.port}`;
}
