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
import { isClusterFileSystem } from "../../src/config/lock_types.ts";
import { createKeyFile } from "../../src/config/secrets/key_file.ts";
import type { GroupStatus, StatusDocument } from "../../src/status/types.ts";
import { writePackage } from "../../tools/package/debian.ts";
import { buildExecutable } from "../../tools/compile/build.ts";
import { ROOT } from "../../tools/source_tree.ts";
import { documentAt, request } from "./api.ts";
import type { System } from "./debian.ts";
import { Guest } from "./guest.ts";
import { EMULATORS, type Hardware, USER_MODE } from "./hardware.ts";
import { guestImage } from "./image.ts";
import { installedImage } from "./installed_image.ts";
import { NetworkNamespace, Switch } from "./network.ts";
import { configuration, type Plan, VIRTUAL_ADDRESS } from "./plan.ts";
import { keepLogs } from "../failure_logs.ts";

/** The timeout of every wait. It is generous because no test depends on the actual duration. */
const TIMEOUT_MS = 600_000;
const MIB = 1 << 20;
const TOOLS = "root cc apt-get dpkg-deb cpio depmod mke2fs xz ip taskset".split(" ");
/**
 * A script that deletes the lab's files when its standard input closes, even if the test was
 * killed.
 */
const GUARDIAN = 'read -r _; rm -rf "$1"';

/**
 * Prints the leftovers of a stopped group: mounts, devices, links, its address, and processes
 * blocked on I/O.
 */
const LIST_LEFTOVERS = `shopt -s nullglob
echo /sys/block/nbd*/pid /sys/block/loop*/loop /run/bascule/*.dev
grep -h -s -E ' /srv |^[0-9]+ \\(.*\\) D ' /proc/mounts /proc/[0-9]*/stat
ip -o address show to ${VIRTUAL_ADDRESS}`;

/** Returns the missing prerequisites for this kind of lab, or "" if there are none. */
export function missingLabPrerequisites(emulated: boolean, plan?: Plan): string {
  const tools = [
    ...TOOLS,
    ...plan?.tools ?? [],
    ...emulated ? [EMULATORS.amd64.program, "qemu-img"] : [USER_MODE],
    ...plan?.installed ? ["debootstrap"] : [],
    ...(plan?.witness ?? plan?.node2)
      ? [EMULATORS.arm64.program, "qemu-img", "aarch64-linux-gnu-gcc", "npm"]
      : [],
  ];
  return whyNot(tools)?.replace("needs ", "") ?? "";
}

/** What a guest runs, and on which kind of machine. */
type Platform = Pick<Hardware, "emulated" | "image" | "programs">;

/** The guests and their networks. */
export class Lab {
  /** The Debian packages that the host needs. */
  static readonly PACKAGES =
    "user-mode-linux qemu-system-x86 qemu-utils cpio kmod e2fsprogs xz-utils iproute2 " +
    "debootstrap qemu-system-arm gcc-aarch64-linux-gnu libc6-dev-arm64-cross";
  readonly plan: Plan;
  /** The current size of the volume, which a trial may increase. */
  sizeMiB: number;
  /** The client network and the replication network. */
  readonly networks: readonly [Switch, Switch];
  readonly #namespace: NetworkNamespace;
  readonly #directory: string;
  readonly #guardian: Deno.ChildProcess;
  #guests: Guest[] = [];

