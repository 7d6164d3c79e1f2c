/** Follows the procedures on one cluster. `manual_test.ts` runs this program in namespaces of its own. */
import { playOnMachines } from "../machines.ts";
import { Cluster } from "./cluster.ts";
import { perform } from "./play.ts";
import { PLAYS } from "./plays.ts";

await playOnMachines<{ debian: string; executable: string }>(async (machines, { executable }) => {
  const cluster = new Cluster(machines, executable);
  await cluster.create();
  await cluster.settle();
  for (const play of PLAYS) {
    await perform(cluster, play).catch((error) => {
      throw new Error(`${play.procedure}: ${error}`);
    });
  }
});
