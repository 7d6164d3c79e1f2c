/**
 * Provides a volume as the block device /dev/nbdN, for file systems.
 *
 * The kernel is an additional client of the volume's Worker, over a dedicated socket pair, so the
 * export and its access rules do not apply. Both ends are given the settings that a handshake would
 * have negotiated. All requests to the kernel are made from another thread, because they may block.
 *
 * @module
 */
import { errorMessage } from "../../base/errors.ts";
import { readAttribute } from "../../disk/block_device.ts";
import { BUSY_TIMEOUT_MS, openedBy, whenUnused } from "../../resource/mount/device_users.ts";
import { pause, waitAtMost } from "../../os/process/timers.ts";
import type { LogEvent } from "../../protocol/messages.ts";
import { HeaderStyle, type NbdExport, transmissionFlags } from "../../nbd/mod.ts";
import { closeQuietly, OsError } from "../../os/libc.ts";
import {
  changeNbd,
  connectNbd,
  deviceSocketPair,
  disconnectNbd,
  type NbdDevice,
} from "../../os/device/nbd_device.ts";
import { endConnection, hasHungUp, setSendBuffer } from "../../os/net/sockets.ts";
import { copyLabel } from "../../os/disk/attributes.ts";
import { mountTable } from "../../os/disk/mount_table.ts";
import { DeviceOwner, indexOf } from "../../disk/device_owner.ts";
import { loadNbdModule } from "../../resource/host/nbd_module.ts";
import type { Rule } from "../../explanations/rules.ts";
import type { DeviceServer, KernelDeviceSettings } from "./device_settings.ts";
import { Reconnections } from "./reconnections.ts";
import { runningMs } from "../../os/process/running_time.ts";

/** The kernel's smallest sector size, in bytes. */
const SECTOR = 512;
/** The maximum size of the kernel's requests, in KiB. The kernel's default is 128. */
const MAX_REQUEST_KIB = 1024;
/** The send buffer size of each end of the socket pair, in bytes. */
const SEND_BYTES = 1 << 20;
const RETRY = 100;
/** Milliseconds for which an exiting agent waits for the device to disconnect. */
const CLOSE_TIMEOUT_MS = 10_000;
/** The interval at which the connection is checked, in milliseconds. */
const POLL_MS = 1_000;
/**
 * The kernel's request timeout, in milliseconds. A request that was in flight when the agent exited
 * is resent only after this time. The default is 30 s. The kernel logs a line for each request that
 * times out.
 */
const RESEND = { ordinary: 2_000, restart: 250 } as const;

/** The `/dev/nbdN` device of one volume. It is attached while this node serves the volume. */
export class KernelDevice {
  settings: KernelDeviceSettings;
  readonly #note: (level: LogEvent["level"], rule: Rule, text: string) => void;
  readonly #owners: DeviceOwner;
  /** The index of the most recently used device, or -1 if there has been none. */
  #index = -1;
  /** The Worker that currently serves the volume, and its export. */
  #served: { readonly worker: DeviceServer; readonly entry: NbdExport } | null = null;
  /** The kernel's end of the connection, or -1 if there is no connection. */
  #socket = -1;
  #wanted = false;
  /**
   * Whether the previous agent process connected the device, so that its requests are waiting for
   * this process.
   */
  #inherited = false;
  /**
   * Whether the device has been left connected, with its requests waiting for the next agent
   * process.
   */
  #parked = false;
  /**
   * Whether a resize is in progress. The kernel first waits for all requests to complete, and
   * performs no disconnect meanwhile. Ending the connection during a resize would therefore block
   * it forever.
   */
  #resizing = false;
  /**
   * Counts the calls of `attach` and `detach`, so that a detach that had to wait does not undo a
   * later call.
   */
  #turn = 0;
  /** Serializes the operations on the device. */
  #work: Promise<unknown> = Promise.resolve();
  #timer: ReturnType<typeof setInterval> | undefined;
  #reconnections = new Reconnections();

  constructor(
    settings: KernelDeviceSettings,
    note: (level: LogEvent["level"], rule: Rule, text: string) => void,
  ) {
    this.settings = settings;
    this.#note = note;
    this.#owners = new DeviceOwner(settings);
  }

  /**
   * `/dev/nbdN` while the device belongs to this volume (it is connected, or has failed but is
   * still open). Otherwise null.
   */
  get path(): string | null {
    return this.#owner() === "us" ? this.#path : null;
  }

