/**
 * The edits that the test makes with `bascule apply`. None of them restarts an agent, because the
 * test would take that for a crash.
 */
import type { SeededRandom } from "../../../src/sim/ground/seeded_random.ts";
import { OUTER_PROC } from "../host/host.ts";
import type { Site } from "../site.ts";
import type { Feature } from "../types.ts";
import * as toml from "./toml.ts";

/** Returns the edited text. It keeps no state, because a failed run may restore an earlier file. */
type Edit = (text: string, site: Site, random: SeededRandom) => string;

/** Inserts each part after its anchor. If the text has parts with this tag, removes them. */
function toggle(text: string, tag: string, parts: Readonly<Record<string, string>>): string {
  const [begin, end] = [`\n# begin ${tag}\n`, `\n# end ${tag}\n`];
  if (text.includes(begin)) return text.replace(new RegExp(`${begin}[^]*?${end}`, "g"), "");
  return Object.entries(parts).reduce((all, [anchor, part]) => {
    if (!all.includes(anchor)) throw new Error(`the configuration does not contain ${anchor}`);
    return all.replace(anchor, () => anchor + begin + part.replace(/^ +/gm, "") + end);
  }, text);
}

/** The anchor of additional tables. */
const TABLES = "# additional tables";
/** The anchor of additional keys of the volume `queue`. */
const QUEUE = 'on_io_error = "hand-over"';
/** The anchors of additional resources. */
const POSITIONS = ['"volume:data",', '"volume:queue",', '"ip:10.88.0.12/24",', '"volume:sealed",'];

/** Returns a service that only records its start, as `service.py` does. */
function idleService({ directory }: Site, name: string): string {
  const script = `read -r pid _ <${OUTER_PROC}/self/stat; ` +
    `echo $pid $BASCULE_GROUP $BASCULE_RESOURCE >>${directory}/starts; exec sleep 30d`;
  return `{ kind = "process", name = "${name}", command = ["/bin/sh", "-c", "${script}"] }`;
}

/** These edits need no work on disks, so the remedies can complete them with a push. */
export const PUSHABLE = {
  "revision": (text, _, random) =>
    toml.increased(text, toml.revisionKey(random.pick(["web", "app", "job", "all"])), 1),
  "resource": (text, site, random) =>
    toggle(text, "resource", { [random.pick(POSITIONS)]: `${idleService(site, "sidecar")},` }),
  "group-setting": (text, _, random) =>
    toggle(text, "setting", {
      [`[groups.${random.pick(["web", "job", "tls"])}]`]: 'failure_timeout = "9m"',
    }),
  "keep": (text) => text.replace(/(?<="15s", keep = )\d/, (keep) => keep === "3" ? "2" : "3"),
  "deadtime"(text, site, random) {
    // The checkers' time limits follow from the initial deadtime, so the new one stays near it.
    const factor = random.between(1, 1.4);
    return text.replace(/^deadtime = .*/m, `deadtime = ${site.deadtimes(factor)}`)
      .replace(/^keepalive = .*/m, `keepalive = ${site.deadtimes(factor / 10)}`);
  },
} satisfies Record<string, Edit>;

/** The edits by name. Added volumes have few names, so some are new and others return. */
export const EDITS = {
  ...PUSHABLE,
  "volume"(text, site, random) {
    const name = `added${random.below(3)}`;
    return toggle(text, "volume", {
      [TABLES]: toml.volumeTable(site, name, 7050),
      [random.pick(POSITIONS)]: `"volume:${name}",`,
    });
  },
  "group"(text, site, random) {
    const name = `extra${random.below(3)}`;
    return toggle(text, "group", {
      [TABLES]: `${toml.volumeTable(site, name, 7051)}
        [groups.${name}]
        resources = ["volume:${name}", "ip:10.88.0.14/24", ${idleService(site, name)}]`,
    });
  },
  "grow": (text, site, random) => toml.grown(text, random.pick(site.writers).volume),
  "snapshots": (text, { servers }) =>
    toggle(text, "snapshots", {
      [QUEUE]: 'snapshots = { size = "32MiB", every = "20s", keep = 2 }',
      ...Object.fromEntries(
        servers.map(({ disk }) => [`${disk}/queue.img",`, `store = "${disk}/queue.store",`]),
      ),
    }),
} satisfies Record<string, Edit>;

/** The name of an edit. */
export type EditName = keyof typeof EDITS;

/** `bascule apply` during faults. `checkers/interruptions.ts` runs it in a healthy cluster. */
export const edits: Feature = {
  configure: () => TABLES,
  actions: {
    apply: {
      // The command would overwrite a simultaneous edit with its own copy of the file.
      holds: ({ site }) => site.machines.map(toml.editorOn),
      begin({ site, random, bascule }) {
        const edit = random.pick(Object.values<Edit>(PUSHABLE));
        toml.distribute(site, edit(toml.configuration(site), site, random));
        return bascule("apply --yes --timeout 20s");
      },
    },
  },
};
