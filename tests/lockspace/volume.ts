/**
 * A shared volume for the simulation of GFS2, with the production admission and relays. Packets,
 * rosters and submitted requests wait until the simulation delivers them, for any length of time.
 */
import { Admission } from "../../src/attachment/admission.ts";
import type { RelayRequest } from "../../src/attachment/backlog.ts";
import { Relay } from "../../src/attachment/relay.ts";
import { BOARD } from "../../src/lockspace/board.ts";
import type { RosterEntry } from "../../src/protocol/shared.ts";
import type { SeededRandom } from "../../src/sim/ground/seeded_random.ts";
import { RequestKind } from "../../src/volume/types.ts";
import { SETTINGS } from "../attachment/settings.ts";

/** No guarantee may depend on a timeout, so none expires. */
const PATIENT = { ...SETTINGS, unresponsiveAfter: 1e9, redialAfter: 1e9, attachTimeout: 1e9 };

/** The data of a request. `landed` is called when a write reaches the volume. */
interface Payload {
  bytes: Uint8Array;
  readonly landed?: () => void;
}

/** One connection, with the packets that are under way in each direction. */
interface Link {
  readonly up: (() => void)[];
  readonly down: (() => void)[];
  readonly relay: Relay;
  isAccepted: boolean;
}

/** The attachment of one agent process. */
export interface Client {
  request(kind: RequestKind, offset: number, payload: Payload, done: () => void): void;
  askWriters(done: (nodes: readonly string[]) => void): void;
  /** Lets time pass, learns of the current Primary, and receives packets. */
  advance(): void;
}

/** The volume, and the records of the instances that use it. */
export class SharedVolume {
  readonly records = new Map<string, RosterEntry>();
  readonly #random: SeededRandom;
  readonly #disk = new Uint8Array(64 * 1024);
  readonly #payloads: Payload[] = [];
  #links: Link[] = [];
  #submitted: RelayRequest[] = [];
  #epoch = 0;
  #admission!: Admission<Link>;

  constructor(random: SeededRandom) {
    this.#random = random;
    this.failOver();
  }

  /** Starts a new Primary. The requests that the old one has not answered may be lost. */
  failOver(): void {
    const epoch = ++this.#epoch;
    [this.#links, this.#submitted] = [[], []];
    this.#admission = new Admission<Link>({
      ...{ note() {}, report() {}, release() {} },
      acquire: () => this.#payloads.push({ bytes: new Uint8Array() }) - 1,
      sendData: (link, header, buffer) => {
        const copy = { ...header };
        link.down.push(() => link.relay.frame(copy, buffer));
      },
      sendControl: (link, message) => link.down.push(() => link.relay.control(message)),
      hangUp: (link) => {
        link.isAccepted = false;
        link.down.push(() => link.relay.disconnected("closed"));
      },
      submit: (request) => this.#submitted.push(request),
    }, PATIENT);
    const state = { size: this.#disk.length, frozen: false, continuity: "c" };
    this.#admission.follow({ role: "Primary", disk: "UpToDate", epoch, ...state });
  }

  /** Chooses the next record of a node's instance. The Primary learns of it later. */
  choose(node: string, isOwned: boolean): RosterEntry {
    const version = (this.records.get(node)?.version ?? 0) + 1;
    const owner = isOwned ? { node, incarnation: version } : null;
    const record = { group: `web@${node}`, candidates: [node], version, epoch: version, owner };
    this.records.set(node, record);
    return record;
  }

  /** Passes the current records to the Primary. */
  sendRoster(): void {
    this.#admission.roster({
      volume: "data",
      epoch: this.#epoch,
      users: [...this.records.values()],
    });
    this.#admission.turn();
  }

  /** Delivers the next packet of a random connection to the Primary. */
  deliver(): void {
    const busy = this.#links.filter(({ up, isAccepted }) => isAccepted && up.length > 0);
    if (busy.length > 0) this.#random.pick(busy).up.shift()!();
    this.#admission.turn();
  }

  /** Completes a request. Only those that concern the board keep their order. */
  complete(completesData: boolean): void {
    const isData = ({ offset }: RelayRequest) => offset < BOARD.offset;
    const at = this.#submitted.findIndex((each) => isData(each) === completesData);
    if (at < 0) return;
    const { id, kind, offset, length, buffer } = this.#submitted.splice(at, 1)[0]!;
    const payload = this.#payloads[buffer]!;
    if (kind === RequestKind.Read) payload.bytes = this.#disk.slice(offset, offset + length);
    else this.#disk.set(payload.bytes, offset);
    payload.landed?.();
    this.#admission.answer(id, 0);
    this.#admission.turn();
  }

  /** Takes the instance for a new agent process. Its lease never expires, as far as it knows. */
  attach(node: string): Client {
    const { group, version } = this.choose(node, true);
    const ticket = { group, epoch: version, incarnation: version, version };
    const waiting = new Map<number, () => void>();
    let [link, now, known, question] = [null as Link | null, 0, 0, 0];
    let answerWriters: (nodes: readonly string[]) => void;
    const send = (deliver: (link: Link) => void, over = link) => over?.up.push(() => deliver(over));
    const relay: Relay = new Relay({
      ...{ release() {}, note() {}, offer() {}, readLocally: () => false },
      dial: () => link = this.#connect(node, relay),
      hangUp: () => link = null,
      sendControl: (message) => send((over) => this.#admission.control(over, message)),
      sendData: (header, buffer) => {
        const copy = { ...header };
        send((over) => this.#admission.frame(over, copy, buffer));
      },
      copy: (from, _at, to) => this.#payloads[to]!.bytes = this.#payloads[from]!.bytes,
      answer: (id, errno) => errno === 0 && waiting.get(id)!(),
      tell: (news) => news.type === "writers" && answerWriters(news.nodes),
    }, PATIENT);
    relay.handleCommand({ type: "open", id: 1, epoch: version, continuity: null });
    return {
      request: (kind, offset, payload, done) => {
        const id = this.#payloads.push(payload) - 1;
        waiting.set(id, done);
        relay.request({ id, kind, offset, length: payload.bytes.length, fua: false, buffer: id });
      },
      askWriters: (done) => {
        answerWriters = done;
        relay.handleCommand({ type: "askWriters", question: ++question });
      },
      advance: () => {
        relay.tick(now += 10, { epoch: version, until: Infinity });
        if (known !== this.#epoch) {
          const primary = { node: "p", epoch: known = this.#epoch };
          const assignment = { primary, ticket, mustReach: false, probes: false };
          relay.handleCommand({ type: "assign", assignment });
        }
        while (link?.down[0]) link.down.shift()!();
        relay.turn();
      },
    };
  }

  #connect(node: string, relay: Relay): Link {
    const link: Link = { up: [], down: [() => relay.connected()], relay, isAccepted: true };
    this.#links.push(link);
    this.#admission.accepted(link, node);
    return link;
  }
}
