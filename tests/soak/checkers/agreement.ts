/** Checks that nodes with equal files report OK and agree on their history, however the files came. */
import assert from "node:assert/strict";
import { parseConfig } from "../../../src/config/parse.ts";
import { SeededRandom } from "../../../src/sim/ground/seeded_random.ts";
import { PUSHABLE } from "../features/edits.ts";
import * as toml from "../features/toml.ts";
import { restart, WAYS } from "../features/ways.ts";
import { textOf } from "../files.ts";
import type { Machine } from "../machine.ts";
import type { Delivery } from "../plan.ts";
import type { Site } from "../site.ts";
import type { CheckerFactory } from "../types.ts";
import { becomes } from "../waiting.ts";
import { followRemedies } from "./remedies.ts";

/** An entry of `bascule config history --json`. */
export interface Listed {
  readonly number: number;
  readonly hash: string;
  readonly state: string;
}

/**
 * Describes how the histories of nodes that run the configuration `hash` contradict each other. A node
 * may lack the revisions that it has missed, unless `bascule apply` has made the histories `complete`.
 */
export function disagreement(
  histories: readonly (readonly Listed[])[],
  hash: string,
  complete: boolean,
): string | undefined {
  const current = histories.map((all) => all.find(({ state }) => state === "current"));
  if (current.some((it) => it?.hash !== hash)) return "a current revision differs from the files";
  const { number: newest } = current[0]!;
  if (current.some((it) => it!.number !== newest)) return "the current numbers differ";
  for (const [number, entries] of Map.groupBy(histories.flat(), ({ number }) => number)) {
    if (number > newest) continue;
    if (entries.some(({ hash }) => hash !== entries[0]!.hash)) {
      return `revision ${number} has two meanings`;
    }
    if (complete && entries.length < histories.length) return `a node lacks revision ${number}`;
  }
  return undefined;
}

async function historyOf(site: Site, machine: Machine): Promise<Listed[]> {
  const { code, stdout, stderr } = await site.run(machine, "bascule config history --json");
  assert.equal(code, 0, stderr);
  return JSON.parse(stdout).revisions;
}

/** The hash of the nodes' files, or undefined if they differ. */
function commonHash({ machines }: Site): string | undefined {
  const hashes = machines.map(({ directory, node }) =>
    parseConfig(textOf(`${directory}/etc/bascule.toml`), node.file).config?.hash
  );
  return new Set(hashes).size === 1 ? hashes[0] : undefined;
}

/** Records a finding unless the histories come to agree. */
async function compare(site: Site, title: string, complete: boolean): Promise<void> {
  let text = "";
  const agree = await becomes(site.limits.delay, async () => {
    const histories = await Promise.all(site.machines.map((it) => historyOf(site, it)));
    const hash = commonHash(site);
    const why = hash === undefined ? "the files differ" : disagreement(histories, hash, complete);
    const lists = histories.map((all, index) =>
      `${site.machines[index]!.name} has ` +
      all.slice(-6).map(({ number, hash, state }) => `${number} ${hash.slice(0, 6)} ${state}`)
    );
    text = `${title}: ${why}: ${lists.join("; ")}`;
    return why === undefined;
  });
  if (agree) site.report.count("histories compared");
  else site.find("agreement", text);
}

/** Cuts the power of a server, and gives its groups the time to fail over. */
async function failOver(site: Site, server: Machine): Promise<void> {
  site.report.log(`${server.name} loses power`);
  await server.powerOff();
  const since = Date.now() + site.settings.deadtime;
  await becomes(site.limits.failover, () => site.clients.every((it) => it.servedAt > since));
}

