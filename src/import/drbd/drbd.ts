/**
 * Imports the resources of DRBD 0.7 to 9 as volumes, from `drbd.conf`, `global_common.conf` and
 * `*.res` files.
 *
 * @module
 */

import { tomlString } from "../../base/quote.ts";
import { formatSize } from "../../config/syntax/units.ts";
import { volumeSize } from "../result/answers.ts";
import type { Draft, NodeDraft, VolumeDraft } from "../result/draft.ts";
import { ONE_PRIMARY } from "../result/shared_volumes.ts";
import { type Dialect, readBlocks } from "../tree/blocks.ts";
import { effective, type Item, type SourceFile } from "../tree/item.ts";
import { explain } from "../tree/reasons.ts";
import { refuseValue, takeTruth, truthOf } from "../tree/values.ts";
import { connectionsOf, disksOf, type Host, hostsOf } from "./hosts.ts";
import { REASONS } from "./reasons.ts";
import { addHandlers } from "./handlers.ts";

/** The sections that contain only options. */
const OPTION_SECTIONS = "net disk syncer startup options handlers peer-device-options".split(" ");
const POLICIES = ["discard-zero-changes", "discard-least-changes", "discard-younger-primary"];

const DRBD: Dialect = {
  name: "DRBD",
  end: ";",
  token: /#.*|\{[{%]|<%|"(?:[^"\\]|\\[^])*"|[{};\n"]|[^\s{};"#]+/g,
  // A word at the start of a line indicates a missing semicolon, except in a list of hosts.
  beginsStatement: (word, [first]) => /^[a-z]/.test(word) && !/^(hosts?|on)$/.test(first!),
};

/** Parses one DRBD file. */
export function readDrbd(file: SourceFile): Item {
  // A skipped section may contain any text, so it is reduced to its line breaks.
  const text = file.text.replace(
    /^([ \t]*skip\b[^{}\n]*\{)([^{}]*)\}/gm,
    (_, start, body) => `${start}${body.replace(/[^\n]/g, "")}}`,
  );
  const root = readBlocks({ ...file, text }, DRBD);
  for (const item of root.children) {
    if (!/^[\w-]+$/.test(item.name)) item.refuse("this is not a DRBD statement");
  }
  return root;
}

/** Translates all files together, because a `common` section applies to the resources of all. */
export function importDrbd(roots: readonly Item[], draft: Draft): void {
  const all = (name: string) => roots.flatMap((root) => root.all(name));
  const common = optionsOf(all("common").flatMap((section) => section.take().children));
  for (const section of all("global")) section.take();
  for (const section of all("skip")) section.dismissAll("DRBD skips this section, too");
  const reader = new ResourceReader(common, draft);
  const isStacked = (resource: Item) => resource.all("stacked-on-top-of").length > 0;
  const resources = all("resource");
  for (const resource of resources) if (!isStacked(resource)) reader.read(resource);
  for (const resource of resources.filter(isStacked)) readStacked(resource, draft);
  for (const node of draft.nodes) node.witness = !reader.withDisk.has(node);
  const explainAll = ({ children }: Item): void => {
    explain(children, REASONS);
    children.forEach(explainAll);
  };
  roots.forEach(explainAll);
}

/** The options among these statements and in their option sections. */
function optionsOf(statements: readonly Item[]): Item[] {
  return statements.flatMap((item) => {
    if (!item.isSection) return [item];
    return OPTION_SECTIONS.includes(item.name) ? item.take().children : [];
  });
}

/** Maps a stacked resource to the volumes below it, because its data begins at their first byte. */
function readStacked(resource: Item, draft: Draft): void {
  const section = resource.all("stacked-on-top-of")[0]!;
  const below = draft.volumesOf(section.value);
  draft.resources.set(resource.value, below);
  for (const [index, { device, path }] of [...disksOf([resource, section]).values()].entries()) {
    const volume = below[index];
    if (volume !== undefined) draft.devices.set(device, volume).set(path, volume);
  }
  const others = resource.all("on").flatMap(({ args }) => args).join(", ") || "the other site";
  resource.lose(
    `a volume has at most two replicas, so only those of ${section.value} are imported; the ` +
      `stacked replica on ${others} is left out and will no longer be updated`,
  );
}

