/**
 * The commands that act on the local replica: `bascule volume connect`, `disconnect`, `discard`,
 * `accept` and `verify`.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { optional } from "@optique/core/modifiers";
import { argument, option } from "@optique/core/primitives";
import { askStatus } from "../../api/client.ts";
import { askForced } from "../../api/forced_command.ts";
import { acceptDisk, examineReplica } from "../../disk/wrong_disk.ts";
import { discardRisk } from "../../status/discard_risk.ts";
import type { VolumeOperation } from "../../volume/types.ts";
import { runtimeDirectory } from "../../api/runtime_directory.ts";
import { defineCommand } from "../base/command.ts";
import { CommandError, EXIT } from "../../base/exit.ts";
import { findVolume, localNode, openConfig } from "../../config/selection.ts";
import { volumeName } from "../base/names.ts";
import { type GlobalOptions, outageOption } from "../base/options.ts";
import { printLine } from "../base/output.ts";
import { confirm } from "../base/terminal.ts";
import { splitLines } from "./split_brain_lines.ts";
import { awaitVerify, statusOf } from "./verify_wait.ts";
import { attempt } from "./volume.ts";

const volume = argument(volumeName, {
  description: message`The name of the volume.`,
});

export const volumeConnectCommand = defineCommand(
  "connect",
  message`Reconnect the replica on this node to the other replica immediately.`,
  object({ volume }),
  async (options) => {
    await sendOperation(options, "connect");
    printLine(`volume ${options.volume}: reconnecting. "bascule volume status" shows the result`);
    return EXIT.done;
  },
);

export const volumeDisconnectCommand = defineCommand(
  "disconnect",
  message`Stop replication on this node until you run "bascule volume connect" or restart the agent.`,
  object({ volume, force: outageOption }),
  async (options) => {
    await sendOperation(options, "disconnect", options.force);
    printLine(
      `volume ${options.volume}: disconnected. Writes are not replicated until you run ` +
        `"bascule volume connect ${options.volume}" on this node`,
    );
    return EXIT.done;
  },
);

export const volumeDiscardCommand = defineCommand(
  "discard",
  message`Resolve a split brain: discard the changes on this node and overwrite its replica with the data of the other node. Run this on the node whose changes you want to lose.`,
  object({
    volume,
    yes: optional(option("--yes", { description: message`Do not ask for confirmation.` })),
    force: option("--force", {
      description:
        message`Discard the changes even if the snapshot store may be unable to keep them.`,
    }),
  }),
  runDiscard,
);

export const volumeAcceptCommand = defineCommand(
  "accept",
  message`Use this node's replica although its disk was changed outside bascule, or is not the recorded disk.`,
  object({
    volume,
    yes: optional(option("--yes", { description: message`Do not ask for confirmation.` })),
  }),
  runAccept,
);

export const volumeVerifyCommand = defineCommand(
  "verify",
  message`Scrub the volume while it stays in use: compare all blocks of both replicas, and repair those that are unreadable or proven wrong. Run this on the active node.`,
  object({
    volume,
    repair: optional(option("--repair", {
      description:
        message`Also overwrite all other differing blocks on the passive node with those of the active node.`,
    })),
    wait: optional(option("--wait", {
      description:
        message`Wait for the result. The exit status is 1 if damage remains or the verification stops.`,
    })),
    cancel: optional(
      option("--cancel", { description: message`Cancel the running verification.` }),
    ),
  }),
  runVerify,
);

export async function runDiscard(
  options: GlobalOptions & {
    readonly volume: string;
    readonly yes: boolean | undefined;
    readonly force: boolean;
  },
): Promise<number> {
  const config = openConfig(options);
  const node = localNode(config, options).name;
  const { name, size } = findVolume(config, options.volume);
  const status = await askStatus(runtimeDirectory(options));
  const found = status.volumes.find((one) => one.name === name);
  const peer = found?.peers[0]?.node ?? "the other node";
  // The agent refuses the command on a Primary, and explains why.
  if (found?.split !== undefined && found.role !== "Primary") {
    for (const line of splitLines(found, node)) printLine(line);
    const risk = found.store && discardRisk(found.store, found.split.blocks, size);
    if (risk && !options.force) {
      throw new CommandError(
        `volume ${name}: nothing was discarded. ${node} may be unable to keep its changes as a ` +
          `snapshot, because ${risk}. If you need them, stop the agent on ${node} and copy its disk ` +
          `first. To continue, run "bascule volume discard ${name} --force" on ${node}`,
      );
    }
    const question =
      `DISCARD the changes to volume ${name} on ${node}, and overwrite its replica ` +
      `with the data of ${peer}?`;
    confirm(question, options.yes === true);
  }
  await sendOperation(options, "discard");
  printLine(
    `volume ${name}: the changes on ${node} are discarded. The resync from ${peer} ` +
      "starts within seconds",
  );
  return EXIT.done;
}

export async function runAccept(
  options: GlobalOptions & { readonly volume: string; readonly yes: boolean | undefined },
): Promise<number> {
  const config = openConfig(options);
  const volume = findVolume(config, options.volume);
  const { name } = volume;
  const status = await askStatus(runtimeDirectory(options));
  const { node } = status;
  const { changed, wrongDisk } = status.volumes.find((one) => one.name === name) ?? {};
  const examined = wrongDisk ? attempt(volume, () => examineReplica(config, volume, node)) : null;
  if (examined?.proof.is === "wrong") {
    const { disk } = examined.location;
    printLine(`volume ${name}: on ${node}, ${examined.proof.why}`);
    printLine(
      volume.replicas.length > 1
        ? `An up-to-date replica will OVERWRITE the blocks that differ on ${disk}.`
        : `Clients will read and OVERWRITE the content of ${disk}.`,
    );
    confirm(`Use ${disk} as the replica on ${node}?`, options.yes === true);
    attempt(volume, () => acceptDisk(examined));
    printLine(`volume ${name}: ${disk} is accepted; "bascule status" shows the result`);
    return EXIT.done;
  }
  const reason = changed?.[node];
  if (reason !== undefined) {
    printLine(`volume ${name}: the disk of ${node} was used outside bascule: ${reason}`);
    printLine(
      `If ${node} then serves the volume, the other replica is overwritten with this disk.`,
    );
    confirm(`Accept the disk of ${node} as it is?`, options.yes === true);
  }
  await sendOperation(options, "accept");
  printLine(`volume ${name}: the disk of ${node} is accepted; "bascule status" shows the result`);
  return EXIT.done;
}

/** Starts or cancels a verification. It does not wait for the result. */
export async function runVerify(
  options: GlobalOptions & {
    readonly volume: string;
    readonly repair: boolean | undefined;
    readonly cancel: boolean | undefined;
    readonly wait?: boolean | undefined;
  },
): Promise<number> {
  if (options.cancel === true && (options.repair || options.wait)) {
    const other = options.repair ? "--repair" : "--wait";
    throw new CommandError(`${other} and --cancel cannot be used together`, EXIT.usage);
  }
  const name = options.volume;
  if (options.cancel === true) {
    await sendOperation(options, "verify-cancel");
    printLine(`volume ${name}: verification cancelled`);
    return EXIT.done;
  }
  const before = options.wait ? await statusOf(runtimeDirectory(options), name) : undefined;
  await sendOperation(options, options.repair === true ? "verify-repair" : "verify");
  if (options.wait) return await awaitVerify(runtimeDirectory(options), name, before);
  printLine(
    `volume ${name}: verification started. "bascule volume status ${name}" shows its progress`,
  );
  return EXIT.done;
}

async function sendOperation(
  options: GlobalOptions & { readonly volume: string },
  what: VolumeOperation,
  force = false,
): Promise<void> {
  const config = openConfig(options);
  const { name } = findVolume(config, options.volume);
  await askForced(runtimeDirectory(options), { type: "volume", volume: name, what }, force);
}
