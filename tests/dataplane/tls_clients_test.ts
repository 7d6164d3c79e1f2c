/** Tests client authentication by certificates and pre-shared keys, with third-party clients. */
import assert from "node:assert/strict";
import { NBD_CMD } from "../../src/nbd/mod.ts";
import { bytes, option, text } from "../nbd/fixtures.ts";
import { certify, makeCertificates, revoke } from "./certificates.ts";
import { must, randomBytes, run, toolTest, withRig } from "./fixtures.ts";
import { request } from "./raw_client.ts";
import { connectForTls, nextNotes, withPlainTls, withTls } from "./tls_export.ts";

const BORROWED = new URL("./borrowed_certificate.py", import.meta.url).pathname;

toolTest(
  ["openssl", "nbdinfo", "qemu-img", "python3"],
  "with ca set, a client needs a valid certificate from that CA and the matching key",
  () =>
    withRig(async (rig) => {
      const { directory, tls } = await makeCertificates(`${rig.directory}/pki`);
      const others = await makeCertificates(`${rig.directory}/others`);
      const ca = `${directory}/ca-cert.pem`;
      const serverUse = { extension: "extendedKeyUsage=serverAuth" };
      await certify(directory, "expired", { days: 0 });
      await certify(directory, "foreign", serverUse);
      await withTls(rig, { ...tls, ca }, async ({ port, notes }) => {
        const uri = (files: string) => `nbds://localhost:${port}/data?tls-certificates=${files}`;
        const served = async () => {
          await must("nbdinfo", [uri(directory)]);
          assert.deepEqual(notes, []);
        };
        await served();
        await must("qemu-img", [
          ...["info", "--object", `tls-creds-x509,id=tls0,dir=${directory},endpoint=client`],
          ...["--image-opts", `driver=nbd,host=localhost,port=${port},export=data,tls-creds=tls0`],
        ]);

        /**
         * Asserts that a client with this certificate, or without one, is refused for the given
         * reason.
         */
        const refused = async (name: string, certificate: string | null, why: RegExp) => {
          const files = `${rig.directory}/${name}`;
          Deno.mkdirSync(files);
          Deno.copyFileSync(ca, `${files}/ca-cert.pem`);
          for (const part of certificate === null ? [] : ["cert", "key"]) {
            Deno.copyFileSync(`${certificate}-${part}.pem`, `${files}/client-${part}.pem`);
          }
          assert.notEqual((await run("nbdinfo", [uri(files)])).code, 0, name);
          assert.match(await nextNotes(notes), why);
          await served();
        };
        await refused(
          "none",
          null,
          /^the TLS handshake with 127\.0\.0\.1 failed: peer did not return a certificate$/,
        );
        await refused(
          "stranger",
          `${others.directory}/client`,
          /certificate verify failed: unable/,
        );
        await refused("late", `${directory}/expired`, /verify failed: certificate has expired$/);
        await refused(
          "server",
          `${directory}/foreign`,
          /verify failed: un[a-z]+ certificate purpose/,
        );

        const shown = `${directory}/client-cert.pem`;
        const borrow = (key: string) => run("python3", [BORROWED, `${port}`, ca, shown, key]);
        assert.equal((await borrow(`${directory}/client-key.pem`)).output, "served\n");
        assert.doesNotMatch((await borrow(`${directory}/expired-key.pem`)).output, /served/);
        assert.match(await nextNotes(notes), /: bad signature$/);
        await served();

        // The CA revokes a certificate that has not expired.
        await certify(directory, "lost");
        const list = await revoke(directory, "lost");
        Deno.writeTextFileSync(ca, `${Deno.readTextFileSync(ca)}${list}`);
        await refused("lost", `${directory}/lost`, /verify failed: certificate revoked$/);
      });
    }),
);

toolTest(
  ["openssl", "nbdinfo", "nbdcopy", "qemu-img"],
  "with psk set, a client needs its key, and a removed key is refused",
  () =>
    withRig(async (rig) => {
      const { directory } = await makeCertificates(`${rig.directory}/pki`);
      const key = () => crypto.getRandomValues(new Uint8Array(32)).toHex();
      const [alice, qemu] = [`alice:${key()}`, `qemu:${key()}`];
      const write = (name: string, ...lines: string[]) => {
        const path = `${rig.directory}/${name}`;
        Deno.writeTextFileSync(path, lines.map((line) => `${line}\n`).join(""), { mode: 0o600 });
        return path;
      };
      const psk = write("server.psk", "# clients", alice, qemu);
      await withTls(rig, { psk }, async ({ port, replica, notes }) => {
        const uri = (file: string, user = "alice") =>
          `nbds://${user}@localhost:${port}/data?tls-psk-file=${file}`;
        const own = write("own.psk", alice);
        const data = randomBytes(replica.size);
        Deno.writeFileSync(`${rig.directory}/source`, data);
        await must("nbdcopy", ["--flush", `${rig.directory}/source`, uri(own)]);
        await must("nbdcopy", [uri(own), `${rig.directory}/copy`]);
        assert.deepEqual(Deno.readFileSync(`${rig.directory}/copy`), data);

        Deno.mkdirSync(`${rig.directory}/qemu`);
        write("qemu/keys.psk", qemu);
        const info = ["info", "--object"];
        info.push(`tls-creds-psk,id=tls0,dir=${rig.directory}/qemu,endpoint=client`);
        info.push("--image-opts");
        info.push(`driver=nbd,host=localhost,port=${port},export=data,tls-creds=tls0`);
        await must("qemu-img", info);
        assert.deepEqual(notes, []);

        const refused = async (uri: string, why: RegExp) => {
          assert.notEqual((await run("nbdinfo", [uri])).code, 0, uri);
          assert.match(await nextNotes(notes), why);
          await must("nbdinfo", [`nbds://qemu@localhost:${port}/data?tls-psk-file=${psk}`]);
        };
        await refused(uri(write("wrong.psk", `alice:${key()}`)), /: binder does not verify$/);
        const stranger = uri(write("nobody.psk", `mallory:${key()}`), "mallory");
        await refused(
          stranger,
          /^the TLS handshake with 127\.0\.0\.1 failed: .*: no key for "mallory"$/,
        );
        await refused(
          `nbds://localhost:${port}/data?tls-certificates=${directory}`,
          /^the TLS handshake with/,
        );
        write("server.psk", qemu);
        await refused(uri(own), /: no key for "alice"$/);
      });
    }),
);

