/**
 * Provides a volume as the block device /dev/nbdN, for file systems.
 *
 * The kernel is an additional client of the volume's Worker, over a dedicated socket pair, so the
 * export and its access rules do not apply. Both ends are given the settings that a handshake would
 * have negotiated. All requests to the kernel are made from another thread, because they may block.
 *
 * @module
 */
import { readAttribute } from "../../disk/block_device.ts";
import { BUSY_PATIENCE, openedBy, whenUnused } from "../../disk/device_users.ts";
import type { Note } from "../../protocol/messages.ts";
import { HeaderStyle, type NbdExport, transmissionFlags } from "../../nbd/mod.ts";
import { closeQuietly, OsError } from "../../os/libc.ts";
import {
  changeNbd,
  connectNbd,
  disconnectNbd,
  type NbdDevice,
} from "../../os/device/nbd_device.ts";
import { endConnection, hasHungUp, socketPair, widenSends } from "../../os/net/sockets.ts";
import { mountTable } from "../../resource/mount/mount_table.ts";
import { pause } from "../../resource/process/process_group.ts";
import { DeviceOwner, indexOf } from "./device_owner.ts";
import { loadNbdModule } from "./nbd_module.ts";
import type { Rule } from "../../journal/rules.ts";
import type { DeviceServer, KernelDeviceSettings } from "./device_settings.ts";
import { runningMs } from "../../os/process/running_time.ts";

/** Smallest sector that the kernel knows, bytes. */
const SECTOR = 512;
/** Largest request that the kernel is to make, KiB; its own choice is 128. */
const LARGEST_REQUEST = 1024;
/** What either end may send before the other has read it, bytes. */
const SEND_BYTES = 1 << 20;
const RETRY = 100;
/** The agent ends without a device that does not let go for so long, in milliseconds. */
const CLOSE_PATIENCE = 10_000;
/** How often it is looked whether the connection is whole, in milliseconds. */
const LOOK = 1_000;
/**
 * What was on its way to an agent that has ended is sent again only when its own timer runs out, in milliseconds.
 * The kernel's choice is 30 s; it also logs a line for each request that has waited so long.
 */
const RESEND = { ordinary: 2_000, restart: 250 } as const;

/** One volume as `/dev/nbdN`, attached while it is served here. */
export class KernelDevice {
  readonly #settings: KernelDeviceSettings;
  readonly #note: (level: Note["level"], rule: Rule, text: string) => void;
  readonly #owners: DeviceOwner;
  /** Of the device that was used last; -1: none yet. */
  #index = -1;
  /** Who serves the volume now. */
  #served: { readonly worker: DeviceServer; readonly entry: NbdExport } | null = null;
  /** The kernel's end of the connection; -1: there is none. */
  #socket = -1;
  #wanted = false;
  /** An earlier run connected it, and its requests wait for this one. */
  #inherited = false;
  /** Its requests wait for the next run. */
  #parked = false;
  /**
   * The kernel waits for the answers to all requests before it changes the size, and disconnects nothing
   * meanwhile: without its connection it would wait for ever.
   */
  #resizing = false;
  /** Counts what was asked for: who waited must not undo what came later. */
  #turn = 0;
  /** What is being done at the device; one thing at a time. */
  #work: Promise<unknown> = Promise.resolve();
  #timer: ReturnType<typeof setInterval> | undefined;

  /** Nothing happens before the first call. */
  constructor(
    settings: KernelDeviceSettings,
    note: (level: Note["level"], rule: Rule, text: string) => void,
  ) {
    this.#settings = settings;
    this.#note = note;
    this.#owners = new DeviceOwner(settings);
  }

  /** `/dev/nbdN` while it is this volume's: connected, or failed and still open. Else null. */
  get path(): string | null {
    return this.#owner() === "us" ? this.#path : null;
  }

