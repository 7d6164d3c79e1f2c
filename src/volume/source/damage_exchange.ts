/** The Primary's handling of the messages about damaged blocks. */
import type { Damage } from "../../wire/integrity_frames.ts";
import { type ControlMessage, FrameKind } from "../../wire/link_frames.ts";
import type { VolumeContext } from "../context.ts";
import { OpKind, type OpTable } from "../requests/operations.ts";
import type { SourceParts } from "./source_parts.ts";

interface Link {
  readonly streaming: boolean;
  readonly session: number;
  sendControl(message: ControlMessage): void;
}

export class DamageExchange {
  readonly #context: VolumeContext;
  readonly #table: OpTable;
  readonly #link: Link;
  readonly #parts: SourceParts;

  constructor(context: VolumeContext, table: OpTable, link: Link, parts: SourceParts) {
    this.#context = context;
    this.#table = table;
    this.#link = link;
    this.#parts = parts;
    context.damage.onCommit = () => {
      if (!link.streaming) return;
      link.sendControl({ type: "DAMAGE", session: link.session, damage: context.damage.value });
    };
  }

  /** Replaces the peer's list, ahead of all data frames of a session. */
  begin(theirs: Damage | undefined): void {
    const { damage } = this.#context;
    if (theirs === undefined && damage.isEmpty) return;
    damage.unsettle();
    damage.commit();
    // Either a client has overwritten these blocks, or this replica has never learned of them.
    const runs = [...theirs?.disputed ?? [], ...theirs?.mismatched ?? []];
    for (let i = 0; i < runs.length; i += 2) {
      const [first, end] = [runs[i]!, runs[i]! + runs[i + 1]!];
      if (!damage.isDisputed(first, end)) this.#parts.walks.healer.examine(first, end);
    }
  }

  /** Handles a message of the session that carries data. */
  control(message: ControlMessage): void {
    const [link, { walks: { healer }, reads, writes }] = [this.#link, this.#parts];
    if (message.type === "HEAL") {
      const { session, seq, block } = message;
      return healer.examine(block, block + 1, () => {
        if (link.streaming && link.session === session) {
          link.sendControl({ type: "HEALED", session, seq });
        }
      });
    }
    if (message.type !== "STAMPED" && message.type !== "UNREADABLE") return;
    const op = this.#table.bySeq(message.seq);
    if (op === null) return;
    if (message.type === "STAMPED") healer.replied(op, message.type, message.agrees);
    else if (op.kind === OpKind.Heal) healer.replied(op, FrameKind.Data, false);
    else if (op.writes) writes.unreadable(op);
    else reads.unreadable(message.seq);
  }
}
