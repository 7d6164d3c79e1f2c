/** What the chores and the checkers of the routine mode share. */
import { sleep } from "../../../src/os/process/timers.ts";
import type { Client } from "../clients.ts";
import { follower } from "../files.ts";
import type { Machine } from "../machine.ts";
import { OBSERVER, type Site } from "../site.ts";
import { becomes } from "../waiting.ts";
import type { Announcement, Incident, Subject } from "./announcements.ts";

/** The clients in `clients.py`, and the service that each of them uses. */
const CLIENTS: Readonly<Record<string, Subject>> = {
  "page": "web",
  "slow page": "web",
  "reused ports": "web",
  "ledger": "database",
  "resolver": "dns",
};

/** An announcement ends at most this many milliseconds after its work, even if a client still fails. */
const RECOVERY_TIME = 10_000;

/** A line that `clients.py` prints. */
interface Outcome {
  readonly client: string;
  readonly from: number;
  readonly until: number;
  readonly error?: string;
  readonly loss?: string;
}

/** A cluster in which only routine work happens. */
export class Routine {
  readonly announcements: Announcement[] = [];
  /** The failed requests, lost writes and alerts that no checker has collected yet. */
  readonly failures: Incident[] = [];
  readonly losses: string[] = [];
  readonly alerts: string[] = [];
  /** The checkers ignore the installation, which ends at this time. */
  beganAt = Infinity;
  readonly #clients = new Map<string, { -readonly [Key in keyof Client]: Client[Key] }>();

  constructor(readonly site: Site) {}

  /** The server that runs the group. */
  get active(): Machine {
    return this.site.active("web");
  }

  /** The other server. */
  get passive(): Machine {
    return this.site.passive("web");
  }

  /** Starts the receiver of alerts, and returns its URL. */
  receiveAlerts(): string {
    const { addr } = Deno.serve({ hostname: OBSERVER, port: 0, onListen() {} }, async (request) => {
      const { kind, code, summary, details, since } = await request.json();
      const text = `${kind} ${code}: ${summary} ${details ?? ""}`.replace(/\s+/g, " ");
      this.site.report.log(`alert: ${text}`);
      const isOld = since ? Date.parse(since) < this.beganAt : Date.now() < this.beganAt;
      if (!isOld) this.alerts.push(text);
      return new Response("");
    });
    return `http://${OBSERVER}:${addr.port}/`;
  }

  /** Registers the clients with the site, and keeps collecting their outcomes. */
  followClients(): void {
    const { site } = this;
    for (const name of Object.keys(CLIENTS)) {
      this.#clients.set(name, { name, group: "web", servedAt: 0, step: () => Promise.resolve() });
    }
    site.clients.push(...this.#clients.values());
    const newLines = follower();
    site.repeat(200, () => {
      for (const line of newLines(`${site.directory}/requests`)) this.#record(JSON.parse(line));
    });
  }

  /** Runs a command that must succeed, and returns whether it did. */
  async run(machine: Machine, line: string): Promise<boolean> {
    const { site } = this;
    const { code, stdout, stderr } = await site.run(
      machine,
      line,
      2 * site.limits.repair,
    );
    if (code === 0) return true;
    site.find(
      "commands",
      `${machine.name}$ ${line}: exit code ${code}: ${(stderr || stdout).slice(-600)}`,
    );
    return false;
  }

  /** Waits for the effect of a command, and returns whether it came. */
  async expect(
    effect: string,
    probe: () => unknown,
    limit = this.site.limits.repair,
  ): Promise<boolean> {
    const { site } = this;
    if (await becomes(limit, probe)) return true;
    site.find("commands", `waited ${limit / 1000} s in vain until ${effect}`);
    return false;
  }

  /** Waits until the active node reports that both replicas are in sync. */
  async expectRedundancy(limit?: number): Promise<void> {
    await this.expect("both replicas are in sync", () => this.isRedundant(), limit);
  }

  /** Whether a node reports now that it is Primary, and that its peer is connected and in sync. */
  async isRedundant(): Promise<boolean> {
    const answers = await Promise.all(this.site.servers.map((server) => server.ask()));
    return answers.flatMap((status) => status?.volumes ?? []).some((volume) =>
      volume.role === "Primary" && volume.connection === "Connected" && volume.upToDate.length === 2
    );
  }

  /** Announces an interruption, which ends when `work` is done and its clients are served again. */
  async announce(
    subjects: readonly Subject[],
    work: (announcement: Announcement) => Promise<unknown>,
  ): Promise<void> {
    const announcement = { subjects, from: Date.now(), until: Infinity };
    this.announcements.push(announcement);
    let doneAt = Infinity;
    try {
      await work(announcement);
      doneAt = Date.now();
      const clients = this.site.clients.filter(({ name }) => subjects.includes(CLIENTS[name]!));
      await this.expect(
        `the clients of ${subjects.join(", ")} are served again`,
        () => clients.every(({ servedAt }) => servedAt > doneAt),
      );
      // PostgreSQL serves its clients up to two seconds before its unit has finished starting.
      await this.expect(
        "no node reports DOWN",
        () => this.site.machines.every(({ status }) => status?.health?.verdict !== "DOWN"),
      );
      // A status or a log line that belongs to the interruption can be seen this much later.
      await sleep(1500);
    } finally {
      announcement.until = Math.min(Date.now(), doneAt + RECOVERY_TIME);
      const seconds = Math.round((announcement.until - announcement.from) / 1000);
      this.site.report.log(
        `the announcement [${subjects}] has ended after ${seconds} s`,
      );
    }
  }

  #record({ client, from, until, error, loss }: Outcome): void {
    const { report } = this.site;
    if (loss !== undefined) this.losses.push(loss);
    if (error === undefined) {
      this.#clients.get(client)!.servedAt = from;
      return report.count(client === "ledger" ? "writes" : "requests served");
    }
    const text = `a request of the client "${client}" failed: ${error}`;
    this.failures.push({ text, excuses: [CLIENTS[client]!], from, until });
  }
}
