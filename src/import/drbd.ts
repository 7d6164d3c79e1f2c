/**
 * Imports the resources of DRBD 0.7 to 9 as volumes, from `drbd.conf`, `global_common.conf` and
 * `*.res` files.
 *
 * @module
 */

import { parseEndpoint } from "../config/values/address.ts";
import { formatSize, parseSize } from "../config/syntax/units.ts";
import { type Dialect, named, readBlocks, type Statement, valueOf } from "./blocks.ts";
import { type Draft, quoted, type SourceFile, tomlText } from "./draft.ts";

const BY_ITSELF = "not imported; bascule handles this automatically";
const POLICIES = [
  "disconnect",
  "discard-zero-changes",
  "discard-least-changes",
  "discard-younger-primary",
];
/** Sections that hold options, and not replicas. */
const OPTION_SECTIONS = ["net", "disk", "syncer", "startup", "options", "handlers"];

/** Sections that say where replicas are. */
const PLACES = ["on", "volume", "connection", "connection-mesh", "path"];
/** What stands in these, and is read. */
const SAID_ELSEWHERE = new Set(
  "device disk meta-disk flexible-meta-disk address node-id host hosts".split(" "),
);
const NO_PLACE =
  "a volume has at most two replicas, each on a named node; list the node under replicas";

/** Options by their names or the beginnings of them: why nothing is written for them. */
const WHY_NOT: readonly (readonly [RegExp, string])[] = [
  [/^(cram-hmac-alg|shared-secret)$/, "replicas authenticate each other with the cluster key"],
  [/^(verify-alg|csums-alg|data-integrity-alg)$/, "checksums are built in"],
  [/^(rate|resync-rate|c-|use-rle|resync-after)/, "the resync rate is adjusted automatically"],
  [/^al-extents$/, "the activity log is sized automatically; set al_extents for a fixed size"],
  [
    /^(fencing|fence-peer|unfence-peer|after-resync-target|before-resync-target)$/,
    "the cluster tracks which replicas are in sync; for power fencing (STONITH), use quorum = " +
    '"fencing"',
  ],
  [
    /^(quorum|on-no-quorum|quorum-minimum-redundancy)/,
    "see quorum in [cluster]; I/O is suspended when quorum is lost",
  ],
  [
    /^allow-two-primaries$/,
    "a volume is Primary on only one node at a time, so cluster file systems are not supported",
  ],
  [/^(wfc-timeout|degr-wfc-timeout|outdated-wfc-timeout)$/, "see initdead in [cluster]"],
  [/^become-primary-on$/, "a volume is Primary on the active node of its group"],
  [/^(timeout|ping-int|ping-timeout|connect-int|ko-count)$/, "see the volume's timeout key"],
  [
    /^after-sb-|^rr-conflict$|^always-asbp$/,
    "by default, an administrator resolves a split brain; see after_split_brain",
  ],
  [
    /^(incon-degr-cmd|pri-|local-io-error|split-brain|out-of-sync|quorum-lost|initial-split-brain)/,
    'handlers are not run; use alert in [cluster], "bascule events --follow" or the metrics',
  ],
];

/** How its files are written. */
export const DRBD: Dialect = { end: ";", comment: "#" };

/** Reads all files of DRBD's: what is in a `common` section of one holds for the resources of all. */
export function importDrbd(files: readonly SourceFile[], draft: Draft): void {
  const all = files.map((file) => ({
    file,
    statements: readBlocks(file, DRBD),
  }));
  const common = all.flatMap(({ statements }) =>
    named(statements, "common").flatMap(({ body = [] }) => body)
  );
  const stacked: (() => void)[] = [];
  for (const { file, statements } of all) {
    for (const { words, line, body = [] } of statements) {
      if (words[0] === "resource" && named(body, "stacked-on-top-of").length > 0) {
        stacked.push(() => stack(file, words[1] ?? "", body, draft));
      } else if (words[0] === "common") {
        for (const text of whatIsNotTaken(file, body)) draft.cluster.notes.push(text);
      } else if (words[0] === "resource") {
        new Resource(file, words[1] ?? "data", line, body, common, draft).addVolumes();
      } else if (words[0] === "skip") {
        draft.cluster.notes.push(`${quoted(file, line, words)}: skipped, as DRBD skips it`);
      } else if (words[0] === "global") {
        draft.cluster.notes.push(`${quoted(file, line, words)}: applies only to DRBD itself`);
      } else if (words[0] !== "include") {
        draft.cluster.notes.push(`${quoted(file, line, words)}: has no equivalent in bascule`);
      }
    }
  }
  for (const add of stacked) add();
}

