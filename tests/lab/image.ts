/**
 * Builds the files that every guest boots: a kernel, a small initial file system with the drivers,
 * and a root disk. They are made from Debian's packages and are cached.
 *
 * The packages are unpacked and not installed. Their scripts do not run, so building a whole system
 * takes only seconds.
 *
 * @module
 */
import { Buffer } from "node:buffer";
import { existsSync } from "node:fs";
import { basename } from "node:path";
import type { Architecture } from "../../tools/compile/build.ts";
import { must } from "../e2e/network.ts";
import { aptOf, type System } from "./debian.ts";

/** The packages that every guest has, together with their dependencies. */
const PACKAGES = [
  ...["base-files", "base-passwd", "bash", "busybox-static", "coreutils", "diffutils", "findutils"],
  ...["grep", "libc-bin", "libssl3", "mount", "procps", "sed", "socat", "util-linux"],
  ...["kmod", "systemd"],
  ...["iproute2", "iputils-arping", "iputils-ping"],
  ...["e2fsprogs", "nbd-client", "xfsprogs"],
];
/**
 * The drivers that a guest needs to find its disks and network interfaces, and to mount its root.
 */
const BOOT_MODULES = ["virtio_pci", "virtio_blk", "virtio_net", "virtio_console"]
  .concat(["crc32c_generic", "ext4", "af_packet"]);
/** Further kernel modules that can be loaded in a guest. */
const MODULES = ["nbd", "xfs", "loop", "dummy", "sch_netem", "softdog", "i6300esb", "autofs4"]
  .concat(["dm_mod", "dm_flakey", "dm_delay", "btrfs", "drbd"])
  .concat(["ocfs2", "ocfs2_stack_o2cb", "ocfs2_dlmfs", "gfs2", "tcp_diag"]);
/**
 * Paths that are not unpacked. Guests do not need them, and they would make up most of the image.
 */
const LEFT_OUT = ["usr/share/doc", "usr/share/man", "usr/share/locale", "usr/share/info"]
  .concat(["usr/share/perl", "usr/lib/python3*", "usr/lib/*-linux-gnu/perl", "usr/lib/udev"])
  .concat(["lib/udev", "lib/systemd/system/*/*udev*", "lib/systemd/system/*udev*"])
  .concat(["usr/lib/x86_64-linux-gnu/libLLVM*", "usr/lib/postgresql/15/lib/bitcode"])
  .concat(["lib/systemd/system-generators/*"]);

/** Units that are masked because they wait for absent hardware or are unnecessary in a guest. */
const MASKED = ["getty.target", "systemd-journal-flush.service", "systemd-update-utmp.service"]
  .concat(["systemd-update-utmp-runlevel.service", "systemd-sysusers.service"])
  .concat(["dev-hugepages.mount", "dev-mqueue.mount", "sys-kernel-debug.mount"])
  .concat(["sys-kernel-tracing.mount", "sys-kernel-config.mount", "sys-fs-fuse-connections.mount"])
  .concat(["proc-sys-fs-binfmt_misc.automount", "kmod-static-nodes.service"])
  .concat(["modprobe@.service", "systemd-modules-load.service", "systemd-random-seed.service"]);

const HERE = new URL(".", import.meta.url).pathname;
/** A cached image is deleted after it has been unused for this many milliseconds. */
const KEPT = 7 * 86_400_000;
/** Longest time for a slow step of the build, such as the download, in milliseconds. */
const TIMEOUT_MS = 10 * 60_000;

/** The paths of the read-only files from which a guest boots. */
export interface Image {
  readonly kernel: string;
  readonly initrd: string;
  /** A raw disk with an ext4 file system. */
  readonly root: string;
  readonly architecture: Architecture;
  /** The command that starts its own User-mode Linux. If absent, the host's is used. */
  readonly userMode?: readonly string[];
  readonly kernelArguments?: readonly string[];
}

/** Where the images of a system are cached. Without a system, those of the host's release. */
export function cacheOf(system?: System): string {
  const home = Deno.env.get("XDG_CACHE_HOME") ?? `${Deno.env.get("HOME") ?? "/root"}/.cache`;
  return `${home}/bascule-lab${
    system ? `/systems/${system.debian.codename}-${system.flavour}` : ""
  }`;
}

/**
 * The image of the current packages and of `more`, which is built unless it is cached. Without a
 * `system`, it has the host's release and needs no further package lists.
 */
