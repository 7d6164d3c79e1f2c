/** The production relay on a simulated machine, with the resource that opens and closes it. */
import type { Action } from "../../resource/runner/runner_types.ts";
import type { RelayCommand, RelayNews } from "../../attachment/relay_types.ts";
import { End, type EndHolder, type Packet } from "../hardware/stream.ts";
import type { Abort, Result, SimulatedResource } from "./simulated_resource.ts";
import type { PlaneHost } from "./plane_host.ts";
import type { VolumeAgent } from "./volume_shell.ts";
import { Relay } from "../../attachment/relay.ts";
import { Buffers } from "./buffers.ts";
import type { VolumeConfig } from "../../config/types.ts";
import { attachmentSettings } from "../../attachment/types.ts";
import type { Mount } from "./mount.ts";
import type { ClientRequest } from "./client_request.ts";
import { BLOCK_BYTES } from "../../volume/disk/layout.ts";

/** The milliseconds that a message takes between the threads. */
const BETWEEN_THREADS = 0.3;

/** One agent process's attachment to one shared volume. */
export class AttachmentShell implements EndHolder, SimulatedResource {
  readonly machine: PlaneHost;
  readonly volume: string;
  readonly group: string;
  readonly #agent: VolumeAgent;
  readonly #relay: Relay;
  readonly #buffers = new Buffers();
  readonly #requests = new Map<number, (errno: number) => void>();
  #lease = { epoch: 0, until: 0 };
  #epoch = 0;
  #end: End | null = null;
  #dials = 0;
  #orders = 0;
  #finish: (result: Result) => void = () => {};
  #wakeAt = Infinity;

