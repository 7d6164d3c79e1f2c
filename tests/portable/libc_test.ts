/** The choice between the host's glibc and the bundled one, on hosts with all kinds of C library. */
import assert from "node:assert/strict";
import { Buffer } from "node:buffer";
import { NATIVE, TARGETS } from "../../tools/compile/architectures.ts";
import { DENO_LIBRARIES } from "../../tools/compile/executable_file.ts";
import { ROOT } from "../../tools/source_tree.ts";
import { must, run } from "../e2e/network.ts";
import { testUnless, testWith, whyNot } from "../needs.ts";
import { sh } from "../shell.ts";
import { compileProbe } from "./compiled_probe.ts";
import { addBusyBox, BUSYBOX, inRoot, makeRoot, put } from "./root.ts";

const { triplet, loader } = TARGETS[NATIVE];
const LIB = `/lib/${triplet}`;
const INTERPRETER = `${NATIVE === "amd64" ? "/lib64" : "/lib"}/${loader}`;
/** The ELF hash of "GLIBC_2.27". */
const REQUIRED_VERSION = Buffer.from("87919606", "hex");

async function addGlibc(root: string): Promise<void> {
  for (const name of [loader, ...DENO_LIBRARIES]) {
    put(`${root}${LIB}/${name}`, Deno.readFileSync(`${LIB}/${name}`));
  }
  await sh(root, `mkdir lib64; ln -s ${LIB}/${loader} .${INTERPRETER}`);
}

/** Adds libraries that have no symbol versions, like those for musl, and crash if they are loaded. */
async function addForeign(root: string, ...paths: string[]): Promise<void> {
  const source = "__attribute__((constructor)) void _start(void) { __builtin_trap(); }";
  await sh(root, `echo '${source}' | cc -shared -nostdlib -o foreign -xc -`);
  for (const path of paths) put(root + path, Deno.readFileSync(`${root}/foreign`));
}

async function probe(root: string, ...args: string[]): Promise<string> {
  return (await must([...inRoot(root), "/bascule", ...args])).trim();
}

