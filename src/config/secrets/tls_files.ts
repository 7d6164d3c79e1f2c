/**
 * Checks the local TLS files (certificates, private keys and pre-shared keys) with which an export
 * and its clients authenticate each other.
 *
 * @module
 */

import { createPrivateKey, createPublicKey, type KeyObject, X509Certificate } from "node:crypto";
import { errorMessage } from "../../base/errors.ts";
import { formatProblem } from "../syntax/problem.ts";
import { parsePreSharedKeys } from "./psk_file.ts";
import type { CertificateFiles, TlsConfig } from "../types.ts";

/** A one-line message that names a file, its problem and the fix. */
export interface TlsFinding {
  readonly severity: "error" | "warning";
  readonly text: string;
}

/** A certificate that expires within this time causes a warning. */
const EXPIRY_WARNING_MS = 14 * 24 * 3600 * 1000;

/**
 * Returns all problems with the files, including files that could not be checked. `now` is the
 * wall-clock time.
 */
export function checkTlsFiles(tls: TlsConfig, now: Date): TlsFinding[] {
  const findings: TlsFinding[] = [];
  const report = (severity: TlsFinding["severity"], text: string): undefined => {
    findings.push({ severity, text });
    return undefined;
  };
  if ("psk" in tls) checkKeys(tls.psk, report);
  else checkCertificates(tls, now, report);
  return findings;
}

function checkKeys(path: string, report: Report): void {
  const text = read(path, report);
  if (text === undefined) return;
  checkMode(path, report);
  for (const problem of parsePreSharedKeys(text).problems) {
    report("error", formatProblem(path, problem));
  }
}

function checkCertificates({ certificate, key, ca }: CertificateFiles, now: Date, report: Report) {
  const own = readCertificate(certificate, "put the server certificate in this file", report);
  const keyText = read(key, report);
  if (keyText !== undefined) checkMode(key, report);
  const parsedKey = keyText === undefined
    ? undefined
    : parse(() => createPrivateKey(blockOf(keyText, "PRIVATE KEY"))) ??
      report(
        "error",
        `${key} contains no unencrypted private key in PEM format; put the server's ` +
          "private key in this file, without a passphrase",
      );
  if (own !== undefined && parsedKey !== undefined && !belongsTo(parsedKey, own)) {
    report(
      "error",
      `${key} does not match the certificate ${certificate}; install a matching key ` +
        "and certificate",
    );
  }
  if (own !== undefined) checkExpiry(certificate, own, "so clients reject it", now, report);
  if (ca === undefined) return;
  const authority = readCertificate(
    ca,
    "put the certificate of the clients' CA in this file",
    report,
  );
  if (authority !== undefined) {
    checkExpiry(ca, authority, "so all clients are rejected", now, report);
  }
}

function readCertificate(path: string, fix: string, report: Report): X509Certificate | undefined {
  const text = read(path, report);
  if (text === undefined) return undefined;
  return parse(() => new X509Certificate(blockOf(text, "CERTIFICATE"))) ??
    report("error", `${path} contains no certificate in PEM format; ${fix}`);
}

function checkExpiry(
  path: string,
  certificate: X509Certificate,
  effect: string,
  now: Date,
  report: Report,
): void {
  const end = new Date(certificate.validTo);
  if (end.getTime() < now.getTime()) {
    report("warning", `${path} expired on ${day(end)}, ${effect}; renew it`);
  } else if (end.getTime() < now.getTime() + EXPIRY_WARNING_MS) {
    report("warning", `${path} expires on ${day(end)}; renew it`);
  }
}

type Report = (severity: TlsFinding["severity"], text: string) => undefined;

function read(path: string, report: Report): string | undefined {
  try {
    return Deno.readTextFileSync(path);
  } catch (error) {
    if (error instanceof Deno.errors.NotFound) {
      return report(
        "warning",
        `${path} does not exist; every node that can serve the volume needs this file`,
      );
    }
    if (error instanceof Deno.errors.PermissionDenied) {
      return report(
        "warning",
        `${path} was not checked (permission denied); run the check as root`,
      );
    }
    const why = errorMessage(error);
    return report(
      "error",
      `${path} cannot be read (${why}); check the path in the configuration file`,
    );
  }
}

function checkMode(key: string, report: Report): void {
  const mode = (Deno.statSync(key).mode ?? 0) & 0o777;
  if ((mode & 0o077) === 0) return;
  report(
    "error",
    `${key} is accessible to other users (mode ${mode.toString(8)}); run "chmod 600 ${key}"`,
  );
}

function parse<T>(how: () => T): T | undefined {
  try {
    return how();
  } catch {
    // The caller reports the content as invalid, so the library's reason is not needed.
    return undefined;
  }
}

/**
 * Returns the first PEM block of a kind. One file may contain the certificate and the key in either
 * order.
 */
function blockOf(text: string, kind: string): string {
  const block = new RegExp(`-----BEGIN ([A-Z0-9 ]*${kind})-----[^]*?-----END \\1-----`);
  return block.exec(text)?.[0] ?? text;
}

function belongsTo(key: KeyObject, certificate: X509Certificate): boolean {
  const public_ = (of: KeyObject) => of.export({ type: "spki", format: "der" }).toString("hex");
  return public_(createPublicKey(key)) === public_(certificate.publicKey);
}

function day(date: Date): string {
  return date.toISOString().slice(0, 10);
}
