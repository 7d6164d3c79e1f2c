/** Plans the return to a revision, which is also how a failed run is undone. */
import { valueAt } from "../../config/syntax/toml_edit.ts";
import { type Course, prepare } from "./course.ts";
import type { Survey, Target } from "./facts.ts";
import { type Choices, Situation } from "./plan/situation.ts";
import { type Edit, edited } from "./plan/stage.ts";
import type { Ports } from "./ports.ts";

/** How well a disk is proven to hold the present replica of its volume. */
const PROOF = { none: 0, doubtful: 1, certain: 2 } as const;

/**
 * `target` has the disks of the newest configuration, because a replaced disk stays in use. A path that
 * leads to no replica was a mistake, and gives way to the latest path since `revision` that does.
 */
export async function prepareReturn(
  ports: Ports,
  target: Target,
  choices: Choices,
  revision: number | undefined,
): Promise<Course> {
  const course = await prepare(ports, target, choices);
  const texts = new Situation(target, course.survey, choices).revisions
    .filter(({ number }) => number >= (revision ?? Infinity)).map(({ text }) => text);
  let [best, survey] = [target, course.survey];
  const tried = new Set([target.config.hash]);
  for (const text of texts) {
    for (const edits of editsFrom(text, best, survey)) {
      const trial = edited(best, edits);
      if (trial === undefined || tried.has(trial.config.hash)) continue;
      tried.add(trial.config.hash);
      const found = await ports.nodes.survey(trial);
      if (isBetter(found, survey)) [best, survey] = [trial, found];
    }
  }
  // The nodes obey orders for the configuration of their latest survey.
  return tried.size === 1 ? course : await prepare(ports, best, choices);
}

/** The alternatives that an earlier text offers for each replica that has not been found. */
function editsFrom(text: string, present: Target, { hosts }: Survey): Edit[][] {
  return hosts.flatMap(({ node, replicas }) =>
    replicas.filter(({ volume }) => proofOf({ hosts }, node, volume) < PROOF.certain)
      .flatMap(({ volume }) => {
        const at = (...path: string[]): Edit => {
          const whole = ["volumes", volume, ...path];
          return [whole, valueAt(text, whole)];
        };
        const disks = ["disk", "meta_disk"].map((key) => at("replicas", node, key));
        if (disks[0]![1] === undefined) return [];
        return [disks, [...disks, at("size")]].map((edits) =>
          edits.filter(([path, value]) => valueAt(present.text, path) !== value)
        );
      })
  );
}

function isBetter(next: Survey, before: Survey): boolean {
  const gains = next.hosts.flatMap(({ node, replicas }) =>
    replicas.map(({ volume }) => proofOf(next, node, volume) - proofOf(before, node, volume))
  );
  return gains.some((gain) => gain > 0) && gains.every((gain) => gain >= 0);
}

function proofOf({ hosts }: Pick<Survey, "hosts">, node: string, volume: string): number {
  const { disk } = hosts.find((it) => it.node === node)?.replicas
    .find((it) => it.volume === volume) ?? {};
  if (disk?.holds !== "replica") return PROOF.none;
  return disk.doubt === undefined ? PROOF.certain : PROOF.doubtful;
}
