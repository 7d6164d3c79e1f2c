import assert from "node:assert/strict";
import { shellLine } from "../../src/base/quote.ts";
import { VERSION } from "../../src/cli/inspect/version.ts";
import { ROOT, textOf } from "../../tools/source_tree.ts";
import { makeCertificates } from "../dataplane/certificates.ts";
import { ran, sh, testWhere } from "../shell.ts";

// Deno would add non-optional dependencies to its lock file, and treat scripts as tasks. With a
// `prepare` script, installing from Git would leave a link to a folder that npm then deletes.
Deno.test("package.json has the program's version and no keys that affect Deno", () => {
  const manifest = JSON.parse(textOf("package.json"));
  assert.equal(manifest.version, VERSION);
  const read = ["dependencies", "devDependencies", "scripts", "workspaces", "imports", "exports"];
  assert.deepEqual(read.filter((key) => key in manifest), []);
});

const PACKAGE = "a prefix/node_modules/bascule";

/** Unpacks the tarball as npm would, but without Deno, and links its command into the directory. */
async function unpack(dir: string): Promise<void> {
  await sh(
    dir,
    `npm pack --silent --offline --cache cache ${shellLine(ROOT)}
    mkdir -p "${PACKAGE}" other; tar -xf *.tgz -C "${PACKAGE}" --strip-components 1
    ln -s "${PACKAGE}/bin/bascule" .; echo {} | tee other/deno.json >other/package.json`,
  );
}

async function addDeno(dir: string): Promise<void> {
  const cpu = Deno.build.arch === "aarch64" ? "arm64" : "x64";
  const deno = `${dir}/${PACKAGE}/node_modules/@deno/linux-${cpu}-glibc`;
  await Deno.mkdir(deno, { recursive: true });
  await Deno.symlink(Deno.execPath(), `${deno}/deno`);
}

// Breaks when the package lacks a file, or the program cannot start a copy of itself as `demo` and
// `report` do.
testWhere("which npm", "the npm package runs inside another project", async (dir) => {
  await unpack(dir);
  const [, info] = await ran([Deno.execPath(), "info", "--json"]);
  const env = { XDG_CACHE_HOME: `${dir}/cache`, DENO_DIR: JSON.parse(info).denoDir };
  const bascule = async (...args: string[]) =>
    (await ran([`${dir}/bascule`, ...args], { cwd: `${dir}/other`, env })).join();
  assert.match(await bascule("version"), /^1,.*no Deno executable/);
  await addDeno(dir);
  await Deno.rename(`${dir}/${PACKAGE}/main.ts`, `${dir}/${PACKAGE}/program.ts`);
  await Deno.writeTextFile(
    `${dir}/${PACKAGE}/main.ts`,
    `import { selfCommand } from "./src/os/process/self.ts";
    if (Deno.args[0] !== "again") await import("./program.ts");
    const [program, ...args] = [...selfCommand(), ...Deno.args.slice(1)];
    Deno.exit((await new Deno.Command(program, { args }).spawn().status).code);`,
  );
  assert.match(await bascule("again", "check", "-c", "no file"), /^2,,no file: no such file/);
  assert.equal(await sh(dir, "ls -A other"), "deno.json\npackage.json\n");
});

// Breaks when the first start ignores the authority that npm trusts, or fails with a stack trace.
testWhere(
  "which npm openssl",
  "the npm package trusts npm's certificate authority",
  async (dir) => {
    await unpack(dir);
    await addDeno(dir);
    const { directory, tls } = await makeCertificates(`${dir}/tls`);
    const [cert, key] = [tls.certificate, tls.key].map((path) => Deno.readTextFileSync(path));
    let requests = 0;
    const listener = { hostname: "127.0.0.1", port: 0, cert: cert!, key: key!, onListen() {} };
    await using registry = Deno.serve(listener, () => {
      requests++;
      return new Response(null, { status: 404 });
    });
    const env = {
      HOME: dir,
      PATH: Deno.env.get("PATH")!,
      NPM_CONFIG_REGISTRY: `https://127.0.0.1:${registry.addr.port}/`,
    };
    const start = async () =>
      (await ran([`${dir}/bascule`, "version"], { cwd: dir, env, clearEnv: true })).join();
    const refused = await start();
    assert.match(refused, /^1,[^]*bascule: cannot download the libraries .*npm config set cafile/);
    assert.doesNotMatch(refused, /Uncaught|^ +at /m);
    assert.equal(requests, 0);
    await Deno.writeTextFile(`${dir}/.npmrc`, `cafile=${directory}/ca-cert.pem\n`);
    await start();
    assert.ok(requests > 0);
  },
);
