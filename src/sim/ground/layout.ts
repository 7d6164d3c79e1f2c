/**
 * A compact notation for the part of a configuration that simulated administrators edit. In
 * `web@n1=data,job1,ip1;app@n2=ip2`, the group web prefers n1 and has a volume, a process and an
 * address. A final `;spare` replaces the last witness with the spare witness. Equal texts produce
 * equal files, so a rollback restores the former hash.
 */

/** The volumes that exist on the disks, whether a file names them or not. */
export const VOLUMES: readonly string[] = ["data", "logs"];

/** One group of a layout. */
export interface LaidGroup {
  readonly name: string;
  readonly prefer: string;
  /** Names of volumes, `jobN` for processes and `ipN` for addresses, in the order of their start. */
  readonly resources: readonly string[];
}

/** A parsed layout. */
export interface Layout {
  readonly groups: readonly LaidGroup[];
  /** The spare witness has replaced the last one. */
  readonly spare: boolean;
}

/** Parses the text of a layout. */
export function parseLayout(text: string): Layout {
  const parts = text.split(";");
  const groups = parts.filter((part) => part !== "spare").map((part) => {
    const [name = "", prefer = "", resources = ""] = part.split(/[@=]/);
    return { name, prefer, resources: resources.split(",") };
  });
  return { groups, spare: parts.includes("spare") };
}

/** The text of a layout. */
export function formatLayout({ groups, spare }: Layout): string {
  const parts = groups.map(({ name, prefer, resources }) => `${name}@${prefer}=${resources}`);
  return [...parts, ...(spare ? ["spare"] : [])].join(";");
}