/** Restarts all agents with a misspelled key, and then restores the file. */
async function mistype(site: Site, title: string): Promise<void> {
  const text = toml.configuration(site);
  toml.distribute(site, text.replace("keepalive =", "keepalife ="));
  await restart(site, site.machines);
  const since = Date.now();
  const isReported = async (machine: Machine) =>
    (await machine.ask())?.health?.problems.some(({ code }) => code === "config-invalid");
  const survives = await becomes(
    site.limits.failover,
    async () =>
      site.clients.every(({ servedAt }) => servedAt > since) &&
      (await Promise.all(site.machines.map(isReported))).every(Boolean),
  );
  if (survives) site.report.count("invalid files survived");
  else site.find("agreement", `${title}: the invalid file is an outage, or is not reported`);
  toml.distribute(site, text);
  await followRemedies(site, (code) => code.startsWith("config-"));
}

/** The remaining nodes must accept their new file, unless they have no quorum without the absent one. */
async function expectPush(site: Site, machine: Machine, title: string): Promise<void> {
  const isSettled = await becomes(site.limits.delay, async () => {
    const status = await machine.ask();
    if (status === null) return false;
    if (!status.quorum.have) return site.settings.mode === "survivor";
    return status.config!.pushed === status.config!.running;
  });
  if (isSettled) site.report.count("restarts without a node");
  else site.find("agreement", `${title}: the file was not pushed automatically`);
}

/** Makes one change in a healthy cluster, and returns whether the cluster is healthy again. */
async function deliver(site: Site, delivery: Delivery, earlier: number[]): Promise<boolean> {
  const { way, fault, hangsUp = false, seed } = delivery;
  const [random, before] = [new SeededRandom(seed), commonHash(site)];
  const server = site.active(random.pick(site.visitors).group);
  const machine = random.pick(site.machines.filter((it) => fault !== "absence" || it !== server));
  const title = `${way} on ${machine.name}${hangsUp ? " with a hangup" : ""}` +
    (fault === "typo" ? ", after a typo" : fault ? `, ${fault} of ${server.name}` : "");
  site.report.print(title);
  site.report.count(`changes by ${way}`);
  const second = random.pick(Object.values(PUSHABLE));
  // The first edit makes every configuration a new one.
  const edit = (text: string) => second(PUSHABLE.revision(text, site, random), site, random);
  if (fault === "absence") await failOver(site, server);
  if (fault === "typo") await mistype(site, title);
  const job = { site, random, machine, edit, earlier: random.pick(earlier), hangsUp };
  const isDone = await WAYS[way](job);
  if (fault === "absence" && way.startsWith("restart")) await expectPush(site, machine, title);
  if (fault === "failover") await failOver(site, server);
  const after = commonHash(site);
  if (fault !== "absence") {
    const isChanged = after !== undefined && (after !== before || way === "apply-revision");
    if (!isChanged || !(isDone || hangsUp)) site.find("agreement", `${title}: the change failed`);
  }
  await server.powerOn();
  // A power cut may need a remedy, but equal files must not.
  const isIgnored = (code: string) => after !== undefined && /^(config|revision)-/.test(code);
  if (!await followRemedies(site, isIgnored)) return false;
  await compare(site, title, isDone && way.startsWith("apply") && fault !== "absence");
  return true;
}

/** Changes a healthy cluster in each of these ways, and returns whether it is still healthy. */
export async function testDeliveries(site: Site, all: readonly Delivery[]): Promise<boolean> {
  // Revisions from before this series could have other volumes, or an administrator's mistake.
  const earlier: number[] = [];
  for (const delivery of all) {
    const history = await historyOf(site, site.machines[0]!);
    earlier.push(history.find(({ state }) => state === "current")!.number);
    if (!await deliver(site, delivery, earlier.length > 1 ? earlier.slice(0, -1) : earlier)) {
      return false;
    }
  }
  return true;
}

/** The rounds call {@linkcode testDeliveries}. The histories must also agree after all other actions. */
export const agreement: CheckerFactory = (site) => ({
  inspect: () => compare(site, "after the round", false),
  sabotage() {
    site.limits.delay = 0;
    const path = `${site.machines[0]!.node.state}/revisions/1.json`;
    const text = Deno.readTextFileSync(path);
    Deno.writeTextFileSync(path, text.replace(/("hash": ?")\w{8}/, "$1deadbeef"));
    return Promise.resolve(() => Deno.writeTextFile(path, text));
  },
});