  private constructor(
    plan: Plan,
    directory: string,
    namespace: NetworkNamespace,
    networks: [Switch, Switch],
  ) {
    this.plan = plan;
    this.#namespace = namespace;
    this.networks = networks;
    this.sizeMiB = plan.sizeMiB;
    this.#directory = directory;
    this.#guardian = new Deno.Command("sh", {
      args: ["-c", GUARDIAN, "guardian", directory],
      stdin: "piped",
      stdout: "null",
      stderr: "null",
      // A separate session lets the process survive Ctrl-C.
      detached: true,
    }).spawn();
  }

  /** Creates the guests, installs bascule on each, and starts the group. */
  static async create(plan: Plan, emulated: boolean): Promise<Lab> {
    const image = plan.installed
      ? await installedImage(plan.installed, plan.policy)
      : { ...await guestImage(plan.packages), kernelArguments: plan.kernelArguments ?? [] };
    const executable = await Deno.readFile(await basculeExecutable());
    const namespace = await NetworkNamespace.create();
    const lab = new Lab(plan, await Deno.makeTempDir({ prefix: "bsc-lab-" }), namespace, [
      await Switch.create(namespace, "lan"),
      await Switch.create(namespace, "own"),
    ]);
    try {
      const servers = { emulated, image, programs: await lab.#makePrograms(executable, "servers") };
      await lab.#makeGuests(servers);
      createKeyFile(`${lab.#directory}/key`);
      await Promise.all(lab.#guests.map((guest) => lab.#install(guest)));
      if (!plan.fresh) await lab.withLogsOnFailure(() => lab.#format());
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

  get guests(): readonly Guest[] {
    return this.#guests;
  }

  /** Returns the other data node. */
  other(server: Guest): Guest {
    return server === this.a ? this.b : this.a;
  }

  /** Runs a command on all three guests concurrently. */
  async everywhere(command: string): Promise<void> {
    await Promise.all(this.#guests.map((guest) => guest.must(command)));
  }

  /** Starts or stops dropping all packets of a guest on one network, by default on both. */
  async isolate({ name }: Guest, isolated: boolean, only?: 0 | 1): Promise<void> {
    const networks = only === undefined ? this.networks : [this.networks[only]];
    for (const network of networks) await network.dropPackets(name, isolated);
  }

  /** Waits until both replicas are up to date, and moves the group to server a if necessary. */
  async settle(): Promise<void> {
    await this.waitInSync();
    if (await this.owner() !== this.a) await this.move(this.a);
  }

  /** Moves the group, and then clears the move target so that the group is not pinned. */
  async move(to: Guest): Promise<void> {
    const group = isClusterFileSystem(this.plan.type) ? "@data" : "web";
    const tell = (what: object) => request(to, "POST /v1/command", { ...what, group });
    let answer = "";
    // Retry, because the cluster correctly abandons a move to a guest that is starved of CPU for
    // seconds.
    await this.until(`the group has moved to ${to.name}`, async () => {
      if (answer !== "") await this.waitInSync();
      answer = await tell({ type: "move", to: to.name });
      return !answer.includes("was abandoned");
    });
    // Starting many services can take longer than the API's command timeout.
    if (answer.includes("still in progress")) await this.waitForOwner(to);
    else assert.match(answer, /^HTTP\S+ 200/);
    assert.match(await tell({ type: "unmove" }), /^HTTP\S+ 200/);
    await this.waitForOwner(to);
  }

  /** Returns the status from a guest's agent, or null if it does not respond. */
  status(guest: Guest): Promise<StatusDocument | null> {
    return documentAt(guest, "/v1/status");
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

  /**
   * Returns a function that reads the timestamped lines that a guest's agent has logged since this
   * call.
   */
  async logFromNow(guest: Guest): Promise<() => Promise<string>> {
    const now = (await guest.must("echo $EPOCHREALTIME")).trim();
    return () => guest.must(`journalctl --no-pager -o short-unix -t bascule --since @${now}`);
  }

  /** Waits until the group has no leftovers on a server. */
  async waitUntilNothingIsLeft(server: Guest): Promise<void> {
    let left = "";
    await this.until(
      "nothing is left",
      async () => (left = (await server.must(LIST_LEFTOVERS)).trim()) === "",
    )
      .catch((error) => assert.fail(`${error.message} on ${server.name}: ${left}`));
  }

  /** Freezes the file system, and compares both disks on the host. */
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

  /**
   * Asserts that both disks hold identical volume data. For ext4, it must also need no journal
   * replay or repair.
   */
  async compareDisks(): Promise<void> {
    await must(["cmp", "-n", `${this.sizeMiB * MIB}`, this.a.disk, this.b.disk]);
    if (this.plan.type !== "ext4") return;
    assert.doesNotMatch(await must(["e2fsck", "-f", "-n", this.a.disk]), /journal recovery/);
  }

  /** Waits until this guest reports that it runs the group. */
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

  /** Waits for a condition. `what` describes it in the timeout error. */
  async until(what: string, probe: () => Promise<boolean>): Promise<void> {
    const deadline = performance.now() + TIMEOUT_MS;
    while (!await probe()) {
      assert.ok(performance.now() < deadline, `timed out after ${TIMEOUT_MS / 1000} s: ${what}`);
      // Poll slowly, because each request takes CPU time away from the guests.
      await this.sleep(1);
    }
  }

  /**
   * Runs a command that must succeed, and retries it if its initial request to the agent times out.
   * On a busy host, an emulated agent can be slower than the command line's timeout.
   */
  async runWithRetry(guest: Guest, command: string): Promise<string> {
    let output = "";
    await this.until(`the agent answers ${command}`, async () => {
      const { code, stdout, stderr } = await guest.run(command);
      if (code !== 0 && stderr.includes("did not respond within 5 s")) return false;
      assert.equal(code, 0, `${guest.name}: ${command}: exit code ${code}: ${stdout}${stderr}`);
      output = stdout;
      return true;
    });
    return output;
  }

  sleep(seconds: number): Promise<void> {
    return sleep(seconds * 1000);
  }

  /** Runs `act`, and appends the end of every agent's log to any error. */
  async withLogsOnFailure(act: () => Promise<void>): Promise<void> {
    try {
      await act();
    } catch (cause) {
      const text = errorMessage(cause);
      throw new Error(`${text}\n${await this.recentLogs()}`, { cause });
    }
  }

  /** Returns the last log lines of every reachable guest, and keeps the complete logs. */
  async recentLogs(): Promise<string> {
    const fileOf = ({ name }: Guest) => `${this.#directory}/${name}.journal`;
    const words = await Promise.all(this.#guests.map(async (guest) => {
      const log = guest.run(
        "dmesg | tail -n 8; journalctl --no-pager -o short-iso -n 20 -t systemd; " +
          "journalctl --no-pager -o short-iso -n 20 -p warning; " +
          "journalctl --no-pager -o cat -n 50 -t bascule",
        60_000,
      );
      const journal = guest.run("journalctl --no-pager -o short-iso-precise", 60_000);
      const [text, whole] = await Promise.all(
        [log, journal].map((each) => each.then(({ stdout }) => stdout, String)),
      );
      await Deno.writeTextFile(fileOf(guest), whole!);
      return `--- log of ${guest.name}\n${text}`;
    }));
    return [...words, keepLogs(this.#guests.map(fileOf))].join("\n");
  }

  /** Powers off all guests, and deletes their networks and files. */
  async remove(): Promise<void> {
    for (const guest of this.#guests) await guest.powerCut();
    await this.#namespace.remove();
    await this.#guardian.stdin.close();
    await this.#guardian.status;
  }

  /** Returns the status of the group that determines where the volume is Primary. */
  async #group(guest: Guest): Promise<GroupStatus | undefined> {
    const groups = (await this.status(guest))?.groups ?? [];
    return groups.find(({ name }) => name === "@data") ?? groups[0];
  }

  async #runs(guest: Guest): Promise<boolean> {
    const group = await this.#group(guest);
    return group?.owner === guest.name && group.state === "running";
  }

  async #format(): Promise<void> {
    const format = `bascule volume format data --type ${this.plan.type} --yes`;
    if (!this.plan.ownMount) await this.runWithRetry(this.a, format);
    else {
      const failed = async () => (await this.status(this.a))?.groups[0]?.failed ?? {};
      await this.until("it has failed", async () => Object.keys(await failed()).length === 2);
      await this.a.must(`set -e; bascule stop web; ${format}; bascule start web || true`);
    }
    await this.owner();
  }

  async #platformOf(system: System, name: string): Promise<Platform> {
    const { executable } = await buildExecutable(system.architecture, { bundled: true });
    const programs = await this.#makePrograms(executable, name);
    return { emulated: true, image: await guestImage([], system), programs };
  }

  async #makeGuests(usual: Platform): Promise<void> {
    const { memoryMiB = 512, processors = 1, sizeMiB, spareDisk } = this.plan;
    for (const [index, name] of ["node1", "node2", "witness"].entries()) {
      const cards = [];
      for (const [number, network] of this.networks.entries()) {
        cards.push({
          address: `10.89.${number}.${index + 1}/24`,
          tap: await network.addPort(name),
        });
      }
      const directory = `${this.#directory}/${index}`;
      const disks = ["data", ...spareDisk ? ["spare"] : []].map((it) => `${directory}/${it}.img`);
      const system = [undefined, this.plan.node2, this.plan.witness][index];
      const platform = system ? await this.#platformOf(system, name) : usual;
      const own = name === "witness"
        ? { ...platform, memoryMiB: 384, disks: [] }
        : { ...platform, memoryMiB, processors, disks };
      const hardware = { ...own, name, cards, directory };
      this.#guests.push(await Guest.create(hardware, (sizeMiB + 40) * MIB, this.#namespace));
    }
  }

  /** Creates a disk image that contains the executable or its Debian package. */
  async #makePrograms(executable: Uint8Array, name: string): Promise<string> {
    const [folder, disk] = [`${this.#directory}/programs`, `${this.#directory}/${name}.img`];
    await Deno.mkdir(folder);
    if (this.plan.fresh && !this.plan.unpackaged) {
      const release = { version: VERSION, date: new Date(), architecture: "amd64" } as const;
      // Leave the package uncompressed, because a guest on a busy host would need minutes to
      // decompress it.
      await writePackage({ ...release, executable }, folder, "none");
    } else await Deno.writeFile(`${folder}/bascule`, executable, { mode: 0o755 });
    const size = Math.ceil(executable.length / MIB * 1.05) + 8;
    await must(
      ["mkfs.ext4", "-q", "-O", "^has_journal", "-d", folder, disk, `${size}M`],
      TIMEOUT_MS,
    );
    if (this.plan.policy === "selinux" && this.plan.unpackaged) {
      const label = "ea_set bascule security.selinux system_u:object_r:bin_t:s0";
      await must(["debugfs", "-w", "-R", label, disk]);
    }
    await Deno.remove(folder, { recursive: true });
    return disk;
  }

  /** Boots a guest, and installs and configures bascule as a user would. */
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
