/** The agent keeps other users out of its files. */
import assert from "node:assert/strict";
import { PrivateFiles } from "../../src/agent/host/private_files.ts";
import type { Config } from "../../src/config/types.ts";
import { privateMode } from "../../src/os/disk/private_file.ts";
import type { VolumeStatus } from "../../src/status/types.ts";
import { configOf, edited } from "../config/sample.ts";
import { HEALTHY, withDirectory } from "../status/fixtures.ts";

const CONFIG = configOf(edited());
const [VOLUME] = CONFIG.volumes as [Config["volumes"][0]];
const OPEN = { ...HEALTHY.volumes[0]!, name: VOLUME.name, store: {} } as VolumeStatus;
const NAMES = ["disk", "meta", "store", "bascule.toml", ".bascule.toml.bascule-old"];

function setUp(dir: string, change: Partial<Config> = {}) {
  Deno.mkdirSync(`${dir}/state`);
  for (const name of NAMES) Deno.writeTextFileSync(`${dir}/${name}`, "");
  for (const name of [...NAMES, "state"]) Deno.chmodSync(`${dir}/${name}`, 0o754);
  const places = { disk: `${dir}/disk`, metaDisk: `${dir}/meta`, store: `${dir}/store` };
  const replica = { ...VOLUME.replicas[0]!, ...places };
  const config = {
    ...CONFIG,
    file: `${dir}/bascule.toml`,
    paths: { state: `${dir}/state`, runtime: `${dir}/run` },
    volumes: [{ ...VOLUME, replicas: [replica] }],
    ...change,
  };
  const notes: string[] = [];
  const files = new PrivateFiles(() => config, replica.node, ({ text }) => notes.push(text));
  const exposed = () =>
    [...NAMES, "state"].filter((name) => (Deno.statSync(`${dir}/${name}`).mode! & 0o777) !== 0o700);
  return { files, notes, exposed };
}

withDirectory("the files of a replica become private whenever it is opened", async (dir) => {
  const { files, notes, exposed } = setUp(dir);
  const refused = { ...OPEN, disk: "Diskless" } as const;
  for (let round = 0; round < 2; round++) {
    await files.observe({ volumes: [refused] });
    assert.deepEqual(exposed(), ["disk", "meta", "store"]);
    await files.observe({ volumes: [OPEN] });
    assert.deepEqual([exposed(), notes], [[], []]);
    for (const name of NAMES.slice(0, 3)) Deno.chmodSync(`${dir}/${name}`, 0o704);
  }
});

// Breaks when the clients of an export can no longer reach its socket.
withDirectory("a state directory that contains the sockets keeps its mode", async (dir) => {
  const paths = { state: `${dir}/state`, runtime: `${dir}/state/run` };
  const { files, exposed } = setUp(dir, { paths });
  await files.observe({ volumes: [OPEN] });
  assert.deepEqual(exposed(), ["state"]);
});

// Breaks when an upgrade locks the services out of a disk whose root is the state directory.
withDirectory(
  "in a shared state directory, only the agent's entries become private",
  async (dir) => {
    const { files, exposed } = setUp(dir);
    const paths = [`${dir}/state/www`, `${dir}/state/revisions`];
    for (const path of paths) {
      Deno.mkdirSync(path);
      Deno.chmodSync(path, 0o755);
    }
    await files.observe({ volumes: [OPEN] });
    assert.deepEqual(exposed(), ["state"]);
    assert.deepEqual(paths.map((path) => Deno.statSync(path).mode! & 0o777), [0o755, 0o700]);
  },
);

// Breaks when the writes of a starting agent are mistaken for another use of the directory.
withDirectory("a state directory with the agent's temporary files becomes private", async (dir) => {
  const { files, exposed } = setUp(dir);
  for (const name of ["known-files.json.new", "hold~", `links.${crypto.randomUUID()}~`]) {
    Deno.writeTextFileSync(`${dir}/state/${name}`, "");
  }
  await files.observe({ volumes: [OPEN] });
  assert.deepEqual(exposed(), []);
});

// Breaks when the witness in a container is told to remove its own access.
withDirectory("an agent without privileges keeps the access of its own group", async (dir) => {
  const { files, notes } = setUp(dir);
  Deno.chmodSync(`${dir}/state`, 0o775);
  const { uid } = Deno;
  const other = uid()! + 1;
  Deno.uid = () => other;
  try {
    await files.observe({ volumes: [] });
  } finally {
    Deno.uid = uid;
  }
  assert.deepEqual([Deno.statSync(`${dir}/state`).mode! & 0o777, notes], [0o770, []]);
});

withDirectory("a mode that cannot be changed is reported once", async (dir) => {
  const { files, notes, exposed } = setUp(dir);
  const { chmod } = Deno;
  Deno.chmod = () => Promise.reject(new Error("Read-only file system (os error 30)"));
  try {
    for (const volumes of [[OPEN], [], [OPEN]]) await files.observe({ volumes });
  } finally {
    Deno.chmod = chmod;
  }
  assert.equal(notes.length, exposed().length);
  assert.match(notes.join("\n"), /\/disk, and .*: Read-only file system\. .*"chmod 700 \S+\/disk"/);
});

Deno.test("a device node, a shared directory and the group of a witness keep their access", () => {
  const info = (facts: Partial<Deno.FileInfo>) => facts as Deno.FileInfo;
  assert.equal(privateMode(info({ isBlockDevice: true, mode: 0o60660 })), null);
  assert.equal(privateMode(info({ isDirectory: true, mode: 0o41777 })), null);
  assert.equal(privateMode(info({ isFile: true, mode: 0o100664 }), 0o040), 0o640);
  assert.equal(privateMode(info({ isFile: true, mode: 0o100640 }), 0o040), null);
});
