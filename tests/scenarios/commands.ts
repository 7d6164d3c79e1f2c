/**
 * The commands that transcripts can use. Each acts on the simulated cluster, and its output is the
 * lines logged meanwhile.
 */
import { statusDocument } from "../../src/agent/status_document.ts";
import { statusLines } from "../cli/status_output.ts";
import type { ClusterRecord, GroupRecord } from "../../src/protocol/messages.ts";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import type { Machine } from "../../src/sim/machine/machine.ts";
import { adoptCopy, copyOf, createReplica } from "../../src/sim/hardware/replica.ts";
import type { Route } from "../../src/sim/hardware/routes.ts";
import { findingsOf } from "../../src/status/health/findings.ts";
import type { StatusDocument } from "../../src/status/types.ts";
import { SUPERBLOCK_OFFSETS } from "../../src/volume/disk/layout.ts";
import { encodeSuperblock, newestSuperblock } from "../../src/volume/disk/superblock.ts";
import { RequestKind, VOLUME_OPERATIONS } from "../../src/volume/types.ts";
import { configure, optionsOf } from "./configuration.ts";
import { parseDuration } from "./language.ts";
import { Stage, VOLUME } from "./stage.ts";

/** How many milliseconds a command waits for a client request before the transcript continues. */
const REQUEST_TIMEOUT_MS = 100;
/** The milliseconds that a new cluster needs to settle. */
const SETTLING = 5000;
/** Milliseconds between the starts of agents that are started together. */
const STAGGER = 3;

/** The variant of the configuration that names the spare witness. */
const SWAPPED = 3;

type Command = (stage: Stage, words: readonly string[]) => void;

/**
 * Creates the cluster for a transcript. In addition to the options in `configuration.ts`, it
 * accepts `cache=volatile`, `rates=0.9,1.1,1.1` for the clock speeds, and `spare=yes`, which adds a
 * witness `w2` that replaces the last node in an alternative configuration.
 */
export function createStage(words: readonly string[], more: readonly string[]): Stage {
  const { options } = optionsOf(words);
  const config = configure(words, more);
  const rates = options.get("rates")?.split(",").map(Number);
  const extra = {
    volatileCache: options.get("cache") === "volatile",
    spare: options.get("spare") === "yes",
  };
  return new Stage(config, extra, rates);
}

/** Runs one command of a transcript. Throws if the command is invalid. */
export function perform(stage: Stage, line: string): void {
  const [name = "", ...words] = line.split(/\s+/);
  const command = COMMANDS[name];
  if (command === undefined) {
    throw new Error(`"${name}" is not a command; use one of ${Object.keys(COMMANDS).join(", ")}`);
  }
  command(stage, words);
}