/** What is on a stacked device stays on the volume below it, which is as large and some more. */
function stack(file: SourceFile, name: string, body: readonly Statement[], draft: Draft): void {
  const { words, line, body: its = [] } = named(body, "stacked-on-top-of")[0]!;
  const below = draft.volumesOf(words[1] ?? "");
  draft.stacked.set(name, words[1] ?? "");
  for (const [index, { device, path }] of [...devicesOf([...body, ...its]).values()].entries()) {
    const { oldDevice } = below[index] ?? {};
    if (oldDevice !== undefined) draft.devices.set(device, oldDevice).set(path, oldDevice);
  }
  const others = named(body, "on").flatMap((each) => each.words.slice(1)).join(", ") ||
    "the others";
  draft.open.push(
    `${file.name}:${line}: a volume has at most two replicas, so only those of ${words[1]} are ` +
      `imported; the stacked replica on ${others} is left out and will no longer be updated`,
  );
}

/** A line for each option that has no key of its own, at any depth. */
function whatIsNotTaken(file: SourceFile, statements: readonly Statement[], within = ""): string[] {
  return statements.flatMap(({ words, line, body }) => {
    const [name = "", value = ""] = words;
    if (body !== undefined) {
      const isKnown = OPTION_SECTIONS.includes(name) || PLACES.includes(name);
      return isKnown
        ? whatIsNotTaken(file, body, name)
        : [`${quoted(file, line, words)}: ${NO_PLACE}`];
    }
    if (isTaken(name, value) || !OPTION_SECTIONS.includes(within) && SAID_ELSEWHERE.has(name)) {
      return [];
    }
    const why = WHY_NOT.find(([pattern]) => pattern.test(name))?.[1] ?? BY_ITSELF;
    const shown = name === "shared-secret" ? [name, "…"] : words;
    return [`${quoted(file, line, shown)}: ${why}`];
  });
}

function isTaken(option: string, value: string): boolean {
  return ["protocol", "size", "c-max-rate"].includes(option) ||
    option === "on-io-error" && value === "detach" ||
    option === "after-sb-0pri" && POLICIES.includes(value);
}

/** A device of DRBD's. */
interface Device {
  /** `/dev/drbd0`. */
  readonly device: string;
  /** How the section names it: `/dev/drbd0`, or a link to it, `/dev/drbd_data`. */
  readonly path: string;
  readonly disk: string | undefined;
}

/** The disks of one host, by volume number. */
interface Host {
  readonly name: string;
  readonly addresses: string[];
  readonly disks: ReadonlyMap<number, Device & { readonly disk: string }>;
}

/** One `resource` section. */
class Resource {
  readonly #options: readonly Statement[];
  readonly #notes: string[];

  constructor(
    readonly file: SourceFile,
    readonly name: string,
    readonly line: number,
    readonly body: readonly Statement[],
    common: readonly Statement[],
    readonly draft: Draft,
  ) {
    const sections = (statements: readonly Statement[]) => [
      ...statements.filter((each) => each.body === undefined),
      ...statements.filter(({ words }) => OPTION_SECTIONS.includes(words[0] ?? ""))
        .flatMap((each) => each.body ?? []),
    ];
    const connections = [...named(body, "connection"), ...named(body, "connection-mesh")]
      .flatMap((each) => each.body ?? []);
    this.#options = [...sections(common), ...sections(body), ...sections(connections)];
    this.#notes = whatIsNotTaken(file, body);
  }

  addVolumes(): void {
    const hosts = this.#hosts();
    const numbers = [...new Set(hosts.flatMap(({ disks }) => [...disks.keys()]))].sort((a, b) =>
      a - b
    );
    const withDisk = hosts.filter(({ disks }) => disks.size > 0);
    for (const host of hosts) {
      const node = this.draft.node(host.name);
      if (!withDisk.includes(host)) node.witness = true;
    }
    const [first, second, ...rest] = withDisk;
    if (first === undefined) {
      const isFloating = named(this.body, "floating").length > 0;
      this.draft.open.push(
        `volume ${this.name}: ${this.file.name}:${this.line} names no host with a disk` +
          (isFloating
            ? '; replace each "floating" section with "on HOST { address …; }" and import the ' +
              "file again"
            : ""),
      );
      return;
    }
    const pair = second === undefined ? [first] : [first, second];
    if (rest.length > 0) {
      const names = rest.map(({ name }) => name).join(", ");
      this.#notes.push(`a volume has at most two replicas; the replicas on ${names} are left out`);
    }
    for (const [index, number] of numbers.entries()) {
      this.#volume(number, index, numbers.length, pair);
    }
  }