class ResourceReader {
  /** The nodes that have a disk in any resource. The others become witnesses. */
  readonly withDisk = new Set<NodeDraft>();
  readonly #endpoints = new Set<string>();
  readonly #devices = new Set<string>();

  constructor(readonly common: readonly Item[], readonly draft: Draft) {}

  read(resource: Item): void {
    const { draft } = this;
    const name = resource.takeValue();
    if (draft.resources.has(name)) {
      return resource.lose("an earlier section defines a resource with the same name");
    }
    const hosts = hostsOf(resource, draft);
    const storing = hosts.filter(({ disks }) => [...disks.values()].some(({ disk }) => disk));
    if (storing.length === 0) return resource.lose("the resource has no host with a disk");
    for (const { node } of storing) this.withDisk.add(node);
    for (const { node, section } of storing.slice(2)) {
      section.lose(
        `a volume has at most two replicas, so the replica of ${name} on ${node.name} is left ` +
          "out and will no longer be updated",
      );
    }
    for (const { section } of hosts.filter((host) => !storing.includes(host))) {
      section.differs("a node without a replica votes, but it cannot access the volume");
    }
    const pair = storing.slice(0, 2);
    const { sections, addresses } = connectionsOf(resource, hosts, pair);
    const connections = optionsOf(sections.flatMap(({ children }) => children));
    const numbers = [...new Set(pair.flatMap(({ disks }) => [...disks.keys()]))]
      .sort((a, b) => a - b);
    const ends = pair.map((host) => [
      ...new Set(addresses.get(host) ?? (host.address === undefined ? [] : [host.address])),
    ]);
    const volumes = numbers.map((number) => {
      const wanted = numbers.length === 1 ? name : `${name}-${number}`;
      const own = pair.flatMap(({ disks }) => disks.get(number)?.statements ?? []);
      // Remove duplicates, or a statement that both hosts inherit would be reported as overridden.
      const options = [...this.common, ...optionsOf([...new Set(own)]), ...connections];
      return this.#volume({ resource: name, number, wanted }, pair, this.#freePorts(ends), options);
    });
    draft.resources.set(name, volumes);
  }

