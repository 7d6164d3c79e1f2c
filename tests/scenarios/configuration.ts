/**
 * Builds the configuration of a transcript from a line such as `cluster node1 node2
 * witness:witness`. Options such as `links=2` follow the names, and further keys such as
 * `groups.web.failback = "now"` follow on separate lines. The result goes through the production
 * parser.
 */

import assert from "node:assert/strict";
import { parseConfig } from "../../src/config/parse.ts";
import { formatProblem } from "../../src/config/syntax/problem.ts";
import type { Config } from "../../src/config/types.ts";

/** TOML tables by name, each with its keys. */
class Tables {
  readonly #tables = new Map<string, Map<string, string>>();

  set(table: string, key: string, value: string): void {
    const entries = this.#tables.get(table) ?? new Map<string, string>();
    this.#tables.set(table, entries);
    entries.set(key, value);
  }

  text(): string {
    return [...this.#tables].map(([name, entries]) =>
      [`[${name}]`, ...[...entries].map(([key, value]) => `${key} = ${value}`)].join("\n")
    ).join("\n\n");
  }
}

/** Separates the `key=value` options of a command from its other arguments. */
export function optionsOf(words: readonly string[]): {
  readonly names: string[];
  readonly options: Map<string, string>;
} {
  const options = new Map<string, string>();
  const names: string[] = [];
  for (const word of words) {
    const [, key, value] = /^(\w+)=(.+)$/.exec(word) ?? [];
    if (key === undefined) names.push(word);
    else options.set(key, value!);
  }
  return { names, options };
}

/**
 * Builds the configuration. By default, group web has a volume `data` on the first two data nodes.
 * `volume=none` removes it, and `volumes=data,logs` lists several. `groups=mail,db` adds groups
 * that have a process and an address and may run on any data node. `quorum=fencing` gives every
 * node a fence device.
 */
export function configure(words: readonly string[], more: readonly string[]): Config {
  const text = configurationText(words, more);
  const { config, problems } = parseConfig(text, "bascule.toml");
  const said = problems.map((problem) => formatProblem("bascule.toml", problem)).join("\n");
  assert.ok(config, `${said}\n${text}`);
  return config;
}

/** The file from which {@linkcode configure} builds the configuration. */
export function configurationText(words: readonly string[], more: readonly string[]): string {
  const { names, options } = optionsOf(words);
  const tables = new Tables();
  tables.set("cluster", "name", '"scenario"');
  tables.set("cluster", "key_file", '"/etc/bascule/key"');
  tables.set("cluster", "keepalive", '"200ms"');
  tables.set("cluster", "deadtime", '"1s"');
  const mode = options.get("quorum") ?? "majority";
  tables.set("cluster", "quorum", `"${mode}"`);
  const data: string[] = [];
  names.forEach((word, index) => {
    const [name = "", kind] = word.split(":");
    if (kind === "witness") tables.set(`nodes.${name}`, "witness", "true");
    else data.push(name);
    if (mode === "fencing") {
      tables.set(`nodes.${name}`, "fence", `{ command = ["/usr/local/sbin/power", "${name}"] }`);
    }
    const links = Array.from(
      { length: Number(options.get("links") ?? "1") },
      (_, link) => `"udp://10.0.${link + 1}.${index + 1}:6940"`,
    );
    tables.set(`nodes.${name}`, "links", `[${links.join(", ")}]`);
  });
  const first = data[0] ?? "";
  const service = (group: string, index: number) =>
    `{ kind = "process", name = "${group}", command = ["/usr/bin/${group}"] }, ` +
    `"ip:130.66.201.${index + 3}/24"`;
  const volumes = options.get("volume") === "none"
    ? []
    : options.get("volumes")?.split(",") ?? ["data"];
  volumes.forEach((volume, place) => {
    tables.set(`volumes.${volume}`, "size", '"1MiB"');
    data.slice(0, 2).forEach((name, index) =>
      tables.set(
        `volumes.${volume}.replicas`,
        name,
        `{ disk = "/dev/sda${place + 1}", address = "10.0.9.${index + 1}:${6941 + place}" }`,
      )
    );
  });
  const groups = ["web", ...options.get("groups")?.split(",") ?? []];
  groups.forEach((group, index) => {
    const volume = index === 0 ? volumes.map((each) => `"volume:${each}", `).join("") : "";
    tables.set(`groups.${group}`, "prefer", `["${first}"]`);
    tables.set(`groups.${group}`, "resources", `[${volume}${service(group, index)}]`);
  });
  for (const line of more) {
    const [, table, key, value] = /^([\w.-]+)\.([\w-]+) = (.+)$/.exec(line) ?? [];
    assert.ok(table, `"${line}" is not a setting such as groups.web.failback = "now"`);
    tables.set(table, key!, value!);
  }
  return tables.text();
}
