import assert from "node:assert/strict";
import { shellLine } from "../../src/base/quote.ts";
import { VERSION } from "../../src/cli/inspect/version.ts";
import { currentInstallation } from "../../tools/compile/denort.ts";
import { ROOT, textOf } from "../../tools/source_tree.ts";
import { ran, sh, testWhere } from "../shell.ts";

// Deno would add non-optional dependencies to its lock file, and treat scripts as tasks. With a
// `prepare` script, installing from Git would leave a link to a folder that npm then deletes.
Deno.test("package.json has the program's version and no keys that affect Deno", () => {
  const manifest = JSON.parse(textOf("package.json"));
  assert.equal(manifest.version, VERSION);
  const read = ["dependencies", "devDependencies", "scripts", "workspaces", "imports", "exports"];
  assert.deepEqual(read.filter((key) => key in manifest), []);
});

// Breaks when the package lacks a file, or the program cannot start a copy of itself as `demo` and
// `report` do.
testWhere("which npm", "the npm package runs inside another project", async (dir) => {
  const root = "a prefix/node_modules/bascule";
  await sh(
    dir,
    `npm pack --silent --offline --cache cache ${shellLine(ROOT)}
    mkdir -p "${root}" other; tar -xf *.tgz -C "${root}" --strip-components 1
    ln -s "${root}/bin/bascule" .; echo {} | tee other/deno.json >other/package.json`,
  );
  const env = { XDG_CACHE_HOME: `${dir}/cache`, DENO_DIR: (await currentInstallation()).denoDir };
  const bascule = async (...args: string[]) =>
    (await ran([`${dir}/bascule`, ...args], { cwd: `${dir}/other`, env })).join();
  assert.match(await bascule("version"), /^1,.*no Deno executable/);
  const deno = `${dir}/${root}/node_modules/@deno/linux-${
    Deno.build.arch === "aarch64" ? "arm64" : "x64"
  }-glibc`;
  await Deno.mkdir(deno, { recursive: true });
  await Deno.symlink(Deno.execPath(), `${deno}/deno`);
  await Deno.rename(`${dir}/${root}/main.ts`, `${dir}/${root}/program.ts`);
  await Deno.writeTextFile(
    `${dir}/${root}/main.ts`,
    `import { selfCommand } from "./src/os/process/self.ts";
    if (Deno.args[0] !== "again") await import("./program.ts");
    const [program, ...args] = [...selfCommand(), ...Deno.args.slice(1)];
    Deno.exit((await new Deno.Command(program, { args }).spawn().status).code);`,
  );
  assert.match(await bascule("again", "check", "-c", "no file"), /^2,,no file: no such file/);
  assert.equal(await sh(dir, "ls -A other"), "deno.json\npackage.json\n");
});
