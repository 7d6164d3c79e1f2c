/** The newest profile of each group that this node knows. The profiles survive a reboot. */
import { statePath } from "../../base/state_entries.ts";
import { readState } from "../../os/disk/read_state.ts";
import { LazyFile } from "../../os/disk/lazy_file.ts";
import type { Profile } from "../../resource/profile/profile_types.ts";
import type { Content } from "../../resource/profile/recollection.ts";
import * as shape from "../../wire/shape.ts";

/** Name of the file in the state directory. */
export const PROFILES_FILE = "profiles.json";
/** A write waits for this many milliseconds, so that it does not compete with a failover. */
const WRITE_DELAY = 2_000;

/** The profiles by the names of their groups. */
export type Profiles = Readonly<Record<string, Profile>>;

const text = shape.text(0, shape.TEXT_MAX);
const accounts = { users: shape.list(text), groups: shape.list(text) };
const service = shape.object({
  id: text,
  units: shape.list(text),
  programs: shape.list(shape.object({ path: text, script: shape.optional(text) }, "drop")),
  ...accounts,
  listeners: shape.list(shape.object(
    {
      protocol: shape.oneOf("tcp", "udp", "unix"),
      address: text,
      port: shape.count,
      family: shape.optional(shape.oneOf("ipv4", "ipv6")),
    },
    "drop",
  )),
}, "drop");

/** Validates profiles that were stored or received. */
export const profilesShape: shape.Shape<Profiles> = shape.map(
  shape.name,
  shape.object({
    node: shape.name,
    edition: shape.count,
    changed: shape.count,
    services: shape.list(service),
    owners: shape.object(accounts, "drop"),
  }, "drop"),
);

/** Keeps the profiles that this node has recorded or received. */
export class ProfileStore {
  /** Replaced whenever its content changes. */
  current: Profiles;
  readonly #file: LazyFile;
  #groups: readonly string[] = [];

  /** @param directory the agent's state directory */
  constructor(directory: string, groups: readonly string[]) {
    const path = statePath(directory, PROFILES_FILE);
    this.#file = new LazyFile(path, WRITE_DELAY);
    // Without the file, the active node records the profiles again, and its peers send theirs.
    this.current = readState(path, profilesShape) ?? {};
    this.follow(groups);
  }

  of(group: string): Profile | undefined {
    return Object.hasOwn(this.current, group) ? this.current[group] : undefined;
  }

  /** Forgets the profiles of all other groups. */
  follow(groups: readonly string[]): void {
    this.#groups = groups;
    const kept = Object.entries(this.current).filter(([group]) => groups.includes(group));
    if (kept.length < Object.keys(this.current).length) this.#replace(Object.fromEntries(kept));
  }

  /** Stores what this node has observed. Returns whether the profile has changed. */
  record(group: string, node: string, { services, owners }: Content): boolean {
    const known = this.of(group);
    const before = known ? [known.services, known.owners] : [[], { users: [], groups: [] }];
    if (JSON.stringify(before) === JSON.stringify([services, owners])) return false;
    const edition = (known?.edition ?? 0) + 1;
    this.merge({ [group]: { node, edition, changed: Date.now(), services, owners } });
    return true;
  }

  /** Takes over the profiles that are newer than the known ones. */
  merge(profiles: Profiles): void {
    const newer = Object.entries(profiles).filter(([group, { edition, node }]) => {
      const known = this.of(group) ?? { edition: 0, node };
      return this.#groups.includes(group) &&
        (edition === known.edition ? node > known.node : edition > known.edition);
    });
    if (newer.length > 0) this.#replace({ ...this.current, ...Object.fromEntries(newer) });
  }

  /** Waits for the last write before the agent exits. */
  close(): Promise<void> {
    return this.#file.written();
  }

  #replace(profiles: Profiles): void {
    this.#file.keep(JSON.stringify(this.current = profiles));
  }
}
