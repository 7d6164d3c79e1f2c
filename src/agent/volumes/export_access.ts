/** Who can connect to an export: the owner and mode of its Unix socket, and its TLS files. */
import { checkTlsFiles } from "../../config/secrets/tls_files.ts";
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

/** Why the TLS files of `node`, this machine, would make an export refuse every client. */
export function tlsProblem({ name, export: { tcp } }: VolumeConfig, node: string): string | null {
  if (!tcp?.tls) return null;
  const problem = Object.values<string>({ ...tcp.tls }).map((path) => whyUnreadable(path, node))
    .find(Boolean) ??
    checkTlsFiles(tcp.tls, new Date()).find(({ severity }) => severity === "error")?.text;
  return problem ? `volumes.${name}.export.tls: ${problem}` : null;
}

/** `checkTlsFiles` only warns about these files, because it also runs on other machines. */
function whyUnreadable(path: string, node: string): string | null {
  try {
    Deno.openSync(path).close();
    return null;
  } catch (error) {
    return error instanceof Deno.errors.NotFound
      ? `${path} does not exist on ${node}; install the file, or correct its path`
      : `the agent on ${node} cannot read ${path}; correct its owner or its path`;
  }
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
