/** The files on the host in which libvirt keeps a guest's TPM state and UEFI variables. */
import type { XmlElement } from "@rgrove/parse-xml";
import { isHostBound } from "./placement.ts";
import { attributesOf, select } from "./xml.ts";

const LIBVIRT = "/var/lib/libvirt";
/** The directory and the file of swtpm for each version of the TPM. Its other files are volatile. */
const TPM_FILES = [["2.0", "tpm2", "tpm2-00.permall"], ["1.2", "tpm1.2", "tpm-00.permall"]];

/** A file that may hold firmware state. */
export interface StateFile {
  readonly what: "TPM state" | "UEFI variables";
  readonly path: string;
}

/** The `<backend>` of the domain's emulated TPM. libvirt allows only one. */
export function emulatedTpm(domain: XmlElement): XmlElement | undefined {
  return select(domain, "devices", "tpm", "backend")
    .find(({ attributes }) => attributes.type === "emulator");
}

/** Lists the files of a domain. If it leaves a name to libvirt, all possible names are listed. */
export function stateFilesOf(domain: XmlElement): StateFile[] {
  return [
    ...tpmPaths(domain).map((path) => ({ what: "TPM state", path } as const)),
    ...variablePaths(domain).map((path) => ({ what: "UEFI variables", path } as const)),
  ];
}

/** The files that are neither on a mount of the group nor on a network file system. */
export async function hostFilesOf(
  domain: XmlElement,
  mounts: readonly string[],
): Promise<StateFile[]> {
  const files = stateFilesOf(domain);
  const areBound = await Promise.all(files.map(({ path }) => isHostBound(path, mounts)));
  return files.filter((_, index) => areBound[index]);
}

/** Names the content of some files, as in "TPM state and UEFI variables". */
export function contentText(files: readonly StateFile[]): string {
  return [...new Set(files.map(({ what }) => what))].join(" and ");
}

function tpmPaths(domain: XmlElement): string[] {
  const backend = emulatedTpm(domain);
  if (backend === undefined) return [];
  const { type, path } = attributesOf(backend, "source");
  if (type === "file" && path !== undefined) return [path];
  const uuid = (select(domain, "uuid")[0]?.text ?? "").toLowerCase().replace(/[^\da-f]/g, "")
    .replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  return TPM_FILES.filter(([version]) => version === (backend.attributes.version ?? version))
    .map(([, directory, file]) => `${path ?? `${LIBVIRT}/swtpm/${uuid}/${directory}`}/${file}`);
}

function variablePaths(domain: XmlElement): string[] {
  const [nvram] = select(domain, "os", "nvram");
  if ((nvram?.attributes.type ?? "file") !== "file") return [];
  const given = nvram && (attributesOf(nvram, "source").file ?? nvram.text.trim());
  if (given) return [given];
  const { type, stateless } = attributesOf(domain, "os", "loader");
  const isUefi = type === "pflash" || attributesOf(domain, "os").firmware === "efi";
  if (!isUefi || stateless === "yes") return [];
  const name = select(domain, "name")[0]?.text;
  return ["fd", "qcow2", "raw"].map((format) => `${LIBVIRT}/qemu/nvram/${name}_VARS.${format}`);
}
