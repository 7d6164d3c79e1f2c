/** Gives each node the earlier revisions that it lacks, because it is new or has missed them. */
import { CommandError } from "../../base/exit.ts";
import { byClaim, entryOf } from "../../revisions/agreement.ts";
import type { Revision } from "../../revisions/revision.ts";
import { REVISIONS_KEPT } from "../../revisions/store.ts";
import type { Inventory, Target } from "./facts.ts";
import type { Fleet } from "./fleet.ts";

/** A revision that a node is to receive. */
export interface HistoryTransfer {
  readonly from: string;
  readonly to: string;
  readonly revision: Revision;
}

/**
 * The transfers that make the histories equal up to the current revision. A return to a revision runs
 * its commands, so a data node receives none from a witness. A witness receives no scripts.
 */
export function historyTransfers(
  nodes: readonly Pick<Inventory, "node" | "revisions">[],
  witnesses: readonly string[],
): HistoryTransfer[] {
  return nodes.flatMap(({ node: to, revisions: own }) => {
    const isWitness = witnesses.includes(to);
    const current = own.find(({ isApplied }) => isApplied)?.number ?? 0;
    const offers = nodes.filter(({ node }) => isWitness || !witnesses.includes(node))
      .flatMap(({ node: from, revisions }) => revisions.map((revision) => ({ from, to, revision })))
      .filter(({ revision: { number } }) => number <= current && number > current - REVISIONS_KEPT)
      .sort((one, other) => byClaim(entryOf(one.revision), entryOf(other.revision)));
    return [...Map.groupBy(offers, ({ revision }) => revision.number)].flatMap(([number, all]) => {
      const { revision } = all[0]!;
      const present = own.find((each) => each.number === number);
      const isWanted = present?.hash === revision.hash
        ? entryOf(present).rank < entryOf(revision).rank
        : number < current;
      if (!isWanted) return [];
      return isWitness ? { ...all[0]!, revision: { ...revision, files: [] } } : all[0]!;
    });
  });
}

/** The configuration is already in effect, so a failure is only reported. */
export async function shareHistory(
  fleet: Pick<Fleet, "inventories" | "order" | "script">,
  target: Target,
  say: (line: string) => void,
): Promise<void> {
  const report = (error: unknown) => {
    if (!(error instanceof CommandError)) throw error;
    say(`Note: earlier revisions were not copied. ${error.message.split("\n")[0]}.`);
  };
  const witnesses = target.config.nodes.filter(({ witness }) => witness).map(({ name }) => name);
  const all = historyTransfers(await fleet.inventories(target).catch(report) ?? [], witnesses);
  const send = async (transfers: readonly HistoryTransfer[]) => {
    for (const { from, to, revision } of transfers) {
      const scripts: string[] = [];
      for (const file of revision.files.filter(({ isStored }) => isStored)) {
        // A damaged script must not withhold the rest of the history.
        scripts.push(...await fleet.script(from, file).then((it) => [it], () => []));
      }
      await fleet.order(to, { action: "import", revision, scripts });
    }
  };
  for (const transfers of Map.groupBy(all, ({ to }) => to).values()) {
    await send(transfers).catch(report);
  }
}
