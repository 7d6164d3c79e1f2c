/** Root directories that contain only what a test puts in them. */
import { dirname } from "node:path";
import { sh } from "../shell.ts";

/** Identifies the statically linked BusyBox as a prerequisite. */
export const BUSYBOX = "/usr/share/doc/busybox-static";

const ENTER = `mount -t proc proc "$0/proc"; mount --rbind /dev "$0/dev"
[ -z "$1" ] || { mkdir -p "$0$1"; mount --bind "$1" "$0$1"; }
shift; exec env -i PATH=/bin "$(command -v chroot)" "$0" "$@"`;

/** Creates a root that has only empty /proc and /dev, and a copy of `executable` as /bascule. */
export function makeRoot(root: string, executable: string): void {
  for (const name of ["proc", "dev"]) Deno.mkdirSync(`${root}/${name}`, { recursive: true });
  Deno.copyFileSync(executable, `${root}/bascule`);
}

/** Writes a file and creates its directories. */
export function put(path: string, content: string | Uint8Array, mode = 0o755): void {
  Deno.mkdirSync(dirname(path), { recursive: true });
  Deno.writeFileSync(
    path,
    typeof content === "string" ? new TextEncoder().encode(content) : content,
    { mode },
  );
}

/** Installs BusyBox in /bin with hard links, as its container image does. */
export async function addBusyBox(root: string): Promise<void> {
  await sh(root, 'mkdir -p bin; cp /bin/busybox bin; "$PWD/bin/busybox" --install bin');
}

/** The prefix that runs a command in a root. The directory `shared` has the same path inside. */
export function inRoot(root: string, shared = ""): string[] {
  return ["unshare", "--mount", "sh", "-ec", ENTER, root, shared];
}