export async function guestImage(more: readonly string[], system?: System): Promise<Image> {
  const cache = cacheOf(system);
  const { architecture, flavour } = system ?? { architecture: "amd64", flavour: "amd64" } as const;
  await Deno.mkdir(`${cache}/packages/partial`, { recursive: true });
  // The kernel releases the lock when its process exits, so a killed run does not block later ones.
  const lock = await Deno.open(`${cache}/lock`, { create: true, write: true });
  const folder = await Deno.makeTempDir({ prefix: "bascule-lab-" });
  try {
    await lock.lock(true);
    const apt = [
      ...system ? ["env", `APT_CONFIG=${await aptOf(system, `${cache}/apt`)}`] : [],
      ...["apt-get", "install", ...PACKAGES, `linux-image-${flavour}`, ...more],
    ];
    const packages = await newestPackages(folder, apt);
    const made = `${cache}/${await recipe(packages)}`;
    if (!existsSync(made)) {
      await removeUnused(cache, packages);
      await fromScratch(folder, `${cache}/packages`, [...apt, "--download-only"]);
      await build(folder, packages.map((name) => `${cache}/packages/${name}`), architecture);
      // The image gets its final name only when it is complete.
      await must(["mv", `${folder}/image`, `${made}.new`]);
      await Deno.rename(`${made}.new`, made);
    }
    await Deno.utime(made, new Date(), new Date());
    return {
      kernel: `${made}/kernel`,
      initrd: `${made}/initrd`,
      root: `${made}/root.img`,
      architecture,
    };
  } finally {
    await Deno.remove(folder, { recursive: true });
    lock.close();
  }
}

/** Names of the package files that a guest is made of. */
async function newestPackages(folder: string, apt: readonly string[]): Promise<string[]> {
  await Deno.mkdir(`${folder}/none/partial`, { recursive: true });
  const listed = await fromScratch(folder, `${folder}/none`, [...apt, "--print-uris"]);
  return [...listed.matchAll(/^'\S+' (\S+\.deb) /gm)].map(([, name]) => name!).sort();
}

/** Returns the cache key of an image: a hash of the package versions and of the build scripts. */
async function recipe(packages: readonly string[]): Promise<string> {
  const files = ["image.ts", "guest/init.sh", "guest/commands.sh", "guest/lab-commands.service"];
  const parts = [...packages, ...files.map((file) => Deno.readTextFileSync(HERE + file))];
  const sum = await crypto.subtle.digest("SHA-256", new TextEncoder().encode(parts.join("\0")));
  return new Uint8Array(sum).toHex().slice(0, 16);
}

/** Runs apt as if no package were installed, so that it selects all dependencies. */
async function fromScratch(
  folder: string,
  archives: string,
  apt: readonly string[],
): Promise<string> {
  await Deno.writeTextFile(`${folder}/status`, "");
  const options = [`Dir::State::status=${folder}/status`, `Dir::Cache::archives=${archives}`]
    .concat(["APT::Install-Recommends=0", "APT::Sandbox::User=root"]).flatMap((set) => ["-o", set]);
  return await must([...apt, "-qq", "-y", ...options], TIMEOUT_MS);
}

/** Builds the image in `folder`/image. */
async function build(
  folder: string,
  packages: readonly string[],
  architecture: Architecture,
): Promise<void> {
  const [root, image] = [`${folder}/root`, `${folder}/image`];
  await Deno.mkdir(image);
  await unpack(packages, root);
  const [release] = [...Deno.readDirSync(`${root}/lib/modules`)].map(({ name }) => name);
  // Debian does not compress its kernels for arm64.
  const install = architecture === "arm64" ? Deno.copyFile : unpackKernel;
  await install(`${root}/boot/vmlinuz-${release}`, `${image}/kernel`);
  await Deno.rename(`${root}/lib/modules`, `${folder}/all-modules`);
  await Deno.mkdir(`${folder}/kernel/lib`, { recursive: true });
  await Deno.rename(`${folder}/all-modules`, `${folder}/kernel/lib/modules`);
  await must(["depmod", "-b", `${folder}/kernel`, release!], TIMEOUT_MS);
  await keepModules(folder, release!);
  await makeInitrd(folder, release!);
  await configure(root);
  // The host cannot run programs of another architecture, and an agent needs neither step.
  if (architecture === "amd64") {
    for (const program of ["systemd-sysusers", "ldconfig"]) await must(["chroot", root, program]);
  }
  await must([
    ...["mke2fs", "-q", "-t", "ext4", "-m", "0", "-E", "lazy_itable_init=0", "-d", root],
    ...[`${image}/root.img`, "1536M"],
  ], TIMEOUT_MS);
}

/**
 * Decompresses an xz-compressed kernel in advance, which would take seconds on an emulated
 * processor.
 */
async function unpackKernel(packed: string, kernel: string): Promise<void> {
  const start = Buffer.from(await Deno.readFile(packed)).indexOf("fd377a585a00", 0, "hex");
  if (start < 0) return await Deno.copyFile(packed, kernel);
  const pipe = 'tail -c +"$0" "$1" | xz -dc --single-stream >"$2"';
  await must(["sh", "-c", pipe, `${start + 1}`, packed, kernel]);
}

