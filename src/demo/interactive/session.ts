/** `bascule demo --interactive`: starts the cluster, and serves the user's shell until it exits. */
import { basename, resolve } from "node:path";
import { SOCKET, statusIfRunning } from "../../api/client.ts";
import { errorMessage } from "../../base/errors.ts";
import { createKeyFile } from "../../config/secrets/key_file.ts";
import { USUAL_DEADTIME_MS } from "../../config/types.ts";
import { makeCgroup } from "../../os/process/cgroup.ts";
import { sleep } from "../../os/process/timers.ts";
import { writeAll } from "../../os/write_all.ts";
import type { StatusDocument } from "../../status/types.ts";
import { VOLUME } from "../configuration.ts";
import { type NodeName, NODES } from "../network.ts";
import { Cables } from "./cables.ts";
import { Client } from "./client.ts";
import { CONTROLS, helpText, machineLine } from "./controls.ts";
import { Machine } from "./machine.ts";
import { runShell, selectNode, writeScripts } from "./shell.ts";
import { LINKS, partCommand, Site } from "./site.ts";
import { sweep } from "./sweep.ts";

const START_TIMEOUT_MS = 120_000;

/** Runs the demo. The caller must then exit, which ends the relays and the client. */
export async function runInteractiveDemo(
  deadtimeSeconds = USUAL_DEADTIME_MS / 1000,
): Promise<void> {
  const site = new Site(resolve(Deno.makeTempDirSync({ prefix: "bascule-demo-" })));
  // Its input ends when this process does, whichever signal was the cause.
  const sweeper = new Deno.Command("sh", {
    args: [
      "-c",
      `trap '' HUP TERM; read -r _; exec "$@"`,
      "sh",
      ...partCommand("sweep"),
      site.directory,
    ],
    detached: true,
    stdin: "piped",
    stdout: "null",
    stderr: "null",
  }).spawn();
  sweeper.unref();
  try {
    await new Session(site, deadtimeSeconds).run();
  } finally {
    await sweep(site.directory);
    sweeper.kill("SIGKILL");
  }
  await print("The demo has ended. Its processes and files have been removed.");
}

/** A terminal that is paused or closed must not stop the relays. */
function print(text: string): Promise<void> {
  return writeAll(Deno.stdout, new TextEncoder().encode(`${text}\n`)).catch(() => {});
}

function cgroupFor({ directory }: Site): string | null {
  try {
    return makeCgroup(basename(directory)).directory;
  } catch {
    // The agents then cannot create any either.
    return null;
  }
}

class Session {
  readonly #cables: Cables;
  readonly #client: Client;
  readonly #machines: readonly Machine[];
  #current: Machine;
  #hasShell = false;

