/** The main thread's side of this node's attachment to one shared volume. */
import type { LinkedStatus, RelayMessage } from "../../dataplane/attachments/messages.ts";
import type { RelayCommand } from "../../attachment/relay_types.ts";
import { tryRemove } from "../../os/best_effort.ts";
import { statIfExists } from "../../os/disk/file_errors.ts";
import type { VolumeEvents, VolumesInit } from "./volume_ports.ts";
import type { KernelDevice } from "./kernel_device.ts";
import type { ClusterConfig, VolumeConfig } from "../../config/types.ts";
import { RelayWorker } from "../../dataplane/attachments/relay_worker.ts";
import { type Assignment, FAULT_TEXTS } from "../../protocol/shared.ts";
import type { IoSnapshot } from "../../dataplane/memory/io_stats.ts";
import type { VolumeControl } from "../../resource/kind.ts";
import { orAborted } from "../../resource/kinds/volume.ts";
import { addressesOf, keysCommand, LOOPBACK } from "../../dataplane/control/handle.ts";
import { withUnhashed } from "../../config/changes/volume_changes.ts";
import { primaryGroupName } from "../../config/constraints/shared.ts";
import { changesAccess, grantAccess, renewAccess } from "./export_access.ts";
import { noteAbout } from "../../attachment/types.ts";
import type { ManagedVolume } from "./managed.ts";
import type { NbdExport } from "../../nbd/mod.ts";

/** What an attachment needs from the agent. */
export interface AttachmentParts extends VolumesInit {
  readonly device: KernelDevice | null;
  readonly events: VolumeEvents;
  /** The local replica, if there is one. */
  readonly replica: Pick<ManagedVolume, "isDirect" | "worker" | "localReads"> | undefined;
}

/** Controls the Worker of the relay and the kernel's device. */
export class Attachment {
  device: KernelDevice | null;
  status: LinkedStatus | null = null;
  /** The export and the device belong to the attachment, from `inherit` or `open` until `close`. */
  isInUse = false;
  readonly #parts: AttachmentParts;
  /** Stores the continuity that the clients have seen, for a restarted agent that adopts them. */
  readonly #file: string;
  #volume: VolumeConfig;
  #cluster: ClusterConfig;
  #served: NbdExport | null = null;
  /** The inode of the socket file on which the Worker listens, if any. */
  #socketInode: number | null = null;
  #worker: RelayWorker | null;
  #assignment: Assignment | null = null;
  #lease = { epoch: 0, until: 0 };
  #inherited: string | null = null;
  #orders = 0;
  #pending: PromiseWithResolvers<string> | null = null;
  /** The newest question for the writers. */
  #question = { number: 0, answer: Promise.withResolvers<readonly string[]>() };

  constructor(volume: VolumeConfig, parts: AttachmentParts) {
    this.#volume = volume;
    this.#parts = parts;
    this.#cluster = parts.config.cluster;
    this.device = parts.device;
    this.#file = `${parts.config.paths.runtime}/${volume.name}.continuity`;
    this.#worker = this.#startWorker();
  }

  /** The counters of the local clients, or null while there can be none. */
  get stats(): IoSnapshot | null {
    return this.isInUse ? this.#worker?.stats.snapshot() ?? null : null;
  }

