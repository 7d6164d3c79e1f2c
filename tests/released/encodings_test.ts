/**
 * Messages and state files are serialized objects, so the names of their properties are part of the
 * formats. The examples have every optional field of versions 0.2.0 to 0.6.0.
 */
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { dirname } from "node:path";
import { evidenceShape } from "../../src/disk/change_detector.ts";
import { replicaStateShape } from "../../src/disk/replica_state_file.ts";
import { SelfFences } from "../../src/agent/fencing/self_fences.ts";
import { BackupRecordFile } from "../../src/backup/schedule/backup_record.ts";
import { RestoreRecordFile } from "../../src/backup/schedule/restore_record.ts";
import { LinkMemory } from "../../src/agent/state/link_memory.ts";
import { KnownFiles } from "../../src/agent/state/known_files.ts";
import { SeenVotesFile } from "../../src/agent/state/seen_votes_file.ts";
import { readState } from "../../src/backup/offsite/state.ts";
import { ProgressFile } from "../../src/admin/update/progress_file.ts";
import { copiesText, readCopies } from "../../src/status/timeline/stored_copies.ts";
import { entriesShape } from "../../src/agent/health/acknowledgement_table.ts";
import { findingsShape } from "../../src/agent/host/inspector.ts";
import { ProfileStore } from "../../src/agent/profiles/profile_store.ts";
import { RevisionStore } from "../../src/revisions/store.ts";
import { rehearsalRecord } from "../../src/status/rehearsal_status.ts";
import { recallProgress } from "../../src/admin/apply/host/preparation/progress.ts";
import { EvidenceKeeper } from "../../src/agent/health/evidence_keeper.ts";
import type { Config } from "../../src/config/types.ts";
import type { Frame } from "../../src/protocol/messages.ts";
import { copiedIn, copiedPlace } from "../../src/resource/comparison/copied.ts";
import { configOf } from "../config/sample.ts";
import { CODECS } from "./codecs.ts";
import { releasedFile } from "./releases.ts";

const readJson = (path: string) => JSON.parse(Deno.readTextFileSync(path));
/** Removes the differences between prototypes, which are not part of a format. */
const plain = (value: unknown) => JSON.parse(JSON.stringify(value ?? null));

/** For each format, the examples by the SHA-256 of the bytes that their release encodes. */
const ENCODINGS = Object.entries({
  "0.2.0 and 0.3.0": "encodings",
  "0.4.0": "encodings_of_0.4",
  "0.5.0": "encodings_of_0.5",
  "0.6.0": "encodings_of_0.6",
})
  .flatMap(([version, name]) =>
    Object.entries<Record<string, never>>(readJson(releasedFile(`formats/${name}.json`)))
      .map(([format, examples]) => ({ version, format, examples }))
  );

for (const { version, format, examples } of ENCODINGS) {
  // Breaks when the layout changes, a field is renamed or dropped, or a new field is required.
  Deno.test(`the encoding of ${version} is written and read: ${format}`, () => {
    const { encode, decode } = CODECS[format]!;
    for (const [sum, example] of Object.entries(examples)) {
      const bytes = encode(example);
      assert.equal(createHash("sha256").update(bytes).digest("hex"), sum);
      assert.deepEqual(plain(decode(bytes)), example);
    }
  });
}

/** The configuration to which the state files of 0.6.0 belong. */
function configWith(state: string): Config {
  const config = configOf(Deno.readTextFileSync(releasedFile("483b1a72.toml")));
  return { ...config, paths: { ...config.paths, state } };
}

