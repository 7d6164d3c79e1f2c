/** `bascule volume repair`, which lists and resolves the damage that needs an administrator. */
import { setTimeout as delay } from "node:timers/promises";
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { integer } from "@optique/core/valueparser";
import { askAgent, askStatus } from "../../api/client.ts";
import { runtimeDirectory } from "../../api/runtime_directory.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { count, listed } from "../../base/format.ts";
import { findVolume, openConfig } from "../../config/selection.ts";
import { clipped } from "../../volume/disk/damage_list.ts";
import { BLOCK_BYTES } from "../../volume/disk/layout.ts";
import type { IntegrityReport, RepairOrder } from "../../volume/integrity_types.ts";
import { defineCommand } from "../base/command.ts";
import { nodeName, volumeName } from "../base/names.ts";
import type { GlobalOptions } from "../base/options.ts";
import { printLine } from "../base/output.ts";
import { confirm } from "../base/terminal.ts";

const POLL_MS = 200;

export const volumeRepairCommand = defineCommand(
  "repair",
  message`Examine the lost, disputed and mismatched blocks again, and list those that remain. Run this on the active node. The exit status is 1 if any remain.`,
  object({
    volume: argument(volumeName, {
      description: message`The name of the volume.`,
    }),
    keep: optional(option("--keep", nodeName, {
      description:
        message`Overwrite the other replica with this node's version of the blocks, even if it contradicts their checksum. Its version of a lost block may be out of date.`,
    })),
    zero: option("--zero", { description: message`Overwrite the lost blocks with zeroes.` }),
    block: optional(option("--block", integer({ min: 0, metavar: "NUMBER" }), {
      description: message`Repair only this block.`,
    })),
    clearErrors: option("--clear-errors", {
      description: message`Only clear the warning about errors of this node's disk.`,
    }),
    yes: option("--yes", { description: message`Do not ask for confirmation.` }),
  }),
  runRepair,
);

interface RepairOptions extends GlobalOptions {
  readonly volume: string;
  readonly keep: string | undefined;
  readonly zero: boolean;
  readonly block: number | undefined;
  readonly clearErrors: boolean;
  readonly yes: boolean;
}

async function runRepair(options: RepairOptions): Promise<number> {
  const { keep, zero, block, clearErrors } = options;
  const { name, replicas } = findVolume(openConfig(options), options.volume);
  const [directory, nodes] = [runtimeDirectory(options), replicas.map(({ node }) => node)];
  checkUsage(options, nodes);
  if (clearErrors) {
    await askAgent(directory, "POST", "/v1/command", {
      type: "volume",
      volume: name,
      what: "clear-errors",
    });
    printLine(`volume ${name}: the errors of the local disk are cleared`);
    return EXIT.done;
  }
  const scope = block === undefined ? {} : { block };
  let left = await repair(directory, name, scope);
  if (keep !== undefined && nodes.length === 1 && !left.mismatched?.length) {
    throw new CommandError(
      `--keep needs two replicas, but volume ${name} has only one`,
      EXIT.usage,
    );
  }
  if (zero ? left.lost.length > 0 : keep !== undefined && damageLines(left).length > 0) {
    for (const line of damageLines(left)) printLine(line);
    for (const line of warningLines(options, left)) printLine(line);
    const other = listed(nodes.filter((node) => node !== keep));
    confirm(
      zero
        ? "OVERWRITE the lost blocks with zeroes?"
        : left.lost.length + left.disputed.length === 0 && !left.isUnlisted
        ? `ACCEPT the data of ${keep}, although it contradicts its checksum?`
        : `OVERWRITE these blocks on ${other} with the data of ${keep}?`,
      options.yes,
    );
    left = await repair(directory, name, {
      ...scope,
      ...(keep === undefined ? { zero } : { keep }),
    });
  }
  const lines = damageLines(left);
  const subject = block === undefined ? "no block is" : `block ${block} is no longer`;
  printLine(
    `volume ${name}: ${lines.length > 0 ? "damage remains" : `${subject} lost or disputed`}`,
  );
  for (const line of lines) printLine(line);
  if (lines.length > 0) printLine(adviceLine(options, left));
  return lines.length > 0 ? EXIT.failed : EXIT.done;
}