  /**
   * The Worker serves the volume, or has let it grow; without `entry` it serves it no more. Whoever still has
   * the device open then gets errors: nobody would ever answer.
   */
  serving(worker: DeviceServer, entry: NbdExport | null): void {
    const before = this.#served?.entry.size;
    this.#served = entry && { worker, entry };
    if (this.#socket < 0 || entry?.size === before) return;
    const done = entry === null ? this.detach(true) : this.#do(() => this.#resize(entry.size));
    done.catch((error) =>
      this.#complain("device", `could not be resized or detached: ${error.message}`)
    );
  }

  /** Takes away what an earlier run of this agent left connected, and says so. Never rejects. */
  async sweep(): Promise<void> {
    try {
      await loadNbdModule();
      await this.#do(() => this.#sweep());
    } catch (error) {
      this.#note("error", "device", error instanceof Error ? error.message : String(error));
    }
  }

  /** The device that an earlier run has left, and that the link leads to, is to go on. */
  inherit(): void {
    try {
      this.#index = indexOf(Deno.readLinkSync(this.#settings.link));
    } catch {
      this.#index = this.#owners.own()[0] ?? -1;
    }
    this.#inherited = this.#owner() === "us";
  }

  /** Before a restart in place: ends the connection and not the device, so that its requests wait. */
  async park(): Promise<void> {
    if (this.#socket < 0) return;
    await this.#setQueue("io_timeout", RESEND.restart);
    // For requests from before that to end.
    await pause(RETRY);
    await this.#do(() => Promise.resolve(this.#socket >= 0 && endConnection(this.#socket)));
    this.#parked = true;
    clearInterval(this.#timer);
    this.#close();
  }

  /** Resolves once the device has the size of the volume, which is being served. */
  async attach(): Promise<void> {
    this.#turn++;
    this.#wanted = true;
    await loadNbdModule();
    await this.#do(() => this.#attach());
  }

  /**
   * Disconnects the device. Rejects if somebody has it open, and says who; `forced`: they get errors.
   */
  async detach(forced: boolean): Promise<void> {
    if (this.#parked) return;
    const turn = ++this.#turn;
    if (!forced && this.#socket >= 0) {
      await whenUnused(this.#path, this.#complainOfUsers);
      if (turn !== this.#turn) throw new Error(`the detach of ${this.#path} was interrupted`);
    }
    this.#wanted = false;
    // Who sends to a Worker that hangs would hold up the kernel in what follows.
    const end = () => {
      if (forced && this.#socket >= 0) endConnection(this.#socket);
    };
    if (!this.#resizing) end();
    await this.#do(() => {
      end();
      return this.#detach();
    });
  }

  /** For the end of the agent: disconnects the device by force, neither rejects nor waits for ever. */
  async close(): Promise<void> {
    const patience = new AbortController();
    await Promise.race([this.fail(), pause(CLOSE_PATIENCE, patience.signal)]);
    patience.abort();
    clearInterval(this.#timer);
  }

  /** Whoever uses the device, or waits for it, gets errors from now on. Never rejects. */
  fail(): Promise<void> {
    return this.detach(true).catch((error) =>
      this.#complain("device", `could not be disconnected: ${error.message}`)
    );
  }

  #do<T>(work: () => Promise<T>): Promise<T> {
    const done = this.#work.then(work);
    this.#work = done.catch(() => {});
    return done;
  }

  async #sweep(): Promise<void> {
    if (this.#socket >= 0) return;
    const left = this.#owners.own();
    for (const index of left) {
      await disconnectNbd({ ...this.#device, index });
      this.#note("info", "leftover-swept", `disconnected the leftover device /dev/nbd${index}`);
    }
    // The mount that is swept next finds its file system by this device.
    const sources = (await mountTable()).map(({ source }) => source);
    this.#index = left.find((index) => sources.includes(`/dev/nbd${index}`)) ?? left[0] ?? -1;
    this.#keepLink();
  }

  async #resize(size: number): Promise<void> {
    if (this.#socket < 0) return;
    this.#resizing = true;
    try {
      await changeNbd({ ...this.#device, size });
    } finally {
      this.#resizing = false;
    }
  }

  async #attach(): Promise<void> {
    const end = runningMs() + BUSY_PATIENCE;
    if (this.#owner() !== "us") this.#close();
    else if (this.#inherited) await this.#reconnect();
    this.#inherited = false;
    const spared = this.#settings.reserved.map(indexOf);
    while (this.#socket < 0) {
      await this.#choose(spared);
      try {
        await this.#connect();
      } catch (error) {
        const busy = error instanceof OsError && error.code === "EBUSY";
        if (!busy || !this.#wanted) throw error;
        if (runningMs() > end) {
          throw new Error(
            `${this.#path} is still open from its previous use: ${await this.#openedBy()}`,
          );
        }
        spared.push(this.#index);
        await pause(RETRY);
      }
    }
    this.#keepLink();
    const size = () => Number(readAttribute(this.#sysfs, "size")) * SECTOR;
    while (size() !== this.#served?.entry.size) {
      if (!this.#wanted || runningMs() > end) {
        throw new Error(`${this.#path} has ${size()} bytes, which is not the size of the volume`);
      }
      await pause(RETRY);
    }
  }

  async #choose(spared: readonly number[]): Promise<void> {
    const { device } = this.#settings;
    this.#index = device === "auto" ? this.#owners.free(spared) : indexOf(device);
    const owner = this.#owner();
    // Left by an earlier run, whose last user may just have closed it.
    if (owner === "us") return await disconnectNbd(this.#device);
    if (owner === null || device === "auto") return;
    throw new Error(
      `${device} is already in use by ${owner}. Disconnect it, or set device = "auto"`,
    );
  }

  async #connect(): Promise<void> {
    const { entry, worker } = this.#expectServed();
    await this.#handOver((fd) =>
      connectNbd({
        ...this.#device,
        fd,
        size: entry.size,
        // Partition tables count in these: the disk's own, as ever.
        blockSize: this.#settings.shared ? SECTOR : Math.max(SECTOR, worker.ready?.sector ?? 1),
        flags: transmissionFlags(entry, HeaderStyle.Simple, []),
        reconnect: Math.ceil(this.#settings.reconnect / 1000),
      })
    );
    this.#owners.remember(this.#index);
    // Not waited for: the kernel lets requests under way end first, and a frozen volume answers none.
    void this.#setQueue("io_timeout", RESEND.ordinary);
    void this.#setQueue("max_sectors_kb", LARGEST_REQUEST);
  }

  async #reconnect(): Promise<void> {
    const { size } = this.#expectServed().entry;
    await this.#handOver((fd) => changeNbd({ ...this.#device, fd }));
    void this.#setQueue("io_timeout", RESEND.ordinary);
    if (Number(readAttribute(this.#sysfs, "size")) * SECTOR !== size) await this.#resize(size);
  }

  /** The device works without it, only more slowly. */
  #setQueue(attribute: string, value: number): Promise<void> {
    return Deno.writeTextFile(`${this.#sysfs}/queue/${attribute}`, String(value)).catch(() => {});
  }

  /** Gives one end of a new connection to the kernel, and the other to the Worker. */
  async #handOver(take: (fd: number) => Promise<void>): Promise<void> {
    const { volume } = this.#settings;
    const [kernel, server] = socketPair();
    try {
      for (const fd of [kernel, server]) widenSends(fd, SEND_BYTES);
      await take(kernel);
    } catch (error) {
      closeQuietly(kernel);
      closeQuietly(server);
      throw error;
    }
    this.#close();
    this.#socket = kernel;
    const client = {
      volume,
      fd: server,
      style: HeaderStyle.Simple,
      contexts: [],
      reply: "",
      rest: "",
      patient: true,
    };
    if (this.#served === null) closeQuietly(server);
    else this.#served.worker.adopt(client);
  }

  async #detach(): Promise<void> {
    if (this.#socket < 0 && !this.#inherited) return this.#keepLink();
    this.#inherited = false;
    try {
      // Somebody else may have disconnected it, and connected it to something else.
      if (this.#owner() === "us") await disconnectNbd(this.#device);
    } finally {
      this.#close();
      this.#keepLink();
    }
    if (this.#owner() !== "us") return;
    this.#complain("device-open", `was disconnected while it was open: ${await this.#openedBy()}`);
  }

  #close(): void {
    if (this.#socket >= 0) closeQuietly(this.#socket);
    this.#socket = -1;
  }

  /** A connection that broke is made anew; meanwhile the kernel lets requests wait. */
  #look(): void {
    if (!this.#wanted && this.path === null) return void this.fail();
    if (this.#socket < 0 || this.#served === null || !hasHungUp(this.#socket)) return;
    void this.#do(async () => {
      if (this.#socket < 0 || this.#served === null || !hasHungUp(this.#socket)) return;
      if (this.#owner() !== "us") {
        this.#keepLink();
        return this.#complain("device-lost", "was disconnected by another program");
      }
      // The kernel has to have seen it, too: else it takes no new connection, and says nothing.
      await pause(RETRY);
      await this.#handOver((fd) => changeNbd({ ...this.#device, fd }));
      this.#complain("device-reconnected", "lost its connection and was reconnected");
    }).catch((error) =>
      this.#complain("device-reconnect", `cannot be reconnected: ${error.message}`)
    );
  }

  #expectServed() {
    if (this.#served === null || !this.#wanted) {
      throw new Error("the volume is no longer being served");
    }
    return this.#served;
  }

  #owner(): string | null {
    return this.#owners.of(this.#index);
  }

  get #path(): string {
    return `/dev/nbd${this.#index}`;
  }

  get #sysfs(): string {
    return `/sys/block/nbd${this.#index}`;
  }

  get #device(): NbdDevice {
    return { index: this.#index, backend: this.#owners.backend };
  }

  /** A link that outlived the connection would lead to whoever gets the device next. */
  #keepLink(): void {
    const { path } = this;
    const { link } = this.#settings;
    clearInterval(this.#timer);
    try {
      Deno.removeSync(link);
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
    if (path === null) return;
    Deno.symlinkSync(path, link);
    this.#timer = setInterval(() => this.#look(), LOOK);
  }

  #openedBy(): Promise<string> {
    return openedBy(this.#path, this.#complainOfUsers);
  }

  readonly #complainOfUsers = (text: string) => this.#note("warning", "device-users", text);

  #complain(rule: Rule, text: string): void {
    this.#note("warning", rule, `${this.#path} ${text}`);
  }
}