  #volume(
    { resource, number, wanted }: { resource: string; number: number; wanted: string },
    pair: readonly Host[],
    endpoints: readonly string[][],
    options: readonly Item[],
  ): VolumeDraft {
    const { draft } = this;
    const disks = pair.flatMap((host) => host.disks.get(number) ?? []);
    const oldDevice = disks[0]!.device;
    // Resources on different hosts can have the same minor number, but volumes cannot.
    let minor = Number(oldDevice.slice("/dev/drbd".length));
    while (this.#devices.has(`/dev/nbd${minor}`)) minor++;
    this.#devices.add(`/dev/nbd${minor}`);
    const written = takeBytes(effective(options, "size"), SECTOR);
    const bytes = draft.surroundings.sizeOf(oldDevice) ?? written;
    const volume: VolumeDraft = {
      name: draft.freeName("volume", wanted),
      resource,
      oldDevice,
      device: `/dev/nbd${minor}`,
      size: bytes === undefined ? undefined : volumeSize(bytes),
      replicas: pair.flatMap(({ node, disks }, index) => {
        const disk = disks.get(number)?.disk;
        return disk === undefined ? [] : [{ node, disk, addresses: endpoints[index]! }];
      }),
      shared: allowsTwoPrimaries(options),
      settings: settingsOf(options),
    };
    draft.volumes.push(volume);
    reportLinstor(volume, draft);
    addHandlers(options, volume, number, draft);
    const links = ["by-res", "by-resource"].map((folder) => `/dev/drbd/${folder}/${resource}`);
    const paths = [
      ...disks.flatMap(({ device, path }) => [device, path]),
      ...disks.map(({ disk = "" }) => disk.replace("/dev/", "/dev/drbd/by-disk/")),
      ...links.map((link) => `${link}/${number}`),
      ...links,
    ];
    for (const path of paths) if (!draft.devices.has(path)) draft.devices.set(path, volume);
    return volume;
  }

  /** The volumes of a resource shared one connection, but now each needs a port of its own. */
  #freePorts(ends: readonly (readonly string[])[]): string[][] {
    for (let shift = 0;; shift++) {
      const shifted = ends.map((paths) =>
        paths.map((path) => path.replace(/(?<=:)\d+$/, (port) => String(Number(port) + shift)))
      );
      if (shifted.flat().some((each) => this.#endpoints.has(each))) continue;
      for (const each of shifted.flat()) this.#endpoints.add(each);
      return shifted;
    }
  }
}

/** The files that LINSTOR generates have this path in place of the disk of every other node. */
const LINSTOR_PLACEHOLDER = "/dev/drbd/this/is/not/used";

function reportLinstor({ name, resource, replicas }: VolumeDraft, { notes }: Draft): void {
  for (const { node } of replicas.filter(({ disk }) => disk === LINSTOR_PLACEHOLDER)) {
    notes.failover.add(
      `set the disk of volume ${name} on ${node.name}, because LINSTOR's file has only a ` +
        `placeholder: run "drbdadm sh-ll-dev ${resource}" on ${node.name}`,
    ).add(
      "at the cutover, disable linstor-satellite on the data nodes, or it will start DRBD on the " +
        "disks again. Do not delete the resources in LINSTOR, because that DELETES their disks",
    );
  }
}

function allowsTwoPrimaries(options: readonly Item[]): boolean {
  const option = effective(options, "allow-two-primaries");
  if (option === undefined || option.args.length > 0 && !truthOf(option.value)) return false;
  option.take(1).requires(ONE_PRIMARY);
  return true;
}

function settingsOf(options: readonly Item[]): Map<string, string> {
  const settings = new Map<string, string>();
  const protocol = effective(options, "protocol");
  if (protocol !== undefined) {
    if (!/^[ABC]$/i.test(protocol.takeValue())) refuseValue(protocol, "A, B or C");
    settings.set("protocol", tomlString(protocol.value.toUpperCase()));
  }
  const tls = effective(options, "tls");
  if (tls !== undefined && (tls.take().args.length === 0 || takeTruth(tls))) {
    settings.set("encrypt", "true");
  }
  const onError = effective(options, "on-io-error");
  if (onError?.value === "detach") onError.take(1);
  // Import an automatic policy only if `after-sb-1pri` was automatic too, because bascule applies
  // the policy even while one node is Primary.
  const policy = effective(options, "after-sb-0pri");
  const withPrimary = effective(options, "after-sb-1pri");
  const isAutomatic = withPrimary !== undefined && withPrimary.value !== "disconnect";
  if (POLICIES.slice(0, isAutomatic ? undefined : 1).includes(policy?.value ?? "")) {
    settings.set("after_split_brain", tomlString(policy!.takeValue()));
    if (withPrimary?.value === "consensus") withPrimary.take(1);
  }
  const most = takeBytes(effective(options, "c-max-rate"), 1024);
  if (most !== undefined) settings.set("resync", `{ rate_max = ${tomlString(formatSize(most))} }`);
  return settings;
}

const SECTOR = 512;

/** Translates a size such as `10M`. Zero means no limit, and `unit` applies to a bare number. */
function takeBytes(item: Item | undefined, unit: number): number | undefined {
  if (item === undefined) return undefined;
  const [, number, suffix = ""] = /^(\d{1,15})([kmgts]?)$/i.exec(item.takeValue()) ??
    refuseValue(item, "a size such as 10M");
  const power = " kmgt".indexOf(suffix.toLowerCase());
  return Number(number) * (suffix === "" ? unit : power < 0 ? SECTOR : 1024 ** power) || undefined;
}