/** Each function returns what the program understands of a state file, in the form of that file. */
const READERS: Record<string, (directory: string, path: string) => unknown> = {
  "known-files.json": (directory) => new KnownFiles(directory).read(),
  "seen-votes.json": (directory) => new SeenVotesFile(directory).read(),
  "backup-data.json": (directory) => new BackupRecordFile(directory, "backup", "data").read(),
  "restore-test-data.json": (directory) => new RestoreRecordFile(directory, "data").read(),
  "links": async (directory, path) => {
    // Any change rewrites the file from what was parsed.
    // The agent learns from their heartbeats which peers cannot decrypt, and ignores that list.
    const { unencrypted } = readJson(path);
    const memory = new LinkMemory(directory);
    memory.setAddress("unknown", null);
    await memory.close();
    return { ...readJson(path), unencrypted };
  },
  "peer-events.json": (directory) => JSON.parse(copiesText(readCopies(directory, 9000), 0)),
  "replica-data.json": (_, path) => replicaStateShape(readJson(path), path),
  "disk-data.json": (_, path) => evidenceShape(readJson(path), path),
  "data.state": (_, path) => readState(path),
  "update.json": (directory) => {
    using file = new ProgressFile(directory);
    return file.read();
  },
  "revisions/7.json": async (directory) => (await new RevisionStore(directory).list())[0],
  "profiles.json": (directory) => new ProfileStore(directory, ["web"]).current,
  "acknowledgements.json": (_, path) => entriesShape(readJson(path), path),
  "inspection.json": (_, path) => findingsShape(readJson(path), path),
  "rehearsals.json": (_, path) =>
    readJson(path).map((each: { digest: string }) => (
      { ...rehearsalRecord(each, path), digest: each.digest }
    )),
  "evidence.json": async (directory, path) => {
    const config = configWith(directory);
    const keeper = new EvidenceKeeper(() => config, "node1");
    await Deno.remove(path);
    // The first heartbeat voids the node's own records if their digest has changed.
    keeper.frames({ body: { type: "HEARTBEAT" } } as Frame);
    await keeper.close();
    return readJson(path);
  },
  "apply-copied.json": (directory) => {
    const config = configWith(directory);
    const place = copiedPlace(config, ...config.groups);
    return { [place.services.join()]: copiedIn(Deno.readTextFileSync(place.file), place) };
  },
  "apply-installed.json": (directory) => {
    // This file is not validated, so only the type check notices a renamed field.
    const progress = recallProgress(configWith(directory));
    const { periods, enabledBefore, entriesBefore, created, namedPackages } = progress;
    const { received, newUsers, stopped } = progress;
    const { planned, own } = received!["/opt/app"]!;
    const installation = { periods, enabledBefore, entriesBefore, created, namedPackages };
    return { ...installation, received: { "/opt/app": { planned, own } }, newUsers, stopped };
  },
  "self-fences": (directory, path) => {
    // Record a second self-fence. The rewritten count includes the first one only if the released
    // entry was parsed.
    new SelfFences(directory, "boot1").add("web", "stuck", 2, 1000);
    const [entry] = readJson(path);
    return [{ ...entry, count: entry.count - 1 }];
  },
};

const STATE_FILES = Object.entries({
  "0.2.0": "state_files",
  "0.3.0": "state_files_of_0.3",
  "0.4.0": "state_files_of_0.4",
  "0.5.0": "state_files_of_0.5",
  "0.6.0": "state_files_of_0.6",
})
  .flatMap(([version, name]) =>
    Object.entries(readJson(releasedFile(`formats/${name}.json`)))
      .map(([file, content]) => ({ version, file, content }))
  );

for (const { version, file, content } of STATE_FILES) {
  // Breaks when a field is renamed. Most readers would then silently ignore the file.
  Deno.test(`the state file ${file} of ${version} is read completely`, async () => {
    const directory = await Deno.makeTempDir();
    try {
      const path = `${directory}/${file}`;
      await Deno.mkdir(dirname(path), { recursive: true });
      await Deno.writeTextFile(path, JSON.stringify(content));
      assert.deepEqual(plain(await READERS[file]!(directory, path)), content);
    } finally {
      await Deno.remove(directory, { recursive: true });
    }
  });
}