const COMMANDS: Readonly<Record<string, Command>> = {
  /** `start [NODE…]`: starts the named agents, or all agents that are not running. */
  start(stage, words) {
    const down = stage.machines.filter(({ agent }) => agent === null);
    const machines = words.length === 0 ? down : words.map((word) => stage.machine(word));
    machines.forEach((machine, index) => {
      stage.schedule.after(STAGGER * index, () => machine.start());
    });
    stage.pass(STAGGER * machines.length);
  },
  /**
   * Starts all agents and runs for 5 s. Shows only warnings and the final location of each group.
   */
  boot(stage) {
    const { lines } = stage;
    const before = lines.level;
    lines.level = "warning";
    COMMANDS.start!(stage, []);
    stage.pass(SETTLING);
    lines.level = before;
    lines.shown = lines.shown.filter((line) => / ERROR | warning /.test(line));
    for (const { name } of stage.config.groups) {
      stage.line("clients", "", `${name} is available on ${stage.answersAt(name) || "no node"}`);
    }
  },
  run(stage, [duration = ""]) {
    stage.pass(parseDuration(duration));
  },
  /**
   * `until web node2 10s`: runs until the group is available on that node (or on `nobody`), or the
   * time is up.
   */
  until(stage, [group = "", node = "", duration = ""]) {
    const where = node === "nobody" ? "" : node;
    if (stage.pass(parseDuration(duration), () => stage.answersAt(group) === where)) return;
    stage.line("clients", "", `${group} is not available on ${node} after ${duration}`);
  },
  /** `until-note node1 shrink 5s`: runs until the node logs an event with this rule. */
  "until-note"(stage, [node = "", rule = "", duration = ""]) {
    let seen = false;
    stage.onNote = (who, note) => seen ||= who === node && note.rule === rule;
    stage.pass(parseDuration(duration), () => seen);
    stage.onNote = () => {};
    if (!seen) stage.line("clients", "", `${node} logs no ${rule} event within ${duration}`);
  },
  /** `crash NODE…`: kills the agents as SIGKILL would. */
  crash: (stage, words) => words.forEach((word) => stage.machine(word).kill(false)),
  power: (stage, words) => words.forEach((word) => stage.machine(word).kill(true)),
  /** `stop NODE…`: shuts the agents down as SIGTERM would. */
  stop: (stage, words) =>
    words.forEach((word) => {
      const machine = stage.machine(word);
      machine.onMain(() => machine.agent!.dispatch({ type: "shutdown" }));
    }),
  /** `pause node1 3s [main|volume]`: suspends one or both threads of the agent. */
  pause(stage, [node = "", duration = "", thread]) {
    const machine = stage.machine(node);
    const threads = thread === "main"
      ? [machine.main]
      : thread === "volume"
      ? [machine.worker]
      : [machine.main, machine.worker];
    machine.hold(threads, parseDuration(duration));
  },
  /** `freeze node1 3s`: suspends the whole machine, including its clock. */
  freeze: (stage, [node = "", duration = ""]) =>
    stage.machine(node).freeze(parseDuration(duration)),
  cut: (stage, words) => stage.network.cut(routesOf(stage, words)),
  heal(stage, words) {
    if (words.length > 0) return stage.network.repair(routesOf(stage, words));
    stage.network.heal();
  },
  /**
   * The administrator's commands run on the first running node, unless `at=NODE` selects another.
   */
  standby: (stage, words) =>
    ask(stage, words, ([node, how]) => ({ ...standby(node, true), ...(how && { force: true }) })),
  unstandby: (stage, words) => ask(stage, words, ([node]) => standby(node, false)),
  move: (stage, words) =>
    ask(stage, words, ([group = "", to]) => ({ type: "move", group, ...(to && { to }) })),
  cleanup: (stage, words) => ask(stage, words, ([group = ""]) => ({ type: "cleanup", group })),
  "stop-group": (stage, words) => ask(stage, words, ([group = ""]) => ({ type: "stop", group })),
  "start-group": (stage, words) => ask(stage, words, ([group = ""]) => ({ type: "start", group })),
  /** `upgrade NODE…`: these agents support protocol version 2 after their next start. */
  upgrade: (stage, words) => words.forEach((word) => stage.machine(word).upgrade(2)),
  maintenance: (stage, words) =>
    ask(stage, words, ([on]) => ({ type: "maintenance", on: on === "on" })),
  /** `file NODE… spare`: copies the configuration with the spare witness to these nodes. */
  file(stage, words) {
    for (const word of words) {
      if (word !== "spare") stage.machine(word).replaceFile(SWAPPED);
    }
  },
  /** Pushes the configuration with the spare witness. */
  push: (stage, words) =>
    ask(stage, words, () => ({ type: "push", hash: stage.variants[SWAPPED]!.hash })),
  /** `confirm-off NODE`: the administrator confirms that the node is powered off. */
  "confirm-off": (stage, words) =>
    ask(stage, words, ([node = ""]) => ({ type: "confirmOff", node })),
  /** `promote GROUP`: forces a promotion on the node that runs the command. */
  promote(stage, words) {
    stage.allowDataLoss();
    ask(stage, words, ([group = ""]) => ({ type: "promote", group }));
  },
  /** `volume node1 discard`: runs a `bascule volume` operation on that node. */
  volume(stage, [node = "", word = ""]) {
    const operation = VOLUME_OPERATIONS.find((each) => each === word);
    if (operation === undefined) throw new Error(`volume: ${word} is not a volume operation`);
    const plane = stage.machine(node).agent?.volumes.get(VOLUME)?.plane;
    plane?.turn(() => plane.order({ type: "operate", id: 1, what: operation }));
  },
  /** `write BLOCK [fua] [at=NODE] [volume=logs]` */
  write: (stage, words) => request(stage, RequestKind.Write, words),
  read: (stage, words) => request(stage, RequestKind.Read, words),
  flush: (stage, words) => request(stage, RequestKind.Flush, words),
  /**
   * Changes a disk: `disk NODE fails|works|replaced [volume=logs]` or `disk NODE slow 300ms`.
   *
   * `disk NODE copied` replaces it with a copy of the other replica, and `adopted` makes such a
   * copy the node's own replica. With `copied by=4ba41b5`, the copy is from a release that did not
   * label disks with their node.
   */
  disk(stage, words) {
    const { names: [node = "", what, latency = ""], options } = optionsOf(words);
    const volume = options.get("volume") ?? VOLUME;
    const machine = stage.machine(node);
    const disk = machine.disks.get(volume)!;
    switch (what) {
      case "fails":
        disk.failing = 5;
        return;
      case "works":
        disk.failing = 0;
        disk.latency = [0.05, 0.5];
        return;
      case "slow":
        disk.latency = [parseDuration(latency), parseDuration(latency)];
        return;
      case "replaced":
        machine.disks.set(
          volume,
          createReplica(
            stage.config.volumes.find(({ name }) => name === volume)!,
            node,
            ++machine.diskCount,
            true,
            disk.volatileCache,
            stage.random,
          ),
        );
        return;
      case "copied": {
        const other = stage.machines.find(({ name, disks }) => name !== node && disks.has(volume))!;
        const copy = copyOf(other.disks.get(volume)!, `copy-${node}`, stage.random);
        if (options.has("by")) forgetNode(copy.metadata);
        machine.disks.set(volume, copy);
        return;
      }
      case "adopted": {
        const config = stage.config.volumes.find(({ name }) => name === volume)!;
        const made = adoptCopy(config, node, ++machine.diskCount, disk, stage.random);
        machine.disks.set(volume, made);
        return;
      }
      default:
        throw new Error(
          `disk: ${what} is not one of fails, works, slow, replaced, copied, adopted`,
        );
    }
  },
  /** `switch NODE works|fails|hangs`: sets the behaviour of the node's fence device. */
  switch(stage, [node = "", state]) {
    if (state !== "works" && state !== "fails" && state !== "hangs") {
      throw new Error(`switch: ${state} is not one of works, fails, hangs`);
    }
    stage.switches.states.set(node, state);
  },
  /** `forget NODE`: erases the voter state of a node whose agent is stopped. */
  forget(stage, [node = ""]) {
    const machine = stage.machine(node);
    if (machine.agent !== null) throw new Error(`forget: the agent of ${node} runs`);
    machine.voterLog = [];
  },
  /**
   * `restore NODE 0.3`: restores the voter log from a backup that has this fraction of its records.
   */
  restore: (stage, [node = "", share]) => stage.machine(node).restoreVoter(Number(share)),
  /** `clone NODE OTHER`: replaces the voter state of NODE with a copy from OTHER. */
  clone: (stage, [node = "", other = ""]) => stage.machine(node).cloneVoter(stage.machine(other)),
  /** `rot NODE`: flips one bit in the voter log of a node whose agent is stopped. */
  rot: (stage, [node = ""]) => stage.machine(node).loseVoter(0.5),
  /** `services NODE fail|hang|work` */
  services(stage, [node = "", what]) {
    const { ailment } = stage.machine(node);
    ailment.fails = what === "fail" ? 1 : 0;
    ailment.hangs = what === "hang" ? 1 : 0;
  },
  /** `die NODE GROUP`: the group's process exits unexpectedly. */
  die(stage, [node = "", group = ""]) {
    const machine = stage.machine(node);
    machine.onMain(() => machine.agent!.groups.get(group)!.services[0]!.die());
  },
  /** Prints the output of `bascule status` on each given node. */
  status: (stage, words) => words.forEach((word) => status(stage, stage.machine(word))),
  /** Shows the chosen record of each register, regardless of which nodes know it. */
  records: (stage) => {
    for (const register of ["cluster", ...stage.config.groups.map(({ name }) => `group:${name}`)]) {
      const record = stage.registers.newest(register);
      stage.lines.push(`${register}: ${record === undefined ? "nothing" : describe(record)}`);
    }
  },
  /** `log LEVEL`: sets the lowest level of the events that are shown. The default is `info`. */
  log(stage, [level]) {
    if (level !== "debug" && level !== "info" && level !== "warning") {
      throw new Error(`log: ${level} is not one of debug, info, warning`);
    }
    stage.lines.level = level;
  },
};