  /** The attachment as a resource. `epoch` returns the epoch in which its group is being started. */
  control(epoch: () => number): VolumeControl {
    return {
      promote: () => this.#open(epoch()),
      openReadOnly: (signal) => orAborted(signal, this.#open(0)),
      inherit: () => this.#inherit(),
      // The end of the epoch excludes the node, so even a forced stop allows a release.
      demote: (forced) => this.#close(forced).then(() => ({ clean: true })),
      health: () =>
        this.status?.state === "failed"
          ? { state: "failed", reason: this.status.reason! }
          : { state: this.isInUse ? "running" : "stopped" },
      device: () => this.device,
      abandon: () => {
        const failure = { volume: this.#volume.name, epoch: epoch(), fault: "abandoned" } as const;
        this.#parts.events.attachment({ type: "attachmentFailed", ...failure });
      },
      writers: () => {
        this.#question = { number: this.#question.number + 1, answer: Promise.withResolvers() };
        this.#worker?.send({ type: "askWriters", question: this.#question.number });
        return this.#question.answer.promise;
      },
    };
  }

  /** Passes on what the cluster core has decided. */
  assign(assignment: Assignment): void {
    const before = this.#assignment;
    this.#assignment = assignment;
    // After a crash, the Worker is replaced for the next epoch or probe.
    const isNewEpoch = assignment.ticket?.epoch !== before?.ticket?.epoch;
    const isNewProbe = assignment.probes && !before?.probes;
    if (this.#worker === null && (isNewEpoch || isNewProbe)) this.#revive();
    else if (assignment.primary?.node === before?.primary?.node) this.#direct(false);
    else {
      // The relay leaves the old Primary first, or it would report the new address as a failure.
      this.#worker?.send({ type: "assign", assignment: { ...assignment, primary: null } });
      this.#direct(true);
    }
  }

  /** The replicas' addresses or the cluster's keys may have changed. */
  follow(): void {
    this.#direct(true);
  }

  /** Applies a new configuration. */
  tune(cluster: ClusterConfig, volume: VolumeConfig, device: KernelDevice | null): void {
    const [isNew, before] = [!this.#volume.device && volume.device, this.#volume.export];
    [this.#cluster, this.#volume, this.device] = [cluster, volume, device];
    this.#worker?.tune(cluster, volume, this.#parts.node);
    if (isNew && this.#worker && this.#served) {
      device!.serving(this.#worker, this.#served);
      this.#logFailure("device", device!.attach());
    }
    if (this.#served && changesAccess(before, volume.export)) this.#renewAccess();
    this.follow();
  }

  /** Applies the settings of `saved` that no push carries. */
  followUnhashed(saved: VolumeConfig): void {
    this.#volume = withUnhashed(this.#volume, saved);
    this.#worker?.tune(this.#cluster, this.#volume, this.#parts.node);
  }

  #renewAccess(): void {
    this.#logFailure("export-listen", renewAccess(this.#volume.export));
  }

  #logFailure(rule: "device" | "export-listen", work: Promise<void>): void {
    const [{ events, node }, volume] = [this.#parts, this.#volume.name];
    work.catch(({ message }) => events.note(noteAbout({ volume, node }, "error", rule, message)));
  }

  /** Sets the lease of the group that uses the volume. */
  lease(epoch: number, until: number): void {
    this.#lease = { epoch, until };
    this.#worker?.lease(epoch, until);
  }

  /** Ends the Worker. The device must have been parked or closed. */
  async end(): Promise<void> {
    await this.#worker?.close();
  }

  #startWorker(): RelayWorker {
    const { node, replica } = this.#parts;
    const hear = (message: RelayMessage) => this.#hear(message);
    this.#served = null;
    return new RelayWorker(this.#cluster, this.#volume, node, replica?.localReads, hear);
  }

  #revive(): void {
    this.#worker = this.#startWorker();
    this.#worker.lease(this.#lease.epoch, this.#lease.until);
    this.#direct(true);
  }

  #direct(withAddress: boolean): void {
    const [worker, assignment] = [this.#worker, this.#assignment];
    if (worker === null || assignment === null) return;
    const replica = this.#volume.replicas.find(({ node }) => node === assignment.primary?.node);
    if (replica !== undefined && withAddress) {
      worker.send(keysCommand(this.#parts.keys(replica.node)));
      const port = replica.node === this.#parts.node && this.#parts.replica?.worker?.ready?.port;
      const addresses = port ? [{ host: LOOPBACK, port }] : addressesOf(replica);
      worker.send({ type: "peer", peer: { node: replica.node, addresses } });
    }
    worker.send({
      type: "assign",
      assignment: replica ? assignment : { ...assignment, primary: null },
    });
  }

  #inherit(): void {
    this.isInUse = true;
    try {
      this.#inherited = Deno.readTextFileSync(this.#file);
    } catch {
      // This matches no continuity, so the group is restarted.
      this.#inherited = "";
    }
  }

  async #open(epoch: number): Promise<void> {
    const { name, export: exported } = this.#volume;
    if (this.#parts.replica?.isDirect) {
      throw new Error(`volume ${name} is stopped. Run "bascule start ${primaryGroupName(name)}"`);
    }
    this.isInUse = true;
    if (this.#worker === null) this.#revive();
    const id = ++this.#orders;
    const continuity = await this.#ask({ type: "open", id, epoch, continuity: this.#inherited });
    if (id === this.#orders) await Deno.writeTextFile(this.#file, continuity, { mode: 0o600 });
    if (id !== this.#orders) throw new Error(`volume ${name} was detached in the meantime`);
    if (this.#volume.device !== undefined) await this.device?.attach();
    await grantAccess(exported);
  }

  async #close(forced: boolean): Promise<void> {
    if (!this.isInUse) return;
    const id = ++this.#orders;
    this.#inherited = null;
    // A forced close must reach the relay before a later open does, and must not wait for the kernel.
    const detached = this.device?.detach(forced);
    if (!forced) await detached;
    if (id !== this.#orders) return;
    await Promise.all([detached, this.#worker && this.#ask({ type: "close", id, forced })]);
    if (id === this.#orders) this.isInUse = false;
  }

  /** Only the newest order is awaited. An earlier one finds that it has been superseded. */
  #ask(order: RelayCommand): Promise<string> {
    this.#pending?.resolve("");
    this.#pending = Promise.withResolvers();
    this.#worker!.send(order);
    return this.#pending.promise;
  }

  #hear(message: RelayMessage): void {
    if ("id" in message && message.id !== this.#orders) return;
    switch (message.type) {
      case "opened":
        return this.#pending?.resolve(message.continuity);
      case "closed":
        return this.#pending?.resolve("");
      case "refused":
        return this.#pending?.reject(new Error(FAULT_TEXTS[message.fault]));
      case "writers":
        if (message.question !== this.#question.number) return;
        return this.#question.answer.resolve(message.nodes);
      case "status":
        return void (this.status = message.status);
      case "serving":
        if (this.#served && message.export && this.#volume.export.access) this.#renewAccess();
        this.#served = message.export;
        this.#socketInode = message.export && (statIfExists(this.#volume.export.path)?.ino ?? null);
        return this.device?.serving(this.#worker!, message.export);
      case "note":
        return this.#parts.events.note(message.note);
      case "fatal":
        return this.#crashed(message.reason);
      case "attachmentFailed":
      case "primaryReached":
        return this.#parts.events.attachment(message);
    }
  }

  #crashed(reason: string): void {
    const [{ events, node }, volume] = [this.#parts, this.#volume.name];
    const epoch = this.#assignment?.ticket?.epoch ?? 0;
    if (this.isInUse) {
      this.device?.serving(this.#worker!, null);
      // A hung thread is still listening, which would keep the next one from using the path.
      const { path } = this.#volume.export;
      if (statIfExists(path)?.ino === this.#socketInode) tryRemove(path);
      // The clients have lost their connections, so a later open must not continue with them.
      this.#inherited = "";
    }
    this.#worker = this.status = this.#socketInode = null;
    this.#pending?.reject(new Error(reason));
    const text = `the attachment on ${node} has failed: ${reason}`;
    events.note(noteAbout({ volume, node }, "error", "attachment-failed", text));
    events.attachment({ type: "attachmentFailed", volume, epoch, fault: "crashed" });
  }
}