  #volume(number: number, index: number, count: number, pair: readonly Host[]): void {
    const { draft } = this;
    const name = draft.volumeName(count === 1 ? this.name : `${this.name}-${number}`);
    const { device: oldDevice, path } = pair.flatMap(({ disks }) => disks.get(number) ?? [])[0]!;
    draft.devices.set(path, oldDevice);
    const minor = /(\d+)$/.exec(oldDevice)?.[1] ?? String(draft.volumes.length);
    const notes = index === 0 ? this.#notes : [];
    const shift = this.#freePort(pair, index);
    const bytes = draft.surroundings.sizeOf(oldDevice) ?? this.#writtenSize();
    draft.volumes.push({
      name,
      resource: this.name,
      oldDevice,
      device: `/dev/nbd${minor}`,
      // File systems have blocks of 4096 bytes, too, and do not use what is behind the last whole one.
      ...(bytes !== undefined && { size: bytes - bytes % 4096 }),
      replicas: pair.flatMap((host) => {
        const disk = host.disks.get(number)?.disk;
        if (disk === undefined) return [];
        const addresses = host.addresses.map((each) => shifted(each, shift));
        return [{ node: draft.spellingOf(host.name), disk, addresses }];
      }),
      settings: this.#settings(),
      notes,
    });
  }

  #settings(): ReadonlyMap<string, string> {
    const settings = new Map<string, string>();
    const protocol = valueOf(this.#options, "protocol")?.toUpperCase();
    if (protocol !== undefined && /^[ABC]$/.test(protocol)) {
      settings.set("protocol", tomlText(protocol));
    }
    const policy = valueOf(this.#options, "after-sb-0pri") ?? "";
    if (POLICIES.slice(1).includes(policy)) settings.set("after_split_brain", tomlText(policy));
    const most = bytesOf(valueOf(this.#options, "c-max-rate"));
    if (most !== undefined) settings.set("resync", `{ rate_max = ${tomlText(formatSize(most))} }`);
    return settings;
  }

  #writtenSize(): number | undefined {
    return bytesOf(valueOf(this.#options, "size"));
  }

  /** Volumes of one resource had one connection; here each has its own, hence a port of its own. */
  #freePort(pair: readonly Host[], index: number): number {
    const taken = new Set(
      this.draft.volumes.flatMap(({ replicas }) => replicas.flatMap(({ addresses }) => addresses)),
    );
    const isFree = (shift: number) =>
      pair.every(({ addresses }) => addresses.every((each) => !taken.has(shifted(each, shift))));
    let shift = index;
    while (!isFree(shift)) shift++;
    return shift;
  }

  #hosts(): Host[] {
    const shared = this.body.filter(({ words }) => !["on"].includes(words[0] ?? ""));
    return named(this.body, "on").flatMap(({ words, body = [] }) =>
      words.slice(1).map((name) => ({
        name,
        addresses: this.#addresses(name, body),
        disks: disksOf([...shared, ...body]),
      }))
    );
  }

  /** That of the `on` section, and those that connections and their paths name for the host. */
  #addresses(name: string, body: readonly Statement[]): string[] {
    const own = named(body, "address").flatMap(({ words }) => words.slice(-1));
    const connections = named(this.body, "connection").flatMap((each) => each.body ?? []);
    const ends = [...connections, ...named(connections, "path").flatMap((each) => each.body ?? [])];
    const paths = named(ends, "host").filter(({ words }) => words[1] === name).flatMap((
      { words },
    ) => {
      const port = words[words.indexOf("port") + 1] ?? "";
      const at = words.indexOf("address");
      if (at >= 0) return words.slice(at + 1).filter((word) => /[:.]/.test(word)).slice(0, 1);
      return words.includes("port") ? own.map((each) => each.replace(/:\d+$/, `:${port}`)) : [];
    });
    const found = paths.length > 0 ? paths : own;
    const good = found.flatMap((each) => {
      const read = parseEndpoint(each);
      return "value" in read ? [read.value.text] : [];
    });
    return [...new Set(good)];
  }
}

function disksOf(statements: readonly Statement[]): Host["disks"] {
  return new Map(
    [...devicesOf(statements)].flatMap(([number, { disk, ...device }]) =>
      disk === undefined || disk === "none" ? [] : [[number, { ...device, disk }]]
    ),
  );
}

/** By volume number: `volume` sections, or the parameters themselves for a single one. */
function devicesOf(statements: readonly Statement[]): ReadonlyMap<number, Device> {
  const volumes = new Map<number, readonly Statement[]>();
  if (valueOf(statements, "disk") !== undefined || valueOf(statements, "device") !== undefined) {
    volumes.set(0, statements);
  }
  for (const { words, body = [] } of named(statements, "volume")) {
    const number = Number(words[1] ?? 0);
    volumes.set(number, [...volumes.get(number) ?? [], ...body]);
  }
  return new Map(
    [...volumes].map(([number, its]) => {
      const device = valueOf(its, "device") ?? `minor ${number}`;
      const minor = /minor\s+(\d+)/.exec(device)?.[1];
      const path = device.startsWith("/") ? device.split(" ")[0]! : `/dev/drbd${minor ?? 0}`;
      return [number, {
        device: minor === undefined ? path : `/dev/drbd${minor}`,
        path,
        disk: valueOf(its, "disk"),
      }];
    }),
  );
}

function shifted(endpoint: string, shift: number): string {
  return endpoint.replace(/\d+$/, (port) => String(Number(port) + shift));
}

/** DRBD's sizes: `10M`; a bare number counts KiB. */
function bytesOf(text: string | undefined): number | undefined {
  const [, number, unit = ""] = /^(\d+)([kmgts]?)$/i.exec(text ?? "") ?? [];
  if (number === undefined) return undefined;
  const read = unit.toLowerCase() === "s"
    ? { value: Number(number) * 512 }
    : parseSize(`${number}${(unit || "K").toUpperCase()}iB`);
  return "value" in read && read.value > 0 ? read.value : undefined;
}