  /** The recent losses of the connection. A restart in place is none, and a detach ends the count. */
  get reconnections(): number {
    return this.#reconnections.count(runningMs());
  }

  /**
   * Called when the Worker starts serving the volume or has resized it. If `entry` is null, it has
   * stopped serving. Remaining users of the device then get errors, because their requests would
   * never be answered.
   */
  serving(worker: DeviceServer, entry: NbdExport | null): void {
    const before = this.#served?.entry.size;
    this.#served = entry && { worker, entry };
    if (this.#socket < 0 || entry?.size === before) return;
    const done = entry === null ? this.detach(true) : this.#do(() => this.#resize(entry.size));
    done.catch((error) =>
      this.#warn("device", `could not be resized or detached: ${error.message}`)
    );
  }

  /**
   * Disconnects and logs the devices that a previous agent process left connected. Never rejects.
   */
  async sweep(): Promise<void> {
    try {
      await loadNbdModule();
      await this.#do(() => this.#sweep());
    } catch (error) {
      this.#note("error", "device", errorMessage(error));
    }
  }

  /** Adopts the device that the previous agent process left, to which the symbolic link points. */
  inherit(): void {
    try {
      this.#index = indexOf(Deno.readLinkSync(this.settings.link));
    } catch {
      this.#index = this.#owners.own()[0] ?? -1;
    }
    this.#inherited = this.#owner() === "us";
  }

  /**
   * Closes the connection before a restart in place, but keeps the device, so that its requests
   * wait.
   */
  async park(): Promise<void> {
    if (this.#socket < 0) return;
    await this.#setQueue("io_timeout", RESEND.restart);
    // Let the requests that were issued with the longer timeout complete.
    await pause(RETRY);
    await this.#do(() => Promise.resolve(this.#socket >= 0 && endConnection(this.#socket)));
    this.#parked = true;
    clearInterval(this.#timer);
    this.#close();
  }

  /**
   * Connects the device, and resolves once it has the volume's size. The volume must already be
   * served.
   */
  async attach(): Promise<void> {
    this.#turn++;
    this.#wanted = true;
    await loadNbdModule();
    await this.#do(() => this.#attach());
  }

  /**
   * Disconnects the device. If it is open, this rejects and names its users. With `forced`, the
   * users get I/O errors instead.
   */
  async detach(forced: boolean): Promise<void> {
    if (this.#parked) return;
    const turn = ++this.#turn;
    if (!forced && this.#socket >= 0) {
      await whenUnused(this.#path, this.#complainOfUsers);
      if (turn !== this.#turn) throw new Error(`the detach of ${this.#path} was interrupted`);
    }
    this.#wanted = false;
    // End the connection first, because a send to a hung Worker would block the kernel's
    // disconnect.
    const end = () => {
      if (forced && this.#socket >= 0) endConnection(this.#socket);
    };
    if (!this.#resizing) end();
    await this.#do(() => {
      end();
      return this.#detach();
    });
  }

  /**
   * Disconnects the device by force when the agent exits. Never rejects, and gives up after a
   * timeout.
   */
  async close(): Promise<void> {
    await waitAtMost(CLOSE_TIMEOUT_MS, this.fail());
    clearInterval(this.#timer);
  }

  /** Makes all pending and future requests to the device fail. Never rejects. */
  fail(): Promise<void> {
    return this.detach(true).catch((error) =>
      this.#warn("device", `could not be disconnected: ${error.message}`)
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
    // Prefer a mounted device, because the cleanup of the mount finds its file system by this
    // device.
    const sources = (await mountTable()).map(({ source }) => source);
    this.#index = left.find((index) => sources.includes(`/dev/nbd${index}`)) ?? left[0] ?? -1;
    this.#updateLink();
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
    const end = runningMs() + BUSY_TIMEOUT_MS;
    if (this.#owner() !== "us") this.#close();
    else if (this.#inherited) await this.#reconnect();
    this.#inherited = false;
    const spared = this.settings.reserved.map(indexOf);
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
    this.#updateLink();
    const size = () => Number(readAttribute(this.#sysfs, "size")) * SECTOR;
    while (size() !== this.#served?.entry.size) {
      if (!this.#wanted || runningMs() > end) {
        throw new Error(`${this.#path} has ${size()} bytes, which is not the size of the volume`);
      }
      await pause(RETRY);
    }
  }

  async #choose(spared: readonly number[]): Promise<void> {
    const { device } = this.settings;
    this.#index = device === "auto" ? this.#owners.free(spared) : indexOf(device);
    const owner = this.#owner();
    // A previous agent process left this device, and its last user may have just closed it.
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
        // Keep the backing disk's sector size, because partition tables count in sectors.
        blockSize: this.settings.shared ? SECTOR : Math.max(SECTOR, worker.ready?.sector ?? 1),
        flags: transmissionFlags(entry, HeaderStyle.Simple, []),
        reconnect: Math.ceil(this.settings.reconnect / 1000),
      })
    );
    this.#owners.remember(this.#index);
    // Do not wait for these settings. The kernel first drains pending requests, and a frozen volume
    // completes none.
    void this.#setQueue("io_timeout", RESEND.ordinary);
    void this.#setQueue("max_sectors_kb", MAX_REQUEST_KIB);
  }

  async #reconnect(): Promise<void> {
    const { size } = this.#expectServed().entry;
    await this.#handOver((fd) => changeNbd({ ...this.#device, fd }));
    void this.#setQueue("io_timeout", RESEND.ordinary);
    if (Number(readAttribute(this.#sysfs, "size")) * SECTOR !== size) await this.#resize(size);
  }

  /**
   * Sets a queue attribute in sysfs. Errors are ignored, because the device merely works more
   * slowly then.
   */
  #setQueue(attribute: string, value: number): Promise<void> {
    return Deno.writeTextFile(`${this.#sysfs}/queue/${attribute}`, String(value)).catch(() => {});
  }

  /** Gives one end of a new connection to the kernel, and the other to the Worker. */
  async #handOver(take: (fd: number) => Promise<void>): Promise<void> {
    const { volume } = this.settings;
    const [kernel, server] = deviceSocketPair();
    try {
      for (const fd of [kernel, server]) setSendBuffer(fd, SEND_BYTES);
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
    this.#reconnections = new Reconnections();
    if (this.#socket < 0 && !this.#inherited) return this.#updateLink();
    this.#inherited = false;
    try {
      // Another program may have disconnected the device and reused it.
      if (this.#owner() === "us") await disconnectNbd(this.#device);
    } finally {
      this.#close();
      this.#updateLink();
    }
    if (this.#owner() !== "us") return;
    this.#warn("device-open", `was disconnected while it was open: ${await this.#openedBy()}`);
  }

  #close(): void {
    if (this.#socket >= 0) closeQuietly(this.#socket);
    this.#socket = -1;
  }

  /** Replaces the connection if it has broken. The kernel queues requests in the meantime. */
  #checkConnection(): void {
    if (!this.#wanted && this.path === null) return void this.fail();
    if (this.#socket < 0 || this.#served === null || !hasHungUp(this.#socket)) return;
    void this.#do(async () => {
      if (this.#socket < 0 || this.#served === null || !hasHungUp(this.#socket)) return;
      if (this.#owner() !== "us") {
        this.#updateLink();
        return this.#warn("device-lost", "was disconnected by another program");
      }
      // Give the kernel time to notice the broken connection. Otherwise it silently ignores the new
      // one.
      await pause(RETRY);
      await this.#handOver((fd) => changeNbd({ ...this.#device, fd }));
      this.#reconnections.add(runningMs());
      this.#warn("device-reconnected", "lost its connection and was reconnected");
    }).catch((error) => this.#warn("device-reconnect", `cannot be reconnected: ${error.message}`));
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

  /**
   * Updates or removes the symbolic link. A stale link would point to the device after another
   * owner has taken it.
   */
  #updateLink(): void {
    const { path } = this;
    const { link } = this.settings;
    clearInterval(this.#timer);
    try {
      Deno.removeSync(link);
    } catch (error) {
      if (!(error instanceof Deno.errors.NotFound)) throw error;
    }
    if (path === null) return;
    Deno.symlinkSync(path, link);
    // Under SELinux, confined programs such as e2fsck may follow only links like those in /dev.
    copyLabel("/dev", link);
    this.#timer = setInterval(() => this.#checkConnection(), POLL_MS);
  }

  #openedBy(): Promise<string> {
    return openedBy(this.#path, this.#complainOfUsers);
  }

  readonly #complainOfUsers = (text: string) => this.#note("warning", "device-users", text);

  #warn(rule: Rule, text: string): void {
    this.#note("warning", rule, `${this.#path} ${text}`);
  }
}