  constructor(private readonly site: Site, private readonly deadtimeSeconds: number) {
    const cables = this.#cables = new Cables(site);
    this.#client = new Client(site.front, (text) => this.#announce(`[client] ${text}`));
    const exited = (node: string) => {
      if (!this.#hasShell) return;
      const fix = `To start it, run "on ${node} systemctl start bascule".`;
      this.#announce(`[demo] The agent on ${node} has exited. ${fix}${this.#leaveLostNode()}`);
    };
    const around = { site, cables, cgroup: cgroupFor(site), exited };
    this.#machines = NODES.map((node) => new Machine(node, around));
    this.#current = this.#machines[0]!;
  }

  async run(): Promise<void> {
    const { site } = this;
    await print("Starting two data nodes, a witness, a web service and a client...");
    Deno.serve({ path: `${site.directory}/${SOCKET}`, onListen: () => {} }, async (request) => {
      try {
        return Response.json(await this.#control(await request.json()));
      } catch (error) {
        return Response.json({ error: errorMessage(error) }, { status: 400 });
      }
    });
    await this.#start();
    await print(`\n${helpText(site)}\n`);
    this.#hasShell = true;
    await runShell(site);
    this.#hasShell = false;
  }

  async #start(): Promise<void> {
    const { site } = this;
    writeScripts(site);
    createKeyFile(site.key);
    const text = site.configurationText(this.deadtimeSeconds);
    Deno.writeTextFileSync(site.configuration, text, { mode: 0o600 });
    await this.#cables.open();
    for (const machine of this.#machines) machine.powerOn();
    const withDisks = this.#machines.filter(({ node }) => node !== "witness");
    await Promise.all(withDisks.map((machine) => machine.run("volume", "create", VOLUME)));
    // The tutorial expects the group on node1, so the other nodes must not form a cluster first.
    await this.#machines[0]!.startAgent();
    await Promise.all(this.#machines.map((machine) => machine.startAgent()));
    const active = await this.#until(
      "node1",
      ({ groups: [group], volumes: [volume] }) =>
        group?.state === "running" && volume?.upToDate.length === 2 &&
        this.#machines.find(({ node }) => node === group.owner),
    );
    // The checksums of this scrub later decide which copy of a damaged block is correct.
    await active.run("volume", "verify", VOLUME);
    await this.#until(active.node, ({ volumes }) => volumes[0]?.verified);
    void this.#client.run();
    await this.#until(active.node, () => this.#client.isServed);
  }

  async #until<T>(
    node: NodeName,
    probe: (status: StatusDocument) => T | false | undefined,
  ): Promise<T> {
    for (const deadline = performance.now() + START_TIMEOUT_MS;; await sleep(200)) {
      const status = await statusIfRunning(this.site.runtime(node));
      const found = status && probe(status);
      if (found) return found;
      if (performance.now() < deadline) continue;
      const problems = status?.health?.problems.map(({ summary }) => summary) ?? [];
      throw new Error(
        [`the cluster did not start within ${START_TIMEOUT_MS / 1000} s`, ...problems].join("\n"),
      );
    }
  }

  async #control([verb = "help", node, ...rest]: readonly string[]): Promise<string> {
    if ([verb, node].some((word) => /^(help|--help|-h)$/.test(word ?? ""))) {
      return helpText(this.site);
    }
    if (verb === "status") {
      return [...this.#machines.map(machineLine), `client: ${await this.#client.report()}`].join(
        "\n",
      );
    }
    if (verb !== "use" && !Object.hasOwn(CONTROLS, verb)) {
      throw new Error(`there is no command "demo ${verb}". Run "demo help"`);
    }
    const machine = this.#machines.find((each) => each.node === node);
    if (machine === undefined || rest.length > (verb.endsWith("plug") ? 1 : 0)) {
      throw new Error(`"demo ${verb}" requires one of the nodes ${NODES.join(", ")}`);
    }
    if (verb === "use") return this.#select(machine);
    const links = LINKS.filter((link) => rest.every((word) => word === `${link}`));
    if (links.length === 0) throw new Error(`the link must be ${LINKS.join(" or ")}`);
    const text = await CONTROLS[verb]!(machine, links);
    return verb === "agent-status" ? text : text + this.#leaveLostNode();
  }

  #select(machine: Machine): string {
    this.#current = machine;
    selectNode(this.site, machine.node);
    return `Commands now run on ${machine.node}.`;
  }

  /** Moves the shell to a node that knows more about the cluster. Returns a further line, or "". */
  #leaveLostNode(): string {
    const machines = [this.#current, ...this.#machines];
    const best = machines.find(({ hasAgent, plugged }) => hasAgent && plugged.length > 0) ??
      machines.find(({ hasAgent }) => hasAgent) ?? machines.find(({ isOn }) => isOn);
    return best === undefined || best === this.#current ? "" : `\n${this.#select(best)}`;
  }

  /** On a terminal, the text is inserted above the cursor, so the line being typed stays intact. */
  #announce(text: string): void {
    if (!this.#hasShell) return;
    if (!Deno.stdout.isTerminal() || Deno.env.get("TERM") === "dumb") return void print(text);
    const rows = text.match(new RegExp(`.{1,${Deno.consoleSize().columns || 80}}`, "g"))!;
    // Scroll if necessary, save the cursor, insert a row, restore the cursor and follow its line.
    const codes = rows.map((row) => `\x1bD\x1b[A\x1b7\x1b[L\r${row}\x1b8\x1b[B`).join("");
    writeAll(Deno.stdout, new TextEncoder().encode(codes)).catch(() => {});
  }
}
