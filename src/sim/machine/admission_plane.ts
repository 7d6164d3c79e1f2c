/** The production admission of a shared volume, on the thread of a simulated replica. */
import type { MainThread, PlaneHost, RelayListener } from "./plane_host.ts";
import { RequestKind, type VolumeReport } from "../../volume/types.ts";
import type { ClientRequest } from "./client_request.ts";
import { Admission } from "../../attachment/admission.ts";
import type { End, Packet } from "../hardware/stream.ts";
import type { Disk } from "../hardware/disk.ts";
import { ReadPermit } from "../../attachment/read_permit.ts";
import { Buffers } from "./buffers.ts";
import { BLOCK_BYTES } from "../../volume/disk/layout.ts";
import { attachmentSettings } from "../../attachment/types.ts";
import type { RelayRequest } from "../../attachment/backlog.ts";

/** The data plane of the replica. */
export interface AdmittingReplica {
  readonly machine: PlaneHost;
  readonly state: VolumeReport;
  readonly disk: Disk;
  /** Runs something on the replica's thread. */
  turn(action: () => void): void;
  /** Passes a request to the volume. */
  submit(request: ClientRequest): void;
}

/** Accepts the connections of relays. */
export class AdmissionPlane implements RelayListener {
  readonly machine: PlaneHost;
  readonly volume: string;
  readonly admission: Admission<End>;
  readonly #replica: AdmittingReplica;
  readonly #buffers = new Buffers();
  readonly #ends = new Set<End>();
  readonly #permit = new ReadPermit();
  readonly #shell: MainThread;
  #reads = 0;

  constructor(replica: AdmittingReplica, shell: MainThread) {
    const { config } = shell;
    const { machine, machine: { world, name } } = replica;
    this.machine = machine;
    this.volume = config.name;
    this.#replica = replica;
    this.#shell = shell;
    const send = (end: End, packet: Packet) => {
      machine.effect();
      end.send(packet);
    };
    this.admission = new Admission({
      acquire: (length) =>
        world.random.is(0.02) ? -1 : this.#buffers.hold(new Int32Array(length / BLOCK_BYTES)),
      release: this.#buffers.release,
      note: (note) => world.note(name, note),
      sendData: (end, header, buffer) => send(end, this.#buffers.frame(header, buffer)),
      sendControl: (end, control) => send(end, { control }),
      hangUp: (end) => {
        this.#ends.delete(end);
        end.close("the Primary closed the connection");
      },
      submit: (request) => this.#submit(request),
      report: () => {},
    }, attachmentSettings(world.config.cluster, config, name));
    this.admission.permit = this.#permit;
  }

  readLocally(request: RelayRequest, epoch: number, values: Int32Array): boolean {
    const first = request.offset / BLOCK_BYTES;
    return this.#permit.read(request, epoch, this.machine.now, {
      lease: () => this.#shell.leaseCell,
      copy: () => {
        values.set(this.#replica.disk.cache.subarray(first, first + values.length));
        // Some reads miss the page cache.
        return ++this.#reads % 8 !== 0;
      },
    });
  }

  turn(action: () => void): void {
    this.#replica.turn(action);
  }

  accept(end: End): void {
    this.#ends.add(end);
    this.admission.accepted(end, end.remote);
  }

  received(end: End, packet: Packet): void {
    if (packet.control !== undefined) this.admission.control(end, packet.control);
    else if (packet.kind === undefined) this.admission.disconnected(end);
    else this.admission.frame(end, packet, this.#buffers.receive(packet));
  }

  /** A frame never arrives on a different connection. */
  heldUp(): void {}

  /** The agent has ended, and with `silently`, the machine too. */
  closeAll(silently: boolean): void {
    this.#permit.revoke();
    for (const end of this.#ends) end.close("the agent ended", silently);
  }

  /** Breaks all connections. Some relays notice that only by the silence. */
  reset(): void {
    for (const end of this.#ends) {
      end.close("connection reset", this.machine.world.random.is(0.3));
      this.admission.disconnected(end);
    }
  }

  #submit({ id, kind, offset, length, fua, buffer }: RelayRequest): void {
    const value = kind === RequestKind.Write ? this.#buffers.held(buffer)[0]! : 0;
    if (value !== 0) {
      this.machine.world.sharing.submitted(this.volume, this.#replica.state.epoch, value);
    }
    const answered = (errno: number, values: Int32Array) => {
      if (kind === RequestKind.Read) this.#buffers.held(buffer).set(values);
      this.admission.answer(id, errno);
    };
    const [first, blocks] = [offset / BLOCK_BYTES, length / BLOCK_BYTES];
    this.#replica.submit({ kind, first, blocks, value, fua, answered });
  }
}
