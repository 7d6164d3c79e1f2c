/** Keeps a silent connection to each service. It must end when another node answers the address. */
import { must } from "../../e2e/network.ts";
import type { Visitor } from "../clients.ts";
import type { Site } from "../site.ts";
import type { CheckerFactory } from "../types.ts";
import { becomes } from "../waiting.ts";

/** Both servers must have been in contact for this many milliseconds to know of a connection. */
const COPY_TIME = 3000;

/** One connection. */
class Waiter {
  hasEnded = false;
  port = 0;
  /** The agents that know the connection, once it is old enough. */
  agents: (number | undefined)[] | null = null;
  contactSince = Infinity;
  /** When another node first answered. */
  movedAt = Infinity;
  readonly #closed = new AbortController();

  constructor({ address, port }: Visitor, readonly node: string) {
    this.#wait(address, port).catch(() => {}).finally(() => this.hasEnded = true);
  }

  close(): void {
    this.#closed.abort();
  }

  async #wait(hostname: string, port: number): Promise<void> {
    const connection = await Deno.connect({ hostname, port, signal: AbortSignal.timeout(3000) });
    connection.unref();
    [this.port, this.contactSince] = [connection.localAddr.port, Date.now()];
    await connection.readable.pipeTo(new WritableStream(), { signal: this.#closed.signal });
  }
}

function areInContact({ servers }: Site): boolean {
  return servers.every(({ status }) =>
    servers.every(({ name }) =>
      status?.nodes.some((it) => it.name === name && ["online", "standby"].includes(it.state))
    )
  );
}

export const waitingClients: CheckerFactory = (site, find) => {
  const waiters = new Map<string, Waiter>();
  const check = (visitor: Visitor) => {
    const [waiter, node, now] = [
      waiters.get(visitor.group),
      visitor.answer.split(" ")[0]!,
      Date.now(),
    ];
    if (waiter === undefined || waiter.hasEnded) {
      if (waiter?.agents) site.report.count("waiting clients notified");
      return void waiters.set(visitor.group, new Waiter(visitor, node));
    }
    const agents = site.servers.map(({ pid }) => pid);
    // The list is in memory, so it does not survive the end of both agents.
    if (site.maySplit || waiter.agents?.every((pid, at) => pid !== agents[at])) {
      waiter.agents = null;
    }
    if (node !== waiter.node) waiter.movedAt = Math.min(waiter.movedAt, now);
    if (waiter.movedAt === Infinity) {
      if (!areInContact(site)) waiter.contactSince = now;
      else if (waiter.port > 0 && visitor.servedAt - waiter.contactSince > COPY_TIME) {
        waiter.agents = agents;
      }
    } else if (waiter.agents === null || visitor.servedAt - waiter.movedAt > site.limits.delay) {
      if (waiter.agents) find(`a client of ${visitor.group} still waits for ${waiter.node}`);
      waiter.agents = null;
      waiter.close();
    }
  };
  return {
    watch: () => site.visitors.forEach(check),
    async sabotage() {
      await becomes(site.limits.repair, () => waiters.get("web")?.agents);
      const rule = `type filter hook input priority 0; tcp dport ${waiters.get("web")!.port} drop;`;
      await must(["nft", `table ip deaf { chain input { ${rule} }; }`]);
      const target = site.passive("web");
      await site.run(target, `bascule move web ${target.name}; bascule unmove web`);
      site.limits.delay = 1500;
      return async () => {
        await must(["nft", "delete table ip deaf"]);
        await becomes(
          site.limits.repair,
          () => site.machines.every((it) => it.status?.health?.verdict === "OK"),
        );
      };
    },
  };
};