async function unpack(packages: readonly string[], root: string): Promise<void> {
  for (const directory of ["bin", "sbin", "lib", "lib64"]) {
    await Deno.mkdir(`${root}/usr/${directory}`, { recursive: true });
    await Deno.symlink(`usr/${directory}`, `${root}/${directory}`);
  }
  const without = LEFT_OUT.map((path) => `--exclude=./${path}`);
  for (const path of packages) {
    const pipe = 'set -o pipefail; dpkg-deb --fsys-tarfile "$0" | tar -x -C "$@"';
    await must(
      ["bash", "-c", pipe, path, root, "--keep-directory-symlink", ...without],
      TIMEOUT_MS,
    );
  }
}

/** Returns the files of these modules and their dependencies, in load order. */
async function moduleFiles(folder: string, release: string, names: string[]): Promise<string[]> {
  const show = ["modprobe", "-d", `${folder}/kernel`, "-S", release, "--show-depends", "-a"];
  const shown = await must([...show, ...names]);
  return [...new Set([...shown.matchAll(/^insmod (\S+)/gm)].map(([, path]) => path!))];
}

async function keepModules(folder: string, release: string): Promise<void> {
  const [from, to] = [`${folder}/kernel`, `${folder}/root`];
  for (const path of await moduleFiles(folder, release, [...BOOT_MODULES, ...MODULES])) {
    const kept = to + path.slice(from.length);
    await Deno.mkdir(kept.replace(/\/[^/]*$/, ""), { recursive: true });
    await Deno.copyFile(path, kept);
  }
  for (const list of ["modules.builtin", "modules.builtin.modinfo", "modules.order"]) {
    const path = `/lib/modules/${release}/${list}`;
    await Deno.copyFile(from + path, to + path);
  }
  await must(["depmod", "-b", to, release]);
}

/** Builds the initrd, which contains BusyBox, the drivers and `init.sh`. */
async function makeInitrd(folder: string, release: string): Promise<void> {
  const first = `${folder}/first`;
  for (const directory of ["bin", "modules", "proc", "sys", "dev", "root"]) {
    await Deno.mkdir(`${first}/${directory}`, { recursive: true });
  }
  await Deno.copyFile(`${folder}/root/bin/busybox`, `${first}/bin/busybox`);
  const order = [];
  for (const path of await moduleFiles(folder, release, BOOT_MODULES)) {
    const name = basename(path, ".xz");
    await must(["sh", "-c", 'xz -dcf "$0" >"$1"', path, `${first}/modules/${name}`]);
    order.push(`${name}\n`);
  }
  await Deno.writeTextFile(`${first}/modules/order`, order.join(""));
  await Deno.copyFile(`${HERE}guest/init.sh`, `${first}/init`);
  await Deno.chmod(`${first}/init`, 0o755);
  const pack = 'cd "$0" && find . | cpio --quiet -o -H newc >"$1"';
  await must(["sh", "-c", pack, first, `${folder}/image/initrd`]);
}

/** Performs the necessary parts of the packages' installation scripts, which are not run. */
async function configure(root: string): Promise<void> {
  const directories = ["dev", "proc", "sys", "run", "tmp", "root", "srv", "etc/bascule"]
    .concat(["usr/local/bin", "usr/local/lib"]);
  for (const directory of directories) {
    await Deno.mkdir(`${root}/${directory}`, { recursive: true });
  }
  for (const file of ["passwd", "group"]) {
    await Deno.copyFile(`${root}/usr/share/base-passwd/${file}.master`, `${root}/etc/${file}`);
  }
  await Deno.writeTextFile(`${root}/etc/machine-id`, "");
  await Deno.copyFile(`${HERE}guest/commands.sh`, `${root}/usr/local/lib/commands.sh`);
  const [units, unit] = [`${root}/etc/systemd/system`, "lab-commands.service"];
  await Deno.mkdir(`${units}/multi-user.target.wants`, { recursive: true });
  await Deno.copyFile(`${HERE}guest/${unit}`, `${units}/${unit}`);
  await Deno.symlink(`../${unit}`, `${units}/multi-user.target.wants/${unit}`);
  for (const masked of MASKED) await Deno.symlink("/dev/null", `${units}/${masked}`);
}

/**
 * Deletes the cached images that have expired, and the packages that the new image does not use.
 */
async function removeUnused(cache: string, packages: readonly string[]): Promise<void> {
  for (const { name, isDirectory } of [...Deno.readDirSync(cache)]) {
    const used = Deno.statSync(`${cache}/${name}`).mtime?.getTime() ?? 0;
    const old = name.endsWith(".new") || (/^[0-9a-f]{16}$/.test(name) && Date.now() - used > KEPT);
    if (isDirectory && old) await Deno.remove(`${cache}/${name}`, { recursive: true });
  }
  for (const { name, isFile } of [...Deno.readDirSync(`${cache}/packages`)]) {
    if (isFile && !packages.includes(name)) await Deno.remove(`${cache}/packages/${name}`);
  }
}