  constructor(agent: VolumeAgent, config: VolumeConfig, group: string) {
    const { machine, machine: { world, name } } = agent;
    this.#agent = agent;
    this.machine = machine;
    this.volume = config.name;
    this.group = group;
    this.#relay = new Relay({
      dial: (node) => this.#dial(node),
      hangUp: () => this.#hangUp(false),
      sendData: (header, buffer, at) => this.#send(this.#buffers.frame(header, buffer, at)),
      sendControl: (control) => this.#send({ control }),
      copy: this.#buffers.copy,
      release: this.#buffers.release,
      answer: (id, errno) => this.#requests.get(id)!(errno),
      readLocally: (request, epoch) =>
        world.planeOf(name, this.volume)?.attachments
          ?.readLocally(request, epoch, this.#buffers.held(request.buffer)) === true,
      offer: (size) => size === null && this.#unmount(),
      tell: (news) => this.#after(BETWEEN_THREADS, () => machine.onMain(() => this.#hear(news))),
      note: (note) => world.note(name, note),
    }, attachmentSettings(world.config.cluster, config, name));
  }

  /** Passes an order to the relay's thread. */
  order(order: RelayCommand): void {
    this.#after(BETWEEN_THREADS, () => this.turn(() => this.#relay.handleCommand(order)));
  }

  /** Sets the lease of the group, as shared memory does. */
  lease(epoch: number, until: number): void {
    this.#lease = { epoch, until };
    this.#after(BETWEEN_THREADS, () => this.turn(() => {}));
  }

  /** The group starts in this epoch. The mount of an earlier run continues only if it is adopted. */
  begin(epoch: number, adopts: boolean): void {
    this.#epoch = epoch;
    if (!adopts) this.#unmount();
  }

  run(action: Action, finish: (result: Result) => void): Abort {
    const id = ++this.#orders;
    this.#finish = finish;
    if (action === "start") {
      const continuity = this.#mount?.continuity ?? null;
      this.order({ type: "open", id, epoch: this.#epoch, continuity });
    } else {
      this.#unmount();
      this.order({ type: "close", id, forced: action === "forcedStop" });
    }
    return (reason) => finish({ failure: `aborted: ${reason}` });
  }

  /** The agent has ended, and with `power`, the machine too. */
  ended(power: boolean): void {
    this.#hangUp(power);
    if (this.#mount !== undefined) this.#mount.submit = null;
  }

  turn(action: () => void): void {
    const { machine } = this;
    if (machine.agent !== this.#agent) return;
    machine.onWorker(() => {
      this.#relay.tick(machine.now, this.#lease);
      action();
      this.#relay.turn();
      const wait = Math.max(1, this.#relay.dueAt - machine.now) / machine.rate;
      const at = machine.world.now + wait;
      if (at + 1 >= this.#wakeAt) return;
      this.#wakeAt = at;
      this.#after(wait, () => at === this.#wakeAt && this.turn(() => this.#wakeAt = Infinity));
    });
  }

  received(_end: End, packet: Packet): void {
    if (packet.control !== undefined) this.#relay.control(packet.control);
    else if (packet.kind === undefined) this.#relay.disconnected(packet.closed);
    else this.#relay.frame(packet, this.#buffers.receive(packet));
  }

  /** A frame never arrives on a different connection. */
  heldUp(): void {}

  get #mount(): Mount | undefined {
    const { world, name } = this.machine;
    return world.sharing.mounts.values().find(({ node, volume }) =>
      node === name && volume === this.volume
    );
  }

  #unmount(): void {
    const mount = this.#mount;
    if (mount === undefined) return;
    mount.submit = null;
    this.machine.world.sharing.mounts.delete(mount);
  }

  #hear(news: RelayNews): void {
    if (news.type === "writers") return;
    if (!("id" in news)) return this.#agent.dispatch(news);
    if (news.id !== this.#orders) return;
    if (news.type === "opened") this.#serve(news.continuity);
    this.#finish(news.type === "refused" ? { failure: news.fault } : {});
  }

  #serve(continuity: string): void {
    const { volume, group, machine: { world, name: node } } = this;
    const mount: Mount = this.#mount ??
      { volume, group, node, continuity, epoch: 0, pending: new Set(), submit: null };
    world.sharing.mounts.add(mount);
    mount.epoch = this.#epoch;
    mount.submit = (request) => {
      mount.pending.add(request);
      this.turn(() => this.#request(mount, request));
    };
    for (const request of mount.pending) mount.submit?.(request);
  }

  #request(mount: Mount, request: ClientRequest): void {
    const { kind, first, blocks, value, fua } = request;
    const values = new Int32Array(blocks).fill(value);
    const buffer = this.#buffers.hold(values);
    this.#requests.set(buffer, (errno) => {
      this.machine.effect();
      this.#buffers.release(buffer);
      mount.pending.delete(request);
      request.answered(errno, values);
    });
    const [offset, length] = [first * BLOCK_BYTES, blocks * BLOCK_BYTES];
    this.#relay.request({ id: buffer, kind, offset, length, fua, buffer });
  }

  #dial(node: string): void {
    const { machine, machine: { world, world: { network } } } = this;
    const [dial, target] = [++this.#dials, world.machine(node)];
    const path = network.replicationPath(this.volume);
    const connect = () => {
      const isOpen = network.isOpen(machine, target, path) && network.isOpen(target, machine, path);
      if (dial !== this.#dials || !isOpen) return;
      const listener = world.planeOf(node, this.volume)?.attachments;
      if (listener === undefined) return this.#relay.disconnected("connection refused");
      const [mine, theirs] = End.pair(world, this, listener);
      this.#end = mine;
      listener.turn(() => listener.accept(theirs));
      if (machine.agent === this.#agent) this.#relay.connected();
    };
    this.#after(2 * network.delay(machine, target, path), () => this.turn(connect));
  }

  #hangUp(silently: boolean): void {
    this.#dials++;
    this.#end?.close("the relay closed the connection", silently);
    this.#end = null;
  }

  #send(packet: Packet): void {
    this.machine.effect();
    this.#end?.send(packet);
  }

  #after(delay: number, action: () => void): void {
    this.machine.world.schedule.after(delay, () => this.machine.agent === this.#agent && action());
  }
}
