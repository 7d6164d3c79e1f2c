/** Observes which resources are interrupted, without asking the cluster. */
import type { Interruption } from "../../src/admin/apply/steps.ts";
import { VIRTUAL_ADDRESS } from "../e2e/cluster.ts";
import { connect, type Place } from "./clients.ts";
import { namesIn, textOf } from "./files.ts";
import type { Site } from "./site.ts";
import { within } from "./waiting.ts";

/** Evidence of one interruption. */
export interface Sign {
  readonly text: string;
  /** The resources and groups of which a plan must list at least one. */
  readonly causes: readonly string[];
  /** What was interrupted. */
  readonly subject: string;
}

/** Returns the signs that have appeared since an observer was started. */
type Collect = () => Sign[] | Promise<Sign[]>;
type Observer = (site: Site, stack: AsyncDisposableStack) => Collect | Promise<Collect>;

/** Describes the signs that a plan does not announce, and those of a repeated interruption. */
export function unplanned(signs: readonly Sign[], plan: readonly Interruption[]): string[] {
  const listed = plan.flatMap(({ group, resources }) => [group, ...resources]);
  return signs.flatMap(({ text, causes, subject }, index) => {
    if (!causes.some((cause) => listed.includes(cause))) return `${subject} ${text}`;
    const isRepeated = signs.findIndex((each) => each.subject === subject) < index;
    return isRepeated ? `${subject} ${text} again` : [];
  });
}

/** Returns every process that a service has had, in the order of their starts. */
export function serviceProcesses({ directory }: Site) {
  return textOf(`${directory}/starts`).split("\n").slice(0, -1).map((line) => {
    const [pid, group, resource] = line.split(" ") as [string, string, string];
    // The kernel may have given the id to an unrelated process.
    const runs = textOf(`/proc/${pid}/environ`).includes(`BASCULE_RESOURCE=${resource}\0`);
    return { pid, group, resource, runs };
  });
}

const processes: Observer = (site) => {
  const before = serviceProcesses(site);
  return () =>
    serviceProcesses(site).filter(({ runs }, index) => !runs && before[index]?.runs !== false)
      .map(({ pid, group, resource }) => ({
        subject: `${resource} of ${group}`,
        text: `ended (process ${pid})`,
        causes: [resource],
      }));
};

const addresses: Observer = ({ servers, cluster: { network } }, stack) => {
  const outputs = servers.map(({ name }) => {
    const [program, ...args] = network.on(name, ["ip", "-4", "-o", "monitor", "address"]);
    // ip complains about the namespaces of other tests, which are not mounted here.
    const command = new Deno.Command(program!, { args, stdout: "piped", stderr: "null" });
    const child = stack.use(command.spawn());
    return () => {
      child.kill();
      return new Response(child.stdout).text();
    };
  });
  return async () => {
    const text = (await Promise.all(outputs.map((end) => end()))).join("\n");
    return [...text.matchAll(/^Deleted .* inet (\S+)/gm)].map(([, address]) => ({
      subject: `ip:${address}`,
      text: "was removed",
      causes: [`ip:${address}`],
    }));
  };
};

/** Unlike the writers, these clients never reconnect. */
const connections: Observer = async (site, stack) => {
  const probe = async (place: Place, volume: string, ...more: string[]): Promise<Collect> => {
    const nbd = await connect(place, volume);
    if (nbd === undefined) return () => [];
    stack.defer(() => nbd.close());
    site.report.count("connections observed");
    const subject = `volume:${volume} at ${JSON.stringify(place)}`;
    const sign = { subject, text: "lost its client", causes: [`volume:${volume}`, ...more] };
    return async () => await within(site.limits.delay, nbd.read(0, 4096)) ? [] : [sign];
  };
  const probes = await Promise.all([
    probe({ hostname: VIRTUAL_ADDRESS, port: 10809 }, "data", `ip:${VIRTUAL_ADDRESS}/24`),
    ...site.servers.flatMap(({ directory }) =>
      namesIn(`${directory}/run`).flatMap((file) => /^(\w+)\.sock$/.exec(file)?.[1] ?? [])
        .filter((name) => namesIn(`${directory}/disk`).includes(`${name}.img`))
        .map((name) => probe(`${directory}/run/${name}.sock`, name))
    ),
  ]);
  return () => collectAll(probes);
};

/** A frozen group keeps its processes and connections, so only its clients notice it. */
const pauses: Observer = ({ clients, limits }, stack) => {
  const late = new Map<string, string>();
  const timer = setInterval(() => {
    for (const { name, group, servedAt } of clients) {
      if (Date.now() - servedAt > limits.delay / 4) late.set(name, group);
    }
  }, 200);
  stack.defer(() => clearInterval(timer));
  return () => [...late].map(([subject, group]) => ({ subject, text: "paused", causes: [group] }));
};

async function collectAll(all: readonly Collect[]): Promise<Sign[]> {
  return (await Promise.all(all.map((collect) => collect()))).flat();
}

/** Returns the signs of all interruptions during `work`. */
export async function observe(site: Site, work: () => Promise<unknown>): Promise<Sign[]> {
  await using stack = new AsyncDisposableStack();
  const started = [];
  for (const start of [addresses, processes, connections, pauses]) {
    started.push(await start(site, stack));
  }
  await work();
  return await collectAll(started);
}
