/**
 * Third-party NBD clients that write and verify continuously, each in its own part of the volume.
 * They are configured as "NBD clients" in docs/storage/storage.md recommends.
 *
 * @module
 */
import assert from "node:assert/strict";
import type { Cluster } from "./cluster.ts";

/** The size of each client's part of the volume, in bytes. */
const PART = 1 << 20;
const PROGRAM = new URL("reconnecting_client.py", import.meta.url).pathname;

/** How the clients connect to the volume. */
export interface Transport {
  /** The URI for libnbd. */
  readonly uri: string;
  /** The server options for QEMU's NBD driver. */
  readonly server: string;
  /** The directory of the clients' certificates. If it is absent, TLS is not used. */
  readonly certificates?: string;
}

/** The client implementations. */
export type ClientKind = "libnbd" | "qemu-img" | "fio" | "nbdkit" | "nbdfuse";

function scripts({ uri, server, certificates }: Transport): Record<ClientKind, string> {
  const driver = `driver=nbd,${server},export=data,reconnect-delay=60,open-timeout=60`;
  const image = certificates === undefined ? driver : `${driver},tls-creds=tls ` +
    `--object tls-creds-x509,id=tls,endpoint=client,dir=${certificates}`;
  const relay = (name: string) =>
    `qemu-nbd --fork -t -e 4 --cache=writeback -k "$PWD/${name}.sock" --image-opts ${image}`;
  const passes = (pass: string) =>
    `n=0; until [ -e stop ]; do n=$((n % 255 + 1)); ${pass}; echo pass; done`;
  const behind = (name: string) => `--ioengine=nbd --uri=nbd+unix:///?socket=${name}.sock`;
  const fio = (target: string, part: number) =>
    `fio --thread --name=load ${target} --rw=randwrite --bs=8k ` +
    `--iodepth=16 --offset=${part * PART} --size=${PART} --verify=pattern --verify_pattern=$n%o ` +
    `--verify_fatal=1 --verify_state_save=0 --fsync=64 --minimal >/dev/null`;
  // `qemu-img bench` has no option for TLS certificates.
  const benched = certificates === undefined ? driver : "driver=nbd,path=bench.sock";
  return {
    libnbd: `/usr/bin/python3 ${PROGRAM} '${uri}' 0 ${PART} stop`,
    "qemu-img": `${certificates === undefined ? ":" : relay("bench")}\n` + passes(
      `qemu-img bench -w -d 16 -s 2048 -c ${PART / 2048} -o ${PART} --pattern=$n ` +
        `--image-opts ${benched} >/dev/null; ` +
        `qemu-io -c "read -q -P $n ${PART} ${PART}" --image-opts ${image}`,
    ),
    fio: `${relay("fio")}\n${passes(fio(behind("fio"), 2))}`,
    nbdkit:
      `nbdkit -U nbdkit.sock --log=stderr --filter=retry nbd uri='${
        uri.replace(/\?tls.*/, "")
      }' retry=60 ` +
      (certificates === undefined ? "" : `tls=require tls-certificates=${certificates} `) +
      `retries=60 retry-delay=1 retry-exponential=no\n${passes(fio(behind("nbdkit"), 3))}`,
    nbdfuse: `${relay("fuse")}; mkdir fuse; nbdfuse -C 1 fuse/disk --unix fuse.sock &
      until [ -e fuse/disk ]; do sleep 0.1; done\n${
      passes(fio("--filename=fuse/disk --direct=1", 4))
    }`,
  };
}

/** A set of busy clients that run on the host `client`. */
export class BusyClients implements AsyncDisposable {
  readonly #cluster: Cluster;
  readonly #names: string[] = [];
  readonly #ends: Promise<unknown>[] = [];
  readonly #codes = new Map<string, number>();

  /** Starts one client of each given implementation. */
  constructor(cluster: Cluster, way: Transport, makes: readonly ClientKind[]) {
    this.#cluster = cluster;
    const { network } = cluster;
    for (const name of makes) {
      const script = scripts(way)[name];
      Deno.writeTextFileSync(`${network.directory}/${name}.log`, "");
      const line = ["bash", "-ec", `exec >>${name}.log 2>&1\n${script}`];
      const [command, ...args] = network.on("client", line);
      const child = new Deno.Command(command!, { args, cwd: network.directory, stdin: "null" });
      this.#names.push(name);
      this.#ends.push(child.spawn().status.then(({ code }) => this.#codes.set(name, code)));
    }
  }

  /** The number of times that the libnbd client lost its connection with requests in flight. */
  get interruptions(): number {
    return this.#lines("libnbd").filter((line) => /^again [1-9]/.test(line)).length;
  }

  /** Waits until each client has verified everything that it has written so far. */
  async waitForProgress(): Promise<void> {
    const passes = (name: string) => this.#lines(name).filter((line) => line === "pass").length;
    for (const [name, before] of this.#names.map((name) => [name, passes(name)] as const)) {
      await this.#cluster.until(`${name} goes on`, () => {
        assert.ok(!this.#codes.has(name), this.#lastWords(name));
        return passes(name) >= before + (name === "libnbd" ? 2 : 1);
      });
    }
  }

  /** Stops the clients, and asserts that none has seen an error. */
  async finish(): Promise<void> {
    Deno.writeTextFileSync(`${this.#cluster.network.directory}/stop`, "");
    await this.#cluster.until("the clients end", () => this.#codes.size === this.#names.length);
    for (const [name, code] of this.#codes) assert.equal(code, 0, this.#lastWords(name));
  }

  /** Kills any remaining clients. */
  async [Symbol.asyncDispose](): Promise<void> {
    await this.#cluster.network.killAll("client");
    await Promise.all(this.#ends);
  }

  #lines(name: string): string[] {
    return Deno.readTextFileSync(`${this.#cluster.network.directory}/${name}.log`).split("\n");
  }

  #lastWords(name: string): string {
    return `${name} has ended:\n${this.#lines(name).slice(-15).join("\n")}`;
  }
}
