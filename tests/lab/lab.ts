/**
 * A cluster of guests for a test: two data nodes with one disk each and a witness, on two networks.
 * Each guest has its own kernel and systemd, and runs the compiled `dist/bascule` as a user would
 * install it.
 *
 * A test triggers events and waits for conditions, never for a fixed time. Guests are slow,
 * especially when the host is busy.
 *
 * @module
 */
import assert from "node:assert/strict";
import { errorMessage } from "../../src/base/errors.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { whyNot } from "../needs.ts";
import { must } from "../e2e/network.ts";
import { basculeExecutable } from "../executable.ts";
import { VERSION } from "../../src/cli/inspect/version.ts";
import { createKeyFile } from "../../src/config/secrets/key_file.ts";
import type { GroupStatus, StatusDocument } from "../../src/status/types.ts";
import { writePackage } from "../../tools/package/debian.ts";
import { executableFor } from "../../tools/package/executable.ts";
import { ROOT } from "../../tools/source_tree.ts";
import type { System } from "./debian.ts";
import { Guest } from "./guest.ts";
import { EMULATORS, type Hardware, USER_MODE } from "./hardware.ts";
import { guestImage } from "./image.ts";
import { installedImage } from "./installed_image.ts";
import { Room, Switch } from "./network.ts";
import { configuration, type Plan, VIRTUAL_ADDRESS } from "./plan.ts";

/** Longest wait for any condition, milliseconds: no test depends on how long it really takes. */
const TIMEOUT_MS = 600_000;
const MIB = 1 << 20;
const TOOLS = "root cc apt-get dpkg-deb cpio depmod mke2fs xz ip taskset".split(" ");
/** Removes the files of the lab when nobody holds the other end of its standard input any more. */
const GUARDIAN = 'read -r _; rm -rf "$1"';

/** Prints what a stopped group must not leave: mounts, devices, links, processes that wait for a disk. */
const LEFT = `shopt -s nullglob
echo /sys/block/nbd*/pid /sys/block/loop*/loop /run/bascule/*.dev
grep -h -s -E ' /srv |^[0-9]+ \\(.*\\) D ' /proc/mounts /proc/[0-9]*/stat
ip -o address show to ${VIRTUAL_ADDRESS}`;

/** What this machine lacks for a lab of that make; empty: nothing. */
export function lackForLab(emulated: boolean, plan?: Plan): string {
  const tools = [
    ...TOOLS,
    ...plan?.tools ?? [],
    ...emulated ? [EMULATORS.amd64.program, "qemu-img"] : [USER_MODE],
    ...plan?.installed ? ["debootstrap"] : [],
    ...plan?.witness ? [EMULATORS.arm64.program, "qemu-img", "aarch64-linux-gnu-gcc", "npm"] : [],
  ];
  return whyNot(tools)?.replace("needs ", "") ?? "";
}

/** What a guest runs, and on which kind of machine. */
type Platform = Pick<Hardware, "emulated" | "image" | "programs">;

/** The machines and what connects them. */
export class Lab {
  /** What has the programs that a lab needs on this machine. */
  static readonly PACKAGES =
    "user-mode-linux qemu-system-x86 qemu-utils cpio kmod e2fsprogs xz-utils iproute2 " +
    "debootstrap qemu-system-arm gcc-aarch64-linux-gnu libc6-dev-arm64-cross";
  readonly plan: Plan;
  /** Of the volume, which a trial may enlarge. */
  sizeMiB: number;
  /** For clients, and between the servers. */
  readonly networks: readonly [Switch, Switch];
  readonly #room: Room;
  readonly #directory: string;
  readonly #guardian: Deno.ChildProcess;
  #guests: Guest[] = [];

