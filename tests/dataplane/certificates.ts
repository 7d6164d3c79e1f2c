/** Creates a test CA, with certificates for a server and a client. */
import type { CertificateFiles } from "../../src/config/types.ts";
import { must } from "./fixtures.ts";

/**
 * The directory for clients, with `ca-cert.pem` and the client certificate, and the files for the
 * server.
 */
export interface Certificates {
  readonly directory: string;
  readonly tls: CertificateFiles;
}

const KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"];

/**
 * Creates the CA and both certificates in a new directory. `names` is the server's subjectAltName.
 */
export async function makeCertificates(
  directory: string,
  names = "DNS:localhost,IP:127.0.0.1",
): Promise<Certificates> {
  Deno.mkdirSync(directory);
  const file = (name: string) => `${directory}/${name}`;
  await must("openssl", [
    ...["req", "-x509", ...KEY, "-keyout", file("ca-key.pem"), "-out", file("ca-cert.pem")],
    ...["-days", "2", "-subj", "/CN=authority"],
  ]);
  await certify(directory, "server", { extension: `subjectAltName=${names}` });
  await certify(directory, "client");
  return { directory, tls: { certificate: file("server-cert.pem"), key: file("server-key.pem") } };
}

/** Creates `NAME-cert.pem` and `NAME-key.pem`, signed by the CA in the directory. */
export async function certify(
  directory: string,
  name: string,
  { days = 2, extension = "basicConstraints=CA:FALSE" }: { days?: number; extension?: string } = {},
): Promise<void> {
  const file = (end: string) => `${directory}/${end}`;
  const request = file(`${name}.csr`);
  await must("openssl", [
    ...["req", ...KEY, "-keyout", file(`${name}-key.pem`), "-out", request],
    ...["-subj", `/CN=${name}`, "-addext", extension],
  ]);
  await must("openssl", [
    ...["x509", "-req", "-in", request, "-out", file(`${name}-cert.pem`), "-days", `${days}`],
    ...["-CA", file("ca-cert.pem"), "-CAkey", file("ca-key.pem"), "-CAcreateserial"],
    ...["-copy_extensions", "copy"],
  ]);
}

/**
 * Revokes a certificate of the CA in the directory, and returns the revocation list in PEM format.
 */
export async function revoke(directory: string, name: string): Promise<string> {
  const settings = `${directory}/ca.conf`;
  Deno.writeTextFileSync(`${directory}/index.txt`, "");
  Deno.writeTextFileSync(
    settings,
    `[ca]\ndefault_ca = own\n[own]\ndatabase = ${directory}/index.txt\ndefault_md = sha256\n` +
      `certificate = ${directory}/ca-cert.pem\nprivate_key = ${directory}/ca-key.pem\n`,
  );
  await must("openssl", ["ca", "-config", settings, "-revoke", `${directory}/${name}-cert.pem`]);
  return await must("openssl", ["ca", "-config", settings, "-gencrl", "-crldays", "1"]);
}