toolTest(
  ["openssl", "nbdinfo"],
  "the logging of failed TLS handshakes is rate-limited",
  () =>
    withRig(async (rig) => {
      const { directory, tls } = await makeCertificates(`${rig.directory}/pki`);
      await withTls(rig, tls, async ({ port, notes }) => {
        for (let n = 0; n < 30; n++) {
          const socket = await connectForTls(port);
          const ended = new Promise((resolve) => socket.once("close", resolve));
          socket.resume();
          socket.write(randomBytes(10_000));
          await ended;
        }
        assert.equal(notes.length, 10);
        for (const note of notes) {
          assert.match(note, /^the TLS handshake with 127\.0\.0\.1 failed: [a-z]/);
        }
        await must("nbdinfo", [`nbds://localhost:${port}/data?tls-certificates=${directory}`]);
      });
    }),
);

/** Runs `openssl s_client` against a port on which TLS starts immediately. */
function probe(port: number, ...options: string[]) {
  return run("openssl", ["s_client", "-connect", `127.0.0.1:${port}`, ...options]);
}

toolTest(
  ["openssl"],
  "an export accepts only TLS 1.2 and 1.3 with forward secrecy",
  () =>
    withRig(async (rig) => {
      const { directory, tls } = await makeCertificates(`${rig.directory}/pki`);
      const trust = ["-CAfile", `${directory}/ca-cert.pem`, "-verify_return_error"];
      await withTls(rig, tls, ({ port }) =>
        withPlainTls(port, async (port) => {
          assert.match((await probe(port, ...trust, "-tls1_3")).output, /TLSv1\.3, Cipher is TLS_/);
          assert.match((await probe(port, ...trust, "-tls1_2")).output, /Cipher is ECDHE-.*-GCM-/);
          for (const weak of ["ALL:@SECLEVEL=0,-tls1_1", "AES128-GCM-SHA256,-tls1_2"]) {
            const { output } = await probe(port, "-cipher", ...weak.split(","));
            assert.match(output, /Cipher is \(NONE\)/, weak);
          }
        }));
    }),
);

toolTest(
  ["openssl"],
  "the server sends a TLS close_notify to a client that disconnects cleanly",
  () =>
    withRig(async (rig) => {
      const { tls } = await makeCertificates(`${rig.directory}/pki`);
      const farewells = [
        option(2),
        bytes(option(1, text("data")), request(NBD_CMD.READ, 0, 512), request(NBD_CMD.DISC, 0, 0)),
      ];
      await withTls(rig, tls, ({ port }) =>
        withPlainTls(port, async (port) => {
          for (const [n, words] of farewells.entries()) {
            const file = `${rig.directory}/words${n}`;
            Deno.writeFileSync(file, words);
            const client = `openssl s_client -connect 127.0.0.1:${port} -ign_eof <${file}`;
            const { stdout, output } = await run("sh", ["-c", client]);
            assert.match(stdout, /closed\n$/);
            assert.doesNotMatch(output, /unexpected eof/);
          }
        }));
    }),
);

toolTest(
  ["openssl"],
  "pre-shared keys work with TLS 1.2 and 1.3, and require forward secrecy",
  () =>
    withRig(async (rig) => {
      const psk = `${rig.directory}/keys.psk`;
      const key = "0123456789abcdef".repeat(2);
      Deno.writeTextFileSync(psk, `alice:${key}\n`, { mode: 0o600 });
      await withTls(rig, { psk }, ({ port }) =>
        withPlainTls(port, async (port) => {
          const said = async (key: string, ...options: string[]) =>
            (await probe(port, "-psk_identity", "alice", "-psk", key, ...options)).output;
          assert.match(await said(key, "-tls1_3"), /Reused, TLSv1\.3/);
          assert.match(await said(key, "-tls1_2"), /Cipher is (EC)?DHE-PSK-/);
          const wrong = key.replace("0", "1");
          assert.match(await said(wrong, "-tls1_2"), /alert (decrypt error|bad record mac)/);
          assert.match(await said(key, "-tls1_2", "-cipher", "kPSK"), /Cipher is \(NONE\)/);
          // A PSK identity need not be valid UTF-8.
          const odd = `openssl s_client -connect 127.0.0.1:${port} -psk ${key} ` +
            `-psk_identity "$(printf 'al\\377ce')"`;
          for (const version of ["-tls1_2", "-tls1_3"]) {
            const { output } = await run("sh", ["-c", `${odd} ${version}`]);
            assert.match(output, /alert (unknown psk identity|handshake failure)/);
          }
          assert.match(await said(key, "-tls1_3"), /Reused, TLSv1\.3/);
        }));
    }),
);