/**
 * Parses the arguments of `cut` and `heal`. `a b` selects the routes between two nodes, `a` those
 * to all other nodes, and `a>b` one direction. `link=N` or `link=replication` limits them to one
 * link.
 */
function routesOf(stage: Stage, words: readonly string[]): Route[] {
  const { names, options } = optionsOf(words);
  const link = options.get("link");
  const path = link === undefined ? "" : link === "replication" ? "/r" : `/${link}`;
  const [first = "", second = "*"] = names;
  return stage.network.routes([`${first.includes(">") ? first : `${first}-${second}`}${path}`]);
}

function standby(node = "", on: boolean): OperatorCommand {
  return { type: "standby", node, on };
}

function ask(
  stage: Stage,
  words: readonly string[],
  make: (names: readonly string[]) => OperatorCommand,
): void {
  const { names, options } = optionsOf(words);
  const at = options.get("at");
  const machine = at === undefined
    ? stage.machines.find(({ agent }) => agent !== null)
    : stage.machine(at);
  const command = make(names);
  machine?.onMain(() =>
    machine.agent!.command(
      command,
      (error) => stage.line("operator", "", error === null ? `${command.type}: done` : error),
    )
  );
}

function request(stage: Stage, kind: RequestKind, words: readonly string[]): void {
  const { names, options } = optionsOf(words);
  const volume = options.get("volume") ?? VOLUME;
  const history = stage.history(volume);
  const block = Number(names[0] ?? 0);
  const at = options.get("at");
  const plane = at === undefined
    ? stage.serving(volume)
    : stage.machine(at).agent?.volumes.get(volume)?.plane;
  if (!plane) return stage.line("clients", "", "no volume is served");
  const what = kind === RequestKind.Write ? "write" : kind === RequestKind.Read ? "read" : "flush";
  const value = what === "write" ? history.nextValue() : 0;
  const fua = names.includes("fua");
  const where = plane.machine.name;
  const operation = history.begin(what, block, value, fua, stage.now, where);
  const about = () =>
    `${what}${what === "flush" ? "" : ` block ${block} = ${operation.value}`} at ${where}`;
  let over = false;
  plane.turn(() =>
    plane.submit({
      kind,
      first: block,
      blocks: 1,
      value,
      fua,
      answered: (errno, values) => {
        over = true;
        if (errno === 0) {
          if (what === "read") operation.value = values[0]!;
          history.end(operation, stage.now);
        }
        stage.line("clients", "", `${about()}: ${errno === 0 ? "done" : `errno ${errno}`}`);
      },
    })
  );
  if (!stage.pass(REQUEST_TIMEOUT_MS, () => over)) {
    stage.line("clients", "", `${what} at ${where} waits`);
  }
}

