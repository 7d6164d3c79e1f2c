/** A program that is compiled like bascule, and runs one scenario where a test has placed it. */
import dgram from "node:dgram";
import { lookup } from "node:dns/promises";
import { printLine } from "../../src/cli/base/output.ts";
import { usesBundledLibc } from "../../src/os/bundled_libc.ts";
import { systemGcm } from "../../src/os/crypto/aes_gcm.ts";
import { openSsl } from "../../src/os/crypto/openssl.ts";

/** Resolves names, with a DNS server on loopback that answers every question with 192.0.2.2. */
async function resolve(...names: string[]): Promise<string> {
  const server = dgram.createSocket("udp4", (query, { port, address }) => {
    query.set([0x81, 0x80, 0, 1, 0, 1], 2);
    server.send([query, Uint8Array.fromHex("c00c000100010000003c0004c0000202")], port, address);
  });
  await new Promise<void>((bound) => server.bind(53, "127.0.0.1", bound));
  const found = await Promise.all(names.map((name) => lookup(name, { family: 4 })));
  return found.map(({ address }) => address).join(" ");
}

const SCENARIOS: Record<string, (...args: string[]) => unknown> = {
  libc: () => usesBundledLibc() ? "bundled" : "host",
  resolve,
  gcm: () => systemGcm() !== null,
  tls: () => Promise.try(openSsl).then(() => "loaded", ({ message }) => message),
  child: (script) =>
    new TextDecoder().decode(
      new Deno.Command("/bin/sh", { args: ["-c", script] }).outputSync().stdout,
    ),
  busybox: async (name, ...args) =>
    await (await import("./applet_scenarios.ts")).SCENARIOS[name]!(...args) ?? "passed",
};

const [name = "", ...args] = Deno.args;
for (const line of `${await SCENARIOS[name]!(...args)}`.split("\n")) printLine(line);
Deno.exit(0);
