/** Plain copies of files and blocks without a protocol, as the baseline for a resync. */
import { existsSync } from "node:fs";
import { freePort, output } from "./processes.ts";

/** Overwrites the beginning of `to` with the first `bytes` bytes of `from`. */
export async function dd(from: string, to: string, bytes: number): Promise<void> {
  const how = ["bs=1M", "iflag=count_bytes,fullblock", "conv=fsync,notrunc", "status=none"];
  await output("dd", [`if=${from}`, `of=${to}`, `count=${bytes}`, ...how]);
}

/** Returns the duration of `work` in seconds. */
export async function timed(work: () => Promise<unknown>): Promise<number> {
  const before = performance.now();
  await work();
  return (performance.now() - before) / 1000;
}

const ACCEPT = `use IO::Socket::INET; my $l = IO::Socket::INET->new(Listen => 1,
  LocalAddr => "127.0.0.1", LocalPort => $ARGV[0]) or die $!; my $c = $l->accept;
  open(STDIN, "<&", $c); exec "dd", "of=$ARGV[1]", "bs=1M", "iflag=fullblock",
  "conv=fsync,notrunc", "status=none";`;
const CONNECT = `use IO::Socket::INET; my $c; for (1 .. 500) { last if $c =
  IO::Socket::INET->new(PeerAddr => "127.0.0.1", PeerPort => $ARGV[0]);
  select(undef, undef, undef, 0.01); } open(STDOUT, ">&", $c); print STDERR "go\\n";
  exec "dd", "if=$ARGV[1]", "bs=1M", "status=none";`;

/**
 * Copies a file with `dd` over a TCP connection, and returns the seconds until the copy is synced.
 */
export async function ddOverTcp(source: string, target: string): Promise<number> {
  const port = String(freePort());
  const end = (script: string, path: string) =>
    new Deno.Command("perl", { args: ["-e", script, port, path], stdin: "null", stderr: "piped" })
      .spawn();
  const receiver = end(ACCEPT, target);
  const sender = end(CONNECT, source);
  const said = sender.stderr.getReader();
  // Start timing only when the sender reports that it is connected.
  await said.read();
  const seconds = await timed(() => receiver.status);
  await said.cancel();
  await receiver.stderr.cancel();
  await sender.status;
  return seconds;
}

/** Compiles a C program of this folder into `directory` once, and returns its path. */
export async function compileBeside(
  name: "delayed_disk" | "delayed_link" | "scattered_copy" | "plain_replica",
  directory: string,
): Promise<string> {
  const source = new URL(`${name}.c`, import.meta.url).pathname;
  const program = `${directory}/${name}`;
  if (!existsSync(program)) await output("cc", ["-O2", "-o", program, source]);
  return program;
}

/** Returns the sorted numbers of the blocks that fio wrote, according to its I/O log. */
export function writtenBlocks(log: string): BigUint64Array {
  const blocks = new Set<number>();
  for (const line of log.split("\n")) {
    const [, offset] = / write (\d+) 4096$/.exec(line) ?? [];
    if (offset !== undefined) blocks.add(Number(offset) / 4096);
  }
  return BigUint64Array.from([...blocks].sort((a, b) => a - b), BigInt);
}