function status(stage: Stage, machine: Machine): void {
  if (machine.agent === null) return stage.lines.push(`${machine.name}: agent not running`);
  for (const line of statusLines(documentOf(stage, machine))) {
    if (line !== "") stage.lines.push(line);
  }
}

/** Returns a node's status document, with the findings that real heartbeats would have carried. */
export function documentOf(stage: Stage, machine: Machine): StatusDocument {
  const document = ownDocument(stage, machine);
  const nodes = document.nodes.map((node) => {
    const other = stage.machine(node.name);
    const isHeard = other !== machine && other.agent !== null && node.state !== "offline";
    return isHeard ? { ...node, findings: findingsOf(ownDocument(stage, other)) } : node;
  });
  return { ...document, nodes };
}

function ownDocument(stage: Stage, machine: Machine): StatusDocument {
  const agent = machine.agent!;
  return statusDocument(
    stage.config,
    agent.state,
    machine.now,
    { report: (volume) => agent.volumes.get(volume)?.plane?.state ?? null, failure: () => null },
    { resources: (group) => agent.groups.get(group)?.resources() ?? null },
    { bound: () => true, isNarrow: () => false },
  );
}

function describe(record: ClusterRecord | GroupRecord): string {
  if ("voters" in record) {
    const { version, voters, votersVersion, standby, maintenance } = record;
    const ids = voters.map(({ voterId }) => voterId).join(" ");
    return `version ${version}, voters ${ids} (version ${votersVersion})` +
      (standby.length > 0 ? `, standby ${standby.join(" ")}` : "") +
      (maintenance ? ", maintenance" : "");
  }
  const { version, epoch, owner, volumes, wanted } = record;
  return `version ${version}, epoch ${epoch}, ` +
    (owner === null ? "released" : `owner ${owner.node} (incarnation ${owner.incarnation})`) +
    Object.entries(volumes).map(([name, { generation, upToDate }]) =>
      `, ${name} up to date on ${upToDate.join(" ")} in generation ${generation}`
    ).join("") +
    (wanted === undefined ? "" : `, wanted on ${wanted}`);
}

/** Removes the node name from a superblock, as if an older release had written it. */
function forgetNode(region: Uint8Array): void {
  const found = newestSuperblock(region);
  if (found.error !== undefined) throw new Error(found.error);
  const { node: _, ...first } = found.superblock;
  const page = encodeSuperblock(first, found.sequence);
  for (const offset of SUPERBLOCK_OFFSETS) region.set(page, offset);
}
