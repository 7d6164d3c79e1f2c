/**
 * `bascule config session`: the part of `bascule apply` that runs on each node. It is hidden in the
 * help. If the sender disappears, the session finishes its current step before it releases its
 * lock.
 */
import { dirname, resolve } from "node:path";
import { askAgent } from "../../../api/client.ts";
import { errorMessage } from "../../../base/errors.ts";
import { directoryDespiteErrors } from "../../../config/file.ts";
import { mountOf } from "../../../config/groups/mounts.ts";
import { parseConfig } from "../../../config/parse.ts";
import { DEFAULT_PATHS } from "../../../config/values/default_paths.ts";
import { writeFileAtomically } from "../../../os/disk/durable_file.ts";
import { toolsOf } from "../../../resource/mount/file_systems.ts";
import { CommandError, EXIT } from "../../../base/exit.ts";
import type { Terminal } from "../../../base/terminal.ts";
import { statIfExists } from "../../../os/disk/file_errors.ts";
import { checkIdentity, stageFiles } from "../../remote/receive.ts";
import { lockFolderOf, Replacement } from "../../remote/replacement.ts";
import { findVolume } from "../../../config/selection.ts";
import type { HostFacts, Target } from "../facts.ts";
import { type Greeting, MARK, type Order, PROGRAM, type Reply, type Request } from "../requests.ts";
import { controlAgent } from "./agent_service.ts";
import { findCopies } from "./copies.ts";
import { prepareDisk } from "./disk_work.ts";
import { installProgram, installUnit } from "./installation.ts";
import { remember, rememberApplied } from "./memory.ts";
import { syncFileSystem } from "./programs.ts";
import { takeOver } from "./services.ts";
import { agentStatus, surveyHost } from "./survey.ts";
import { installGates } from "./start_gates.ts";
import { removeGates } from "../../../resource/systemd/start_gate.ts";
import { encodeMessage, messagesIn, nextWithin } from "../../remote/channel.ts";
import { runRestart } from "../../restart/restart.ts";
import { runVolumeResize } from "../../volume/resize.ts";

/** A sender that has not even sent a ping for this long is considered dead. */
const IDLE_TIMEOUT_MS = 120_000;

/** Answers the requests on standard input until the sender ends the session. */
export async function runSession(terminal: Terminal): Promise<number> {
  Deno.umask(0o022);
  const requests = messagesIn<Request>(Deno.stdin.readable, MARK);
  const reply = (message: Reply) => terminal.printLine(encodeMessage(MARK, message));
  let session: Session | undefined;
  reply({});
  try {
    for (let request; (request = await nextWithin(IDLE_TIMEOUT_MS, requests)) !== undefined;) {
      if (request.action === "ping") continue;
      try {
        if (request.action === "greet") session = new Session(request, terminal);
        reply({ value: await session!.handle(request) });
      } catch (error) {
        reply({ refused: errorMessage(error) });
      }
    }
  } finally {
    session?.close();
  }
  return EXIT.done;
}

type SurveyRequest = Extract<Request, { action: "survey" }>;

class Session {
  readonly #greeting: Greeting;
  readonly #terminal: Terminal;
  readonly #files = new Replacement();
  #hasProgram: boolean;
  #lock: Deno.FsFile | undefined;
  #target: Target & SurveyRequest | undefined;

  constructor(greeting: Greeting, terminal: Terminal) {
    if (greeting.origin !== "local") checkIdentity(greeting.name, greeting.addresses);
    if (Deno.uid() !== 0) {
      const fix = greeting.origin === "local" ? "Run the command as root" : "Add --sudo";
      throw new CommandError(`root privileges are required. ${fix}`);
    }
    this.#greeting = greeting;
    this.#terminal = terminal;
    this.#hasProgram = greeting.origin !== "uploaded";
  }

  handle(request: Request): unknown {
    const { file, paths } = this.#greeting;
    switch (request.action) {
      case "greet":
      case "ping":
        return null;
      case "lock":
        // A fresh machine has nothing to lock. Two runs still meet on the nodes that started them.
        if (statIfExists(dirname(file)) !== undefined) this.#lock ??= lockFolderOf(file);
        return null;
      case "status":
        return agentStatus(
          this.#target?.config.paths.runtime ?? paths.runtime ??
            directoryDespiteErrors(file, "runtime") ?? DEFAULT_PATHS.runtime,
        );
      case "survey":
        return this.#survey(request);
      case "retire-agent":
        return this.#retire();
      default:
        return this.#obey(request);
    }
  }

  close(): void {
    this.#files.undo();
    this.#lock?.close();
  }

  async #retire(): Promise<void> {
    const { file, paths } = this.#greeting;
    await controlAgent("stop");
    const state = paths.state ?? directoryDespiteErrors(file, "state") ?? DEFAULT_PATHS.state;
    await removeGates(resolve(state));
  }

  async #survey(request: SurveyRequest): Promise<HostFacts> {
    const { name, file, paths } = this.#greeting;
    const trial = new Replacement();
    let staged;
    try {
      staged = stageFiles(trial, name, request);
    } finally {
      trial.undo();
    }
    const config = parseConfig(staged.text, file, paths).config!;
    this.#target = { ...request, config, text: staged.text };
    const facts = await surveyHost(config, name, staged.paths);
    const copies = await findCopies(config, facts, request.parcels);
    return { ...facts, copies, hasProgram: this.#hasProgram };
  }

  #obey(order: Order): unknown {
    const { name: node, file, paths, origin } = this.#greeting;
    const { config, text } = this.#target!;
    const options = { config: file, node, paths, loaded: config, terminal: this.#terminal };
    switch (order.action) {
      case "install-program":
        installProgram();
        return this.#hasProgram = true;
      case "install-unit":
        return installUnit(origin === "uploaded" ? PROGRAM : Deno.execPath(), file);
      case "create-mount-point":
        Deno.mkdirSync(order.path, { recursive: true });
        return syncFileSystem(order.path);
      case "create-store":
      case "create-replica":
      case "format":
      case "unformat":
      case "adopt":
        return prepareDisk(config, findVolume(config, order.volume), node, order.action);
      case "replace-files":
        stageFiles(this.#files, node, this.#target!);
        this.#lock ??= lockFolderOf(file);
        return this.#files.replace();
      case "keep-files":
        return this.#files.commit();
      case "take-over":
        return takeOver(config, node, order);
      case "gate-units":
        return installGates(config, node);
      case "start-agent":
        return controlAgent("start");
      case "restart-agent":
        if (!order.inPlace) return controlAgent("restart");
        return runRestart({ ...options, group: undefined, resource: undefined, disconnect: false });
      case "grow": {
        const mount = mountOf(config.groups, order.volume);
        const filesystem = mount !== undefined && toolsOf(mount.type ?? "ext4") !== undefined;
        return runVolumeResize({ ...options, volume: order.volume, filesystem });
      }
      case "command":
        return askAgent(config.paths.runtime, "POST", "/v1/command", order.command);
      case "save-rejected":
        return writeFileAtomically(`${file}.rejected`, new TextEncoder().encode(order.text));
      case "remember":
        if (order.pending === null) rememberApplied({ config, text });
        return remember(config, "pending", order.pending);
      default:
        throw new CommandError("the installed bascule is too old for this step. Upgrade it");
    }
  }
}
