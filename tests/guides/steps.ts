/**
 * The how-to guides in docs/guides, as tests read and follow them.
 *
 * Every numbered item of a guide is a step, and must have one of these forms. HOSTS is `node1`,
 * `node2`, `node1 and node2`, `all three nodes` or `the client`.
 *
 * | The step begins with                          | Its code block is                              |
 * | --------------------------------------------- | ---------------------------------------------- |
 * | On HOSTS, create (or replace) `PATH`          | the content of that file                       |
 * | On HOSTS, append … to `PATH`                  | added to that file                             |
 * | On HOSTS, replace the group at the end of `…` | the new last table of that configuration file  |
 * | On HOSTS, wait until …                        | a command that is repeated until it succeeds   |
 * | On HOSTS, …                                   | one command that must succeed                  |
 * | Cut the power of NODE, Power NODE on          | absent                                         |
 * | Disconnect NODE, Reconnect NODE               | absent                                         |
 *
 * NODE is `node1`, `node2`, `node1 and node2` or `witness`. A node is disconnected from both
 * networks, unless the step continues with "from the first network" or "from the second network".
 *
 * An item that consists of a link to a section of `setup.md` stands for the steps of that section.
 *
 * A sentence "The output contains `TEXT`." after a command is checked. A step that waits with
 * `bascule status` must say "the group `NAME` is running on NODE", and may add "both replicas are
 * `UpToDate`" or "all nodes are `online`". These conditions are checked in the JSON status.
 *
 * @module
 */
import assert from "node:assert/strict";
import type { StatusDocument } from "../../src/status/types.ts";
import { textOf } from "../../tools/source_tree.ts";

/** A physical action on a machine, which has no shell command. */
export type Action = "Cut the power of" | "Power" | "Disconnect" | "Reconnect";

/** One numbered item of a guide. */
export type Step =
  & {
    /** The text before the code block, on one line. */
    readonly title: string;
    readonly hosts: readonly string[];
  }
  & ({
    readonly action: Action;
    /** The only network that the action concerns. */
    readonly network: 0 | 1 | undefined;
  } | {
    /** The bash script that carries out the step. */
    readonly script: string;
    readonly waits: boolean;
    /** Whether the script's standard output is what the guide promises. */
    readonly accepts: (output: string) => boolean;
  });

const HOSTS: Readonly<Record<string, readonly string[]>> = {
  "node1": ["node1"],
  "node2": ["node2"],
  "node1 and node2": ["node1", "node2"],
  "witness": ["witness"],
  "all three nodes": ["node1", "node2", "witness"],
  "the client": ["client"],
};

const ACTION =
  /^(Cut the power of|Power|Disconnect|Reconnect) (node1 and node2|node\d|witness)(?: \w+ the (\w+) network)?/;
const NETWORKS: Readonly<Record<string, 0 | 1>> = { first: 0, second: 1 };

/** The text of a guide, or of one of its second-level sections, including the common setup. */
export function guideText(name: string, heading?: string): string {
  const text = heading === undefined
    ? textOf(`docs/guides/${name}.md`)
    : sectionOf(`guides/${name}`, heading);
  return text.replace(
    /^\d+\. \[.*\]\((?:setup\.md)?#(.*)\)\.$/gm,
    (_, anchor) => guideText("setup", anchor.replaceAll("-", " ")),
  );
}

/** A second-level section of a page in `docs`. */
export function sectionOf(name: string, heading: string): string {
  const section = textOf(`docs/${name}.md`).split(/^## /m)
    .find((each) => each.toLowerCase().startsWith(`${heading.toLowerCase()}\n`));
  assert.ok(section, `${name}.md has no section "${heading}"`);
  return section;
}

/** The steps of a guide, in order. Throws if a numbered item has none of the known forms. */
export function stepsOf(text: string): Step[] {
  return [...text.matchAll(/^(\d+\. )(.*\n(?:(?: .*)?\n)*)/gm)].map(([, marker, item]) =>
    stepOf(item!.replace(new RegExp(`^ {${marker!.length}}`, "gm"), ""))
  );
}

function stepOf(item: string): Step {
  const [before = "", block, after = "", ...more] = item.split(/^```\w*\n/m);
  const title = before.replace(/\s+/g, " ").trim();
  const [, action, nodes = "", network = ""] = ACTION.exec(title) ?? [];
  if (action && block === undefined) {
    return { title, hosts: HOSTS[nodes]!, action: action as Action, network: NETWORKS[network] };
  }

  const [, where = "", what = ""] = /^On ([^,]+), (.*)/.exec(title) ?? [];
  const hosts = HOSTS[where];
  assert.ok(hosts, `a step must name its hosts: ${title}`);
  assert.ok(block && more.length === 0, `a step must have one code block: ${title}`);
  const edit = editOf(what);
  if (edit !== undefined) {
    return {
      title,
      hosts,
      script: `${edit} <<'END'\n${block}END`,
      waits: false,
      accepts: () => true,
    };
  }
  const script = block.trim();
  assert.doesNotMatch(script, /[^\\]\n|&&|;/, `a step must have one command: ${title}`);
  const waits = what.startsWith("wait until");
  if (waits && script === "bascule status") {
    return { title, hosts, script: `${script} --json`, waits, accepts: statusCheck(title) };
  }
  const expected = /The output contains `([^`]+)`/.exec(after)?.[1] ?? "";
  return { title, hosts, script, waits, accepts: (output) => output.includes(expected) };
}

/** The command that puts its standard input into the file that a step names, if it names one. */
function editOf(what: string): string | undefined {
  const [, verb, path] = /^(create|replace|append .*? to|replace the group .*?) `(\/\S+)`/
    .exec(what) ?? [];
  if (verb === undefined) return undefined;
  if (verb.startsWith("append")) return `cat >>${path}`;
  if (verb.includes("group")) return `sed -i '/^\\[groups\\./,$d' ${path} && cat >>${path}`;
  return `cat >${path}`;
}

function statusCheck(title: string): (output: string) => boolean {
  const [, name, owner] = /the group `(\S+)` is running on (\w+)/.exec(title) ?? [];
  assert.ok(name, `a step must say what to wait for: ${title}`);
  return (output) => {
    const { groups, volumes, nodes }: StatusDocument = JSON.parse(output);
    const group = groups.find((each) => each.name === name);
    const inSync = volumes.every(({ disk, connection, upToDate }) =>
      disk === "UpToDate" && connection === "Connected" && upToDate.length === 2
    );
    return group?.state === "running" && group.owner === owner &&
      (inSync || !title.includes("both replicas are `UpToDate`")) &&
      (nodes.every(({ state }) => state === "online") || !title.includes("all nodes are `online`"));
  };
}
