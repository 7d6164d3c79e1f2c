/** Tests that need a real systemd: that of this machine, or that of Debian 13. */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { existsSync } from "node:fs";
import { compileLauncher } from "../../tools/compile/executable_file.ts";
import { testUnless, whyNot } from "../needs.ts";

const BESIDE = new URL("./with_systemd.sh", import.meta.url).pathname;
const MAKE_ROOT = new URL("./debian_root.sh", import.meta.url).pathname;
const CACHE = Deno.env.get("XDG_CACHE_HOME") ?? `${Deno.env.get("HOME") ?? "/root"}/.cache`;
/** What the programs of a test need from this machine. */
const SHARED = [
  "/tmp",
  Deno.env.get("TMPDIR") ?? "",
  Deno.realPathSync(new URL("../..", import.meta.url)),
  Deno.execPath(),
  Deno.env.get("DENO_DIR") ?? `${CACHE}/deno`,
  "/usr/lib/ocf",
  "/etc/ha.d",
].filter((path) => path !== "" && existsSync(path));

/** The systems whose systemd is tested. */
export const SYSTEMS = ["this machine", "Debian 13"] as const;
export type System = typeof SYSTEMS[number];

/** The programs that the tests use on Debian 13. They share one root, which is downloaded once. */
const PACKAGES = [
  "openssh-server,sudo,rsync,e2fsprogs,nftables,iputils-ping,curl,openssl,python3,xz-utils",
  "adduser,busybox-static,faketime,qemu-utils,haproxy,nginx,redis-server",
].join();

/** The root folder of a system. That of Debian 13 is built once, and kept in the cache. */
export async function rootOf(system: System, packages = PACKAGES): Promise<string> {
  if (system === "this machine") return "/";
  const recipe = createHash("sha256").update(Deno.readFileSync(MAKE_ROOT)).update(packages)
    .digest("hex");
  const root = `${CACHE}/bascule-systemd/trixie-${recipe.slice(0, 16)}`;
  await Deno.mkdir(`${CACHE}/bascule-systemd`, { recursive: true });
  using lock = await Deno.open(`${root}.lock`, { create: true, write: true });
  await lock.lock(true);
  if (existsSync(root)) return root;
  if (existsSync(`${root}.new`)) await Deno.remove(`${root}.new`, { recursive: true });
  const args = ["900", "bash", MAKE_ROOT, "trixie", `${root}.new`, packages];
  const { code, said } = await outputOf(new Deno.Command("timeout", { args, stdin: "null" }));
  assert.equal(code, 0, `cannot build the Debian 13 root:\n${said.slice(-2_000)}`);
  await Deno.rename(`${root}.new`, root);
  return root;
}

/** Runs a command to its end. */
export async function outputOf(command: Deno.Command): Promise<{ code: number; said: string }> {
  const { code, stdout, stderr } = await command.output();
  return { code, said: new TextDecoder().decode(stdout) + new TextDecoder().decode(stderr) };
}

/**
 * Builds a command that runs with a private systemd instance. Nothing that it starts outlives it.
 *
 * @param packages the packages of a separate Debian 13 root, separated by commas
 */
export async function besideSystemd(
  system: System,
  command: readonly string[],
  options: Deno.CommandOptions = { stdin: "null" },
  packages?: string,
): Promise<Deno.Command> {
  const env = { BASCULE_ROOT: await rootOf(system, packages), BASCULE_SHARED: SHARED.join(":") };
  return new Deno.Command("sh", { ...options, args: [BESIDE, ...command], env });
}

/** Why systemd cannot run in namespaces on this machine; empty if it can. */
export const systemdMissing = await (async () => {
  const reason = whyNot(["root", "cc", "systemctl"]);
  if (reason !== undefined) return reason;
  const { code } = await outputOf(await besideSystemd("this machine", ["true"]));
  return code === 0 ? "" : "needs namespaces and an overlay file system in which systemd starts";
})();

/** Why the tests with logind and resource agents cannot run on a system; undefined if they can. */
export function whyNotOn(system: System): string | undefined {
  const needs = system === "Debian 13"
    ? ["debootstrap"]
    : ["dbus-daemon", "/usr/share/pam-configs/systemd", "ip"];
  const scripts = ["/usr/lib/ocf/resource.d/heartbeat/IPaddr2", "/etc/ha.d/resource.d/IPaddr2"];
  return whyNot([...needs, ...scripts]) ?? (systemdMissing || undefined);
}

interface Options {
  readonly judge?: (said: string) => void;
  readonly system?: System;
  /** The further programs that the test calls. */
  readonly needs?: readonly string[];
}

/** Runs its arguments. After a timeout, it shows what they were waiting for. */
const EXPLAIN_TIMEOUT = `"$@"; code=$?
  [ $code != 124 ] || { cat /proc/loadavg; ps axf; systemctl list-jobs; journalctl -n 30; }
  exit $code`;

let launcher: Promise<Uint8Array> | undefined;

/**
 * Registers a test that runs a program from this folder with a private systemd instance. The
 * program must succeed within `seconds`, and `judge` receives its output.
 */
export function systemdTest(
  name: string,
  [file = "", ...args]: readonly string[],
  seconds: number,
  { judge, system, needs = [] }: Options = {},
): void {
  const reason = (system === undefined ? systemdMissing || undefined : whyNotOn(system)) ??
    whyNot(needs);
  testUnless(reason, system === undefined ? name : `${name} (${system})`, async () => {
    // The Debian 13 root has no compiler.
    const built = await Deno.makeTempFile({ prefix: "bascule-launcher-" });
    try {
      await Deno.writeFile(built, await (launcher ??= compileLauncher()));
      const program = new URL(file, import.meta.url).pathname;
      const run = [Deno.execPath(), "run", "-A", "--quiet", program, ...args];
      const timed = ["timeout", `${seconds}`, "env", `BASCULE_LAUNCHER=${built}`, ...run];
      const command = ["sh", "-c", EXPLAIN_TIMEOUT, "sh", ...timed];
      const { code, said } = await outputOf(await besideSystemd(system ?? "this machine", command));
      assert.equal(code, 0, said);
      judge?.(said);
    } finally {
      await Deno.remove(built);
    }
  });
}
