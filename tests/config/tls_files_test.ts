import assert from "node:assert/strict";
import { checkTlsFiles } from "../../src/config/secrets/tls_files.ts";
import { makeCertificates } from "../dataplane/certificates.ts";
import { toolTest } from "../dataplane/fixtures.ts";

const DAY = 24 * 3600 * 1000;

async function withCertificates(
  test: (tls: { certificate: string; key: string }, directory: string) => Promise<void> | void,
): Promise<void> {
  const directory = Deno.makeTempDirSync({ prefix: "bascule-tls-" });
  try {
    const { tls } = await makeCertificates(`${directory}/pki`);
    await test(tls, directory);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
}

const from = (days: number) => new Date(Date.now() + days * DAY);
const NOW = from(-30);

toolTest(
  ["openssl"],
  "a valid certificate with its key causes no findings",
  () =>
    withCertificates((tls) => {
      assert.deepEqual(checkTlsFiles(tls, NOW), []);
    }),
);

toolTest(
  ["openssl"],
  "a certificate and its key can be in one file, in either order",
  () =>
    withCertificates((tls, directory) => {
      const [certificate, key] = [tls.certificate, tls.key].map((path) =>
        Deno.readTextFileSync(path)
      );
      for (const text of [`${certificate}${key}`, `${key}${certificate}`]) {
        const both = `${directory}/both.pem`;
        Deno.writeTextFileSync(both, text, { mode: 0o600 });
        assert.deepEqual(checkTlsFiles({ certificate: both, key: both }, NOW), []);
      }
    }),
);

toolTest(
  ["openssl"],
  "a certificate that has expired or expires soon causes a warning",
  () =>
    withCertificates((tls) => {
      const [soon] = checkTlsFiles(tls, from(0));
      assert.equal(soon?.severity, "warning");
      assert.match(soon.text, /server-cert\.pem expires on \d{4}-\d\d-\d\d; renew it/);
      const [late] = checkTlsFiles(tls, from(3));
      assert.match(late!.text, /expired on .*, so clients reject it; renew it/);
    }),
);

toolTest(
  ["openssl"],
  "a private key that is mismatched, accessible to others or malformed is an error",
  () =>
    withCertificates(async (tls, directory) => {
      const { tls: other } = await makeCertificates(`${directory}/other`);
      assert.deepEqual(checkTlsFiles({ ...tls, key: other.key }, NOW), [{
        severity: "error",
        text:
          `${other.key} does not match the certificate ${tls.certificate}; install a matching key and certificate`,
      }]);
      Deno.chmodSync(tls.key, 0o640);
      assert.deepEqual(checkTlsFiles(tls, NOW), [{
        severity: "error",
        text: `${tls.key} is accessible to other users (mode 640); run "chmod 600 ${tls.key}"`,
      }]);
      Deno.chmodSync(tls.key, 0o600);
      const found = checkTlsFiles({ certificate: tls.key, key: tls.certificate }, NOW);
      assert.ok(found.some(({ text }) => text.includes("contains no certificate in PEM")));
      assert.ok(
        found.some(({ text }) => text.includes("contains no unencrypted private key in PEM")),
      );
    }),
);

toolTest(
  ["openssl"],
  "the client CA file is checked for its content and expiry",
  () =>
    withCertificates((tls, directory) => {
      const ca = `${directory}/pki/ca-cert.pem`;
      assert.deepEqual(checkTlsFiles({ ...tls, ca }, NOW), []);
      const late = checkTlsFiles({ ...tls, ca }, from(3)).map(({ text }) => text);
      assert.equal(late.length, 2);
      assert.match(late[1]!, /ca-cert\.pem expired on .*, so all clients are rejected; renew it/);
      assert.deepEqual(checkTlsFiles({ ...tls, ca: tls.key }, NOW), [{
        severity: "error",
        text:
          `${tls.key} contains no certificate in PEM format; put the certificate of the clients' CA in this file`,
      }]);
    }),
);

Deno.test("a pre-shared key file is checked for its mode and syntax", () => {
  const directory = Deno.makeTempDirSync({ prefix: "bascule-tls-" });
  try {
    const psk = `${directory}/keys`;
    Deno.writeTextFileSync(psk, `alice:${"ab".repeat(16)}\nbob\n`, { mode: 0o600 });
    Deno.chmodSync(psk, 0o604);
    assert.deepEqual(checkTlsFiles({ psk }, NOW), [
      {
        severity: "error",
        text: `${psk} is accessible to other users (mode 604); run "chmod 600 ${psk}"`,
      },
      {
        severity: "error",
        text:
          `${psk}:2:1: this line is not a valid key; write NAME:HEX, or generate the line with psktool`,
      },
    ]);
  } finally {
    Deno.removeSync(directory, { recursive: true });
  }
});

Deno.test("missing TLS files are only a warning, so that any machine can run the check", () => {
  const tls = { certificate: "/nowhere/cert.pem", key: "/nowhere/key.pem" };
  assert.deepEqual(
    checkTlsFiles(tls, NOW).map(({ severity, text }) => [severity, text]),
    ["cert", "key"].map((name) => [
      "warning",
      `/nowhere/${name}.pem does not exist; every node that can serve the volume needs this file`,
    ]),
  );
});