function checkUsage({ volume, keep, zero, block, clearErrors }: RepairOptions, nodes: string[]) {
  const refuse = (text: string) => {
    throw new CommandError(text, EXIT.usage);
  };
  if (clearErrors && (keep !== undefined || zero || block !== undefined)) {
    refuse("--clear-errors cannot be used with --keep, --zero or --block");
  }
  if (keep === undefined) return;
  if (zero) refuse("--keep and --zero cannot be used together");
  if (!nodes.includes(keep)) {
    refuse(`${keep} has no replica of volume ${volume}. The replicas are on ${listed(nodes)}`);
  }
}

/** `isUnlisted` is also true for a difference that an older version has recorded. */
type Remaining = Pick<IntegrityReport, "lost" | "disputed" | "mismatched"> & {
  readonly isUnlisted: boolean;
  /** The node whose replica is disconnected or out of sync. */
  readonly absent: string | undefined;
};

type Choice = Pick<RepairOptions, "keep" | "zero">;

/** What an administrator must know before lost blocks are overwritten. */
export function warningLines({ keep }: Choice, { lost, absent }: Remaining): string[] {
  if (lost.length === 0) return [];
  if (keep !== undefined) {
    return [
      `The copy of a lost block on ${keep} may lack acknowledged writes. If that disk has ` +
      "been replaced, the copy is arbitrary data.",
    ];
  }
  return absent === undefined ? [] : [
    `Warning: the replica on ${absent} is disconnected or out of sync, and may still have these ` +
    "blocks. The zeroes will overwrite its copies too. If possible, bring it back first.",
  ];
}

/** Explains why damage remains. */
export function adviceLine({ keep, zero }: Choice, { lost, absent }: Remaining): string {
  if (zero && lost.length === 0) return "--zero changes only lost blocks. Use --keep NODE.";
  if (absent !== undefined) {
    return `The replica on ${absent} is disconnected or out of sync. Check "bascule health".`;
  }
  if (keep === undefined) return '"bascule health" shows how to resolve it.';
  return `${keep} could not supply these blocks, probably because its disk cannot read them. Keep ` +
    "the other node's version, or use --zero for lost blocks. Then restore the affected files.";
}

/** Sends an order, waits for its end, and returns the damage that remains within its scope. */
async function repair(directory: string, volume: string, order: RepairOrder): Promise<Remaining> {
  await askAgent(directory, "POST", "/v1/command", {
    type: "volume",
    volume,
    what: "repair",
    ...order,
  });
  const [first, end] = order.block === undefined ? [0, Infinity] : [order.block, order.block + 1];
  for (;; await delay(POLL_MS)) {
    const status = (await askStatus(directory)).volumes.find(({ name }) => name === volume);
    if (!status?.integrity || status.role !== "Primary" || status.disk === "Diskless") {
      throw new CommandError(
        `volume ${volume}: the repair was interrupted. Check "bascule status"`,
      );
    }
    const { repairing, lost, disputed, unlisted, mismatched = [] } = status.integrity;
    const isWhole = order.block === undefined;
    if (repairing || isWhole && order.keep && unlisted && status.connection === "VerifySource") {
      continue;
    }
    const isDirty = status.differs && disputed.length === 0 && status.peers[0]!.outOfSyncBytes > 0;
    return {
      lost: lost.filter((block) => first <= block && block < end),
      disputed: clipped(disputed, first, end),
      mismatched: clipped(mismatched, first, end),
      isUnlisted: isWhole && (unlisted || isDirty === true),
      absent: status.peers.find(({ disk }) => disk !== "UpToDate")?.node,
    };
  }
}

function damageLines({ lost, disputed, mismatched = [], isUnlisted }: Remaining): string[] {
  const place = (block: number) => `block ${block} (byte offset ${block * BLOCK_BYTES})`;
  const ranges = (kind: string, runs: readonly number[]) =>
    runs.flatMap((first, i) =>
      i % 2 === 0 ? [`  ${kind}: ${count(runs[i + 1]!, "block")} from ${place(first)}`] : []
    );
  return [
    ...lost.map((block) => `  lost: ${place(block)}`),
    ...ranges("mismatched", mismatched),
    ...ranges("disputed", disputed),
    ...(isUnlisted ? ["  disputed: further blocks, which are not listed"] : []),
  ];
}
