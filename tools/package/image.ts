/** Builds the container image with Podman, from tools/package/image/Containerfile. */
import { createHash } from "node:crypto";
import { compilerFor } from "../compile/architectures.ts";
import { ROOT, textOf } from "../source_tree.ts";
import { buildFrom, completeCopyright, epochOf, EXECUTABLE, type Release } from "./content.ts";
import { outputOf } from "../programs.ts";

const INIT = "root/usr/libexec/bascule-init";
const FLAGS = ["-O2", "-s", "-static", "-nostdlib", "-ffreestanding", "-fno-stack-protector"];
const STATE = "writable/var/lib/bascule";
/** A store in the build's folder, which needs no mounts and leaves the machine's images alone. */
const podmanIn = (cwd: string) => (...args: string[]) =>
  outputOf(
    [
      ...["podman", `--root=${cwd}/store`, `--runroot=${cwd}/run`, `--tmpdir=${cwd}/tmp`],
      ...["--storage-driver=vfs", "--events-backend=none", ...args],
    ],
    "podman",
    { cwd },
  );

/**
 * Writes an archive for `podman load` and `docker load` into a folder, and returns its path. It has
 * Docker's media types, because Podman drops the health check of an image with those of OCI.
 */
export async function writeImage(
  release: Release,
  folder: string,
  compressor: "gzip" | "none" = "gzip",
): Promise<string> {
  const { version, architecture, executable } = release;
  const files = {
    "Containerfile": textOf("tools/package/image/Containerfile"),
    [`root/${EXECUTABLE}`]: executable,
    "root/etc/passwd": "root:x:0:0::/:/sbin/nologin\nbascule:x:65532:65532::/:/sbin/nologin\n",
    "root/etc/group": "root:x:0:\nbascule:x:65532:\n",
    "root/usr/share/licenses/bascule/LICENSE": completeCopyright(),
  };
  const emptyFolders = ["root/etc/bascule", "root/usr/libexec", "root/run", STATE];
  const tree = { files, programs: [`root/${EXECUTABLE}`], emptyFolders };
  const archive = compressor === "gzip" ? "image.tar.gz" : "image.tar";
  const output = `${folder}/bascule_${version}_${architecture}.${archive}`;
  // A tag cannot contain a plus sign.
  const tags = ["latest", version.replace("+", "-")].map((tag) => `localhost/bascule:${tag}`);
  return await buildFrom(tree, output, async (cwd, draft) => {
    const podman = podmanIn(cwd);
    const source = `${ROOT}/tools/package/image/init.c`;
    await outputOf([await compilerFor(architecture), ...FLAGS, "-o", INIT, source], "gcc", { cwd });
    await Deno.chmod(`${cwd}/${INIT}`, 0o755);
    await Deno.chmod(`${cwd}/${STATE}`, 0o770);
    await Deno.symlink("/dev/shm/bascule", `${cwd}/root/run/bascule`);
    await podman(
      ...["build", "--format=docker", "--pull=never", "--network=none", "--layers=false"],
      ...[`--platform=linux/${architecture}`, `--timestamp=${epochOf(release)}`],
      `--label=org.opencontainers.image.version=${version}`,
      ...tags.map((tag) => `--tag=${tag}`),
      ".",
    );
    await podman("save", "--format=docker-archive", "--output=saved.tar", ...tags);
    await repack(cwd);
    if (compressor === "gzip") await outputOf(["gzip", "--no-name", "image.tar"], "gzip", { cwd });
    await Deno.copyFile(`${cwd}/${archive}`, draft);
  });
}

/**
 * Turns `saved.tar` into a reproducible `image.tar`. Podman records the random name of the container
 * in which it has built the image, and repeats it in the entries for Docker before version 1.10.
 */
async function repack(cwd: string): Promise<void> {
  const folder = `${cwd}/saved`;
  const tar = (...args: string[]) => outputOf(["tar", ...args], "tar", { cwd: folder });
  const read = (name: string) => JSON.parse(Deno.readTextFileSync(`${folder}/${name}`));
  await Deno.mkdir(folder);
  await tar("-xf", "../saved.tar");
  const [{ Config, RepoTags, Layers }] = read("manifest.json");
  const { container: _id, container_config: _builder, ...image } = read(Config);
  const text = JSON.stringify({ ...image, config: { ...image.config, Hostname: "" } });
  const name = `${createHash("sha256").update(text).digest("hex")}.json`;
  const manifest = [{ Config: name, RepoTags: RepoTags.toSorted(), Layers }];
  await Deno.writeTextFile(`${folder}/${name}`, text);
  await Deno.writeTextFile(`${folder}/manifest.json`, JSON.stringify(manifest));
  await tar(
    ...["--format=ustar", "--mtime=@0", "--owner=0", "--group=0", "--numeric-owner", "--mode=444"],
    ...["-cf", "../image.tar", ...Layers, name, "manifest.json"],
  );
}