const CASES: Record<string, (root: string) => Promise<void>> = {
  async "an empty root uses the bundled glibc"(root) {
    assert.equal(await probe(root, "libc"), "bundled");
  },

  async "the host's glibc is preferred, wherever its loader finds the libraries"(root) {
    await addGlibc(root);
    assert.equal(await probe(root, "libc"), "host");
    await sh(root, `mv .${LIB}/libgcc_s.so.1 lib`);
    assert.equal(await probe(root, "libc"), "host");
  },

  async "a glibc that lacks any one library is not used"(root) {
    await addGlibc(root);
    for (const name of DENO_LIBRARIES) {
      Deno.renameSync(`${root}${LIB}/${name}`, `${root}/away`);
      assert.equal(await probe(root, "libc"), "bundled", name);
      Deno.renameSync(`${root}/away`, `${root}${LIB}/${name}`);
    }
  },

  async "a glibc that is too old is not used, and its loader's errors are not shown"(root) {
    await addGlibc(root);
    const libc = Buffer.from(Deno.readFileSync(`${LIB}/libc.so.6`));
    libc.writeUInt32LE(1, libc.indexOf(REQUIRED_VERSION));
    put(`${root}${LIB}/libc.so.6`, libc);
    const outcome = await run([...inRoot(root), "/bascule", "libc"]);
    assert.deepEqual(outcome, { code: 0, stdout: "bundled\n", stderr: "" });
  },

  async "a compatibility layer under the names of glibc is not used"(root) {
    await addForeign(root, INTERPRETER, ...DENO_LIBRARIES.map((name) => `/lib/${name}`));
    assert.equal(await probe(root, "libc"), "bundled");
    put(root + INTERPRETER, "");
    assert.equal(await probe(root, "libc"), "bundled");
  },

  async "OpenSSL is loaded only if it was built for glibc"(root) {
    const names = ["libcrypto.so.3", "libssl.so.3"];
    await addForeign(root, ...names.map((name) => `/usr/lib/${name}`));
    assert.equal(await probe(root, "gcm"), "false");
    assert.match(await probe(root, "tls"), /TLS requires OpenSSL 3.*musl cannot be used/);
    for (const name of names) put(`${root}/usr/lib64/${name}`, Deno.readFileSync(`${LIB}/${name}`));
    // Later builds of OpenSSL need compression libraries.
    await sh(root, `cp ${LIB}/libz.so.1 ${LIB}/libzstd.so.1 usr/lib`);
    assert.deepEqual([await probe(root, "gcm"), await probe(root, "tls")], ["true", "loaded"]);
  },

  async "names are resolved without the host's name service modules"(root) {
    await addBusyBox(root);
    await addForeign(root, "/lib/libnss_old.so.2");
    put(`${root}/etc/nsswitch.conf`, "hosts: old files dns\npasswd: old\n");
    put(`${root}/etc/hosts`, "192.0.2.1 listed.test\n");
    put(`${root}/etc/resolv.conf`, "nameserver 127.0.0.1\n");
    const script = "ip link set lo up; /bascule resolve listed.test served.test";
    const found = await must(["unshare", "--net", ...inRoot(root), "sh", "-ec", script]);
    assert.equal(found, "192.0.2.1 192.0.2.2\n");
  },

  async "children inherit the user's LD_PRELOAD, and nothing of the bundled glibc"(root) {
    await addBusyBox(root);
    await addForeign(root, "/lib/user.so");
    assert.doesNotMatch(await probe(root, "child", "env; ls -l /proc/$$/fd"), /LD_|DENO|memfd/);
    const command = ["env", "LD_PRELOAD=/lib/user.so", "/bascule", "child", "env"];
    assert.match(await must([...inRoot(root), ...command]), /^LD_PRELOAD=\/lib\/user.so$/m);
  },

  async "BASCULE_LIBC overrides the choice"(root) {
    await addBusyBox(root);
    const choose = (value: string) =>
      run([...inRoot(root), "env", `BASCULE_LIBC=${value}`, "/bascule", "libc"]);
    assert.match((await choose("host")).stderr, /is glibc installed/);
    assert.match((await choose("musl")).stderr, /must be "host" or "bundled"/);
    await addGlibc(root);
    assert.equal((await choose("bundled")).stdout, "bundled\n");
  },
};

// Breaks when the executable does not start on some host, or mixes two C libraries in one process.
testUnless(
  whyNot(["root", "cc", "openssl", BUSYBOX], ["unshare --mount --net true", "namespaces"]),
  "the executable runs whatever C library the host has",
  async (t) => {
    const directory = await Deno.makeTempDir({ prefix: "bascule-test-" });
    try {
      const [executable, root] = [await compileProbe(directory), `${directory}/root`];
      for (const [name, body] of Object.entries(CASES)) {
        makeRoot(root, executable);
        await t.step(name, () => body(root));
        await Deno.remove(root, { recursive: true });
      }
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  },
);

// Breaks when a new Deno needs more from the host than the launcher checks.
testWith("cc")(
  "the launcher knows the libraries and the glibc version that Deno needs",
  async () => {
    const elf = await must(["readelf", "--wide", "--dynamic", "--version-info", Deno.execPath()]);
    const all = (pattern: RegExp) => [...elf.matchAll(pattern)].map(([, found]) => found!);
    const needed = all(/\(NEEDED\).*\[(.*)\]/g);
    assert.deepEqual(needed.filter((name) => !DENO_LIBRARIES.includes(name)), [loader]);
    const newest = Math.max(...all(/GLIBC_2\.(\d+)/g).map(Number));
    const header = Deno.readTextFileSync(`${ROOT}/src/native/host_libc.h`);
    assert.equal(/REQUIRED_GLIBC "(.*)"/.exec(header)?.[1], `GLIBC_2.${newest}`);
  },
);