  private constructor(plan: Plan, directory: string, room: Room, networks: [Switch, Switch]) {
    this.plan = plan;
    this.#room = room;
    this.networks = networks;
    this.sizeMiB = plan.sizeMiB;
    this.#directory = directory;
    this.#guardian = new Deno.Command("sh", {
      args: ["-c", GUARDIAN, "guardian", directory],
      stdin: "piped",
      stdout: "null",
      stderr: "null",
      // In a session of its own it outlives an interrupt from the terminal.
      detached: true,
    }).spawn();
  }

  /** Makes the machines, installs bascule on each, and brings the group up. */
  static async create(plan: Plan, emulated: boolean): Promise<Lab> {
    const image =
      await (plan.installed ? installedImage(plan.installed) : guestImage(plan.packages));
    const executable = await Deno.readFile(await basculeExecutable());
    const room = await Room.create();
    const lab = new Lab(plan, await Deno.makeTempDir({ prefix: "bsc-lab-" }), room, [
      await Switch.create(room, "lan"),
      await Switch.create(room, "own"),
    ]);
    try {
      const servers = { emulated, image, programs: await lab.#makePrograms(executable, "servers") };
      await lab.#makeGuests(servers, plan.witness ? await lab.#platformOf(plan.witness) : servers);
      createKeyFile(`${lab.#directory}/key`);
      await Promise.all(lab.#guests.map((guest) => lab.#install(guest)));
      if (!plan.fresh) await lab.explained(() => lab.#format());
      return lab;
    } catch (error) {
      await lab.remove();
      throw error;
    }
  }

  get a(): Guest {
    return this.#guests[0]!;
  }

  get b(): Guest {
    return this.#guests[1]!;
  }

  get witness(): Guest {
    return this.#guests[2]!;
  }

  /** All three. */
  get guests(): readonly Guest[] {
    return this.#guests;
  }

  /** The server that this one is not. */
  other(server: Guest): Guest {
    return server === this.a ? this.b : this.a;
  }

  /** Runs a command on all three at once. */
  async everywhere(command: string): Promise<void> {
    await Promise.all(this.#guests.map((guest) => guest.must(command)));
  }

  /** Whether all cables of a guest lose everything. */
  async isolate({ name }: Guest, isolated: boolean): Promise<void> {
    for (const network of this.networks) await network.lose(name, isolated);
  }

  /** Waits until both replicas are up to date, and lets server a run the group if it does not. */
  async settle(): Promise<void> {
    await this.waitInSync();
    if (await this.owner() !== this.a) await this.move(this.a);
  }

  /** Moves the group, and does not bind it there. */
  async move(to: Guest): Promise<void> {
    const group = this.plan.type === "ocfs2" ? "@data" : "web";
    const tell = (what: object) => this.#ask(to, "POST /v1/command", { ...what, group });
    let answer = "";
    // A guest that gets no processor for seconds is passed over, rightly.
    await this.until(`the group has moved to ${to.name}`, async () => {
      if (answer !== "") await this.waitInSync();
      answer = await tell({ type: "move", to: to.name });
      return !answer.includes("was abandoned");
    });
    // Many services take longer than the agent lets anybody wait for its answer.
    if (answer.includes("still in progress")) await this.waitForOwner(to);
    else assert.match(answer, /^HTTP\S+ 200/);
    assert.match(await tell({ type: "unmove" }), /^HTTP\S+ 200/);
    await this.waitForOwner(to);
  }

  /** What the agent of a guest says; null when it does not answer. */
  async status(guest: Guest): Promise<StatusDocument | null> {
    const body = (await this.#ask(guest, "GET /v1/status")).split("\r\n\r\n")[1];
    return body === undefined ? null : JSON.parse(body);
  }

  /** Waits until a server runs the group. */
  async owner(): Promise<Guest> {
    let owner: Guest | undefined;
    await this.until("a server runs the group", async () => {
      const group = await this.#group(this.witness);
      owner = this.#guests.find(({ name }) => name === group?.owner);
      return owner !== undefined && await this.#runs(owner);
    });
    return owner!;
  }

  /** Gives what reads the log of a guest's agent from this moment on, each line after its time. */
  async logFromNow(guest: Guest): Promise<() => Promise<string>> {
    const now = (await guest.must("echo $EPOCHREALTIME")).trim();
    return () => guest.must(`journalctl --no-pager -o short-unix -t bascule --since @${now}`);
  }

  /** Waits until nothing of the group is on a server. */
  async waitUntilNothingIsLeft(server: Guest): Promise<void> {
    let left = "";
    await this.until(
      "nothing is left",
      async () => (left = (await server.must(LEFT)).trim()) === "",
    )
      .catch((error) => assert.fail(`${error.message} on ${server.name}: ${left}`));
  }

  /** Holds the file system still, and looks at both disks from outside. */
  async compareReplicas(): Promise<void> {
    await this.waitInSync();
    const owner = await this.owner();
    await owner.must("fsfreeze --freeze /srv && sync /run/bascule/data.dev");
    try {
      await this.compareDisks();
    } finally {
      await owner.must("fsfreeze --unfreeze /srv");
    }
  }

  /** Fails unless both disks begin with the same volume; as ext4, with nothing to replay or mend. */
  async compareDisks(): Promise<void> {
    await must(["cmp", "-n", `${this.sizeMiB * MIB}`, this.a.disk, this.b.disk]);
    if (this.plan.type !== "ext4") return;
    assert.doesNotMatch(await must(["e2fsck", "-f", "-n", this.a.disk]), /journal recovery/);
  }

  /** Waits until this guest says that it runs the group. */
  waitForOwner(guest: Guest): Promise<void> {
    return this.until(`${guest.name} runs the group`, () => this.#runs(guest));
  }

  /** Waits until both servers know that both replicas are up to date. */
  waitInSync(): Promise<void> {
    return this.until("both replicas are up to date", async () => {
      for (const guest of [this.a, this.b]) {
        const volume = (await this.status(guest))?.volumes[0];
        const isInSync = volume?.disk === "UpToDate" && volume.upToDate.length === 2;
        if (!isInSync || volume.connection !== "Connected") return false;
      }
      return true;
    });
  }

  /** Waits for a condition; fails with `what` when it does not come. */
  async until(what: string, probe: () => Promise<boolean>): Promise<void> {
    const deadline = performance.now() + TIMEOUT_MS;
    while (!await probe()) {
      assert.ok(performance.now() < deadline, `waited ${TIMEOUT_MS / 1000} s in vain: ${what}`);
      // Each question takes from the processors what the answer is waiting for.
      await this.sleep(1);
    }
  }

  /**
   * Runs a command that asks the agent before it does anything, and has to succeed. On a busy host an emulated
   * agent takes longer than the command line waits: then it is said again, as a person would.
   */
  async whenAnswered(guest: Guest, command: string): Promise<string> {
    let said = "";
    await this.until(`the agent answers ${command}`, async () => {
      const { code, stdout, stderr } = await guest.run(command);
      if (code !== 0 && stderr.includes("did not respond within 5 s")) return false;
      assert.equal(code, 0, `${guest.name}: ${command}: exit code ${code}: ${stdout}${stderr}`);
      said = stdout;
      return true;
    });
    return said;
  }

  /** Lets so many seconds pass. */
  sleep(seconds: number): Promise<void> {
    return sleep(seconds * 1000);
  }

  /** An error of `act` carries the end of every agent's log. */
  async explained(act: () => Promise<void>): Promise<void> {
    try {
      await act();
    } catch (cause) {
      const text = errorMessage(cause);
      throw new Error(`${text}\n${await this.lastWords()}`, { cause });
    }
  }

  /** The end of the log of every agent that can still be asked. */
  async lastWords(): Promise<string> {
    const words = await Promise.all(this.#guests.map(async (guest) => {
      const log = guest.run(
        "dmesg | tail -n 8; journalctl --no-pager -o short-iso -n 20 -t systemd; " +
          "journalctl --no-pager -o short-iso -n 20 -p warning; " +
          "journalctl --no-pager -o cat -n 50 -t bascule",
        60_000,
      );
      const text = await log.then(({ stdout }) => stdout, (error) => String(error));
      return `--- log of ${guest.name}\n${text}`;
    }));
    return words.join("\n");
  }

  /** Switches everything off and removes it. */
  async remove(): Promise<void> {
    for (const guest of this.#guests) await guest.powerCut();
    await this.#room.remove();
    await this.#guardian.stdin.close();
    await this.#guardian.status;
  }

  /** The group that has the Primary. */
  async #group(guest: Guest): Promise<GroupStatus | undefined> {
    const groups = (await this.status(guest))?.groups ?? [];
    return groups.find(({ name }) => name === "@data") ?? groups[0];
  }

  async #runs(guest: Guest): Promise<boolean> {
    const group = await this.#group(guest);
    return group?.owner === guest.name && group.state === "running";
  }

  /** Not by the command line, whose start takes an emulated processor many seconds. */
  async #ask(guest: Guest, request: string, body?: unknown): Promise<string> {
    const text = body === undefined ? "" : JSON.stringify(body);
    const whole = `${request} HTTP/1.0\r\nContent-Length: ${text.length + 1}\r\n\r\n${text}`;
    const to = "UNIX:/run/bascule/agent.sock,shut-none";
    return (await guest.run(`socat -t 200 - ${to} <<<'${whole}'`)).stdout;
  }

  async #format(): Promise<void> {
    const format = `bascule volume format data --type ${this.plan.type} --yes`;
    if (!this.plan.ownMount) await this.whenAnswered(this.a, format);
    else {
      const failed = async () => (await this.status(this.a))?.groups[0]?.failed ?? {};
      await this.until("it has failed", async () => Object.keys(await failed()).length === 2);
      await this.a.must(`set -e; bascule stop web; ${format}; bascule start web || true`);
    }
    await this.owner();
  }

  async #platformOf(system: System): Promise<Platform> {
    const programs = await this.#makePrograms(await executableFor(system.architecture), "witness");
    return { emulated: true, image: await guestImage([], system), programs };
  }

  async #makeGuests(servers: Platform, witness: Platform): Promise<void> {
    const { memoryMiB = 512, processors = 1, sizeMiB, spareDisk } = this.plan;
    for (const [index, name] of ["node1", "node2", "witness"].entries()) {
      const cards = [];
      for (const [number, network] of this.networks.entries()) {
        cards.push({ address: `10.89.${number}.${index + 1}/24`, tap: await network.lay(name) });
      }
      const directory = `${this.#directory}/${index}`;
      const disks = ["data", ...spareDisk ? ["spare"] : []].map((it) => `${directory}/${it}.img`);
      const own = name === "witness"
        ? { ...witness, memoryMiB: 384, disks: [] }
        : { ...servers, memoryMiB, processors, disks };
      const hardware = { ...own, name, cards, directory };
      this.#guests.push(await Guest.create(hardware, (sizeMiB + 40) * MIB, this.#room));
    }
  }

  /** A disk with the executable on it, or its package. */
  async #makePrograms(executable: Uint8Array, name: string): Promise<string> {
    const [folder, disk] = [`${this.#directory}/programs`, `${this.#directory}/${name}.img`];
    await Deno.mkdir(folder);
    if (this.plan.fresh && !this.plan.unpackaged) {
      const release = { version: VERSION, date: new Date(), architecture: "amd64" } as const;
      // A guest on a busy host would need minutes to decompress it.
      await writePackage({ ...release, executable }, folder, "none");
    } else await Deno.writeFile(`${folder}/bascule`, executable, { mode: 0o755 });
    const size = Math.ceil(executable.length / MIB * 1.05) + 8;
    await must(
      ["mkfs.ext4", "-q", "-O", "^has_journal", "-d", folder, disk, `${size}M`],
      TIMEOUT_MS,
    );
    await Deno.remove(folder, { recursive: true });
    return disk;
  }

  /** Boots a guest and puts everything in place that a user would. */
  async #install(guest: Guest): Promise<void> {
    guest.powerOn();
    if (this.plan.fresh) return;
    if (this.plan.installed) await guest.must("mkdir /etc/bascule");
    const unit = await Deno.readTextFile(`${ROOT}/config/bascule.service`);
    await guest.write("/etc/systemd/system/bascule.service", unit);
    for (const [path, text] of Object.entries(this.plan.files)) await guest.write(path, text);
    await guest.write("/etc/bascule/key", await Deno.readTextFile(`${this.#directory}/key`), "077");
    await guest.write("/etc/bascule/bascule.toml", configuration(this.plan));
    if (guest !== this.witness && this.plan.setUp) await guest.must(this.plan.setUp);
    if (guest !== this.witness) await guest.must("bascule volume create data");
    await guest.must("systemctl enable --no-reload bascule && sync && systemctl start bascule");
  }
}
