/** Checks the bytes of volumes, replicas, snapshots, backups and the off-site copy. */
import { readState } from "../../../src/backup/offsite/state.ts";
import type { SnapshotLabel } from "../../../src/wire/snapshot_frames.ts";
import { run } from "../../e2e/network.ts";
import { sh } from "../../shell.ts";
import { withExport, type Writer } from "../clients.ts";
import { numberAfter, sizeKey } from "../features/toml.ts";
import { namesIn, textOf } from "../files.ts";
import { BLOCK, dataOf, flawOf, newestIn, offsetOf } from "../history.ts";
import type { Machine } from "../machine.ts";
import type { Site } from "../site.ts";
import type { CheckerFactory } from "../types.ts";
import { becomes } from "../waiting.ts";

function dataWriter(site: Site): Writer {
  return site.writers.find(({ volume }) => volume === "data")!;
}

/** Writes a block without the knowledge of the volume's client. */
async function overwrite(site: Site, offset: number, data: Uint8Array): Promise<void> {
  const write = () =>
    withExport(
      dataWriter(site).places[0]!,
      "data",
      (it) => it.write(offset, data).then(() => true),
    );
  await becomes(site.limits.repair, write);
}

/** Runs a command that copies the volume after a block has been damaged. */
async function copyDamage(site: Site, words: string): Promise<void> {
  await overwrite(site, BLOCK, dataOf(1));
  const copy = async () => (await site.run(site.active("web"), `bascule ${words}`)).code === 0;
  await becomes(site.limits.repair, copy);
}

/** Returns a function that checks an image of a snapshot, which must be the same every time. */
function imageJudge(site: Site, kind: string, find: (text: string) => void) {
  const seen = new Map<string, number>();
  return (title: string, { id, at, name, size }: SnapshotLabel, image: Uint8Array) => {
    const writer = dataWriter(site);
    // A "before-" snapshot may lack acknowledged writes, because an outdated replica takes it.
    const least = name.startsWith("before-") ? 0 : writer.acknowledged(at);
    if (site.maySplit || at <= writer.validSince) return;
    if (image.length !== size) return find(`${title} has ${image.length} of ${size} bytes`);
    // Allow a few later writes, because the label is dated just before the snapshot is taken. There
    // cannot be many, because a delayed agent also delays the client.
    const most = writer.acknowledged(at) + site.settings.delay / 1000;
    const flaw = flawOf(image, seen.get(id) ?? least, seen.get(id) ?? most);
    if (flaw !== undefined) find(`${title}: ${flaw}`);
    seen.set(id, newestIn(image));
    site.report.count(`${kind} checked`);
  };
}

/** No acknowledged write is lost. */
export const writes: CheckerFactory = (site, find) => ({
  watch() {
    const losses = site.writers.flatMap(({ losses }) => losses.splice(0));
    if (!site.maySplit) losses.forEach(find);
  },
  sabotage() {
    const writer = dataWriter(site);
    return writer.exclusively(() => overwrite(site, offsetOf(writer.acknowledged()), dataOf(0)));
  },
});

/** The disks of both replicas hold exactly the acknowledged writes. */
export const replicas: CheckerFactory = (site, find) => ({
  async inspect() {
    for (const writer of site.writers) {
      const size = 1024 * numberAfter(site, sizeKey(writer.volume));
      await writer.exclusively(async () => {
        for (const { name, disk } of site.servers) {
          const image = (await Deno.readFile(`${disk}/${writer.volume}.img`)).subarray(0, size);
          const flaw = flawOf(image, writer.acknowledged(), writer.acknowledged() + 1);
          if (flaw !== undefined) find(`${writer.name} on ${name}: ${flaw}`);
          site.report.count("replicas checked");
        }
      });
    }
  },
  async sabotage() {
    await sh(site.passive("job").disk, `echo | dd of=queue.img bs=${BLOCK} seek=1 conv=notrunc`);
  },
});

/** Each snapshot is read on each node when it appears, and again after every round. */
export const snapshots: CheckerFactory = (site, find) => {
  const judge = imageJudge(site, "snapshots", find);
  const known = new Set<string>();
  const labelsIn = (status: Machine["status"]) =>
    status?.volumes.find(({ name }) => name === "data")?.store?.snapshots ?? [];
  const check = async (isRepaired: boolean) => {
    for (const server of site.servers) {
      const { name, directory, status } = server;
      for (const label of labelsIn(status)) {
        if (!isRepaired && known.has(name + label.id)) continue;
        const socket = `${directory}/run/data@snapshots.sock`;
        const title = `snapshot ${label.name} on ${name}`;
        const isSettled = await becomes(isRepaired ? site.limits.delay : 0, async () => {
          const image = await withExport(
            socket,
            `data@${label.name}`,
            (it) => it.read(0, it.info.size),
          );
          // The snapshot may have been deleted, and its name may have been used again.
          if (!labelsIn(await server.ask()).some(({ id }) => id === label.id)) return true;
          if (image === undefined) return false;
          judge(title, label, image);
          return known.add(name + label.id);
        });
        if (isRepaired && !isSettled) find(`${title} is listed, but cannot be read`);
      }
    }
  };
  return {
    watch: () => check(false),
    inspect: () => check(true),
    sabotage: () => copyDamage(site, "snapshot create data"),
  };
};

/** Each new backup is restored, and so is the oldest one, whose predecessors may have expired. */
export const backups: CheckerFactory = (site, find) => {
  const judge = imageJudge(site, "backups", find);
  const [folder, file] = [`${site.directory}/backups/data/backups`, `${site.directory}/restored`];
  let newest = 0;
  const restore = async (id: number) => {
    const [head] = textOf(`${folder}/${id}`).split("\n");
    if (!head) return true;
    const command = `rm -f ${file}; bascule backup restore data ${id} --to ${file}`;
    if ((await site.run(site.servers[0]!, command)).code !== 0) return false;
    judge(`backup ${id}`, JSON.parse(head).snapshot, await Deno.readFile(file));
    return true;
  };
  return {
    async inspect() {
      const ids = namesIn(folder).map(Number).filter(Number.isInteger);
      for (const id of ids.filter((id) => id > newest || id === Math.min(...ids))) {
        // The oldest backup may be locked, because it is being deleted.
        if (!await becomes(site.limits.delay, () => restore(id))) {
          find(`cannot restore backup ${id}`);
        }
      }
      newest = Math.max(newest, ...ids);
    },
    sabotage: () => copyDamage(site, "backup run data"),
  };
};

/** Each completed update leaves the off-site copy equal to one snapshot. */
export const offsite: CheckerFactory = (site, find) => {
  const judge = imageJudge(site, "off-site copies", find);
  const [remote, local] = [`${site.directory}/offsite/data`, `${site.directory}/data`];
  return {
    async watch() {
      if (textOf(`${remote}.state`) === textOf(`${local}.state`)) return;
      const copy = ["cp", `${remote}.img`, `${remote}.state`, site.directory];
      if ((await run(["flock", "-sn", `${remote}.img`, ...copy])).code !== 0) return;
      const { snapshot, pending } = readState(`${local}.state`)!;
      if (snapshot === null || pending > 0) return;
      // An interrupted update may have enlarged the image already.
      const image = (await Deno.readFile(`${local}.img`)).subarray(0, snapshot.size);
      judge("the off-site copy", snapshot, image);
    },
    sabotage: () => copyDamage(site, "offsite run data"),
  };
};
