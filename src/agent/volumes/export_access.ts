/** Applies the configured owner and mode to an export's Unix socket, which starts as 0600. */
import type { ExportConfig, VolumeConfig } from "../../config/types.ts";
import { setSocketAccess } from "../../os/disk/files.ts";
import { findAccount, findGroup } from "../../resource/process/account.ts";

/** Sets the owner, group and mode of the export's socket, which must exist. Rejects on failure. */
export async function grantAccess({ path, access }: ExportConfig): Promise<void> {
  if (access === undefined) return;
  setSocketAccess(path, ...await idsOf(access), access.mode);
}

/** Whether the owner, group or mode of a socket changes while its path stays the same. */
export function changesAccess(before: ExportConfig, after: ExportConfig): boolean {
  return before.path === after.path &&
    JSON.stringify(before.access) !== JSON.stringify(after.access);
}

/** Applies a changed owner, group or mode to a socket that exists. Omitted ones are reset. */
export function renewAccess(exported: ExportConfig): Promise<void> {
  if (exported.tcp !== undefined) return Promise.resolve();
  const access = {
    owner: `${Deno.uid()}`,
    group: `${Deno.gid()}`,
    mode: 0o600,
    ...exported.access,
  };
  return grantAccess({ ...exported, access });
}

/** Lists the export owners and groups that this machine does not know, each with its fix. */
export async function unknownOwners(volumes: readonly VolumeConfig[]): Promise<string[]> {
  const unknown: string[] = [];
  for (const { name, export: { access } } of volumes) {
    if (access === undefined) continue;
    await idsOf(access).catch((error: Error) =>
      unknown.push(`volumes.${name}.export: ${error.message}`)
    );
  }
  return unknown;
}

/** Describes a TLS file without which an export refuses every client, or returns null. */
export async function unreadableTlsFile(volumes: readonly VolumeConfig[]): Promise<string | null> {
  for (const { name, export: { tcp } } of volumes) {
    for (const path of Object.values<string>({ ...tcp?.tls })) {
      const isReadable = await Deno.readFile(path).then(() => true, () => false);
      if (!isReadable) return `volumes.${name}.export.tls: cannot read ${path}`;
    }
  }
  return null;
}

async function idsOf(
  { owner, group }: NonNullable<ExportConfig["access"]>,
): Promise<[uid: number | null, gid: number | null]> {
  return [
    await idOf(owner, async (name) => (await findAccount(name)).uid),
    await idOf(group, findGroup),
  ];
}

/** A numeric id is not looked up, because its account may exist only inside a container. */
async function idOf(
  name: string | undefined,
  find: (name: string) => Promise<number>,
): Promise<number | null> {
  if (name === undefined) return null;
  return /^\d+$/.test(name) ? Number(name) : await find(name);
}
