/** The elements that bascule keeps in the `<metadata>` of a domain. libvirt allows one per namespace. */
import type { XmlElement } from "@rgrove/parse-xml";
import { createHash } from "node:crypto";
import type { Lineage } from "./firmware/lineage.ts";
import { attributesOf, edited, parseRoot, select } from "./xml.ts";

const ADOPTED = "bascule:adopted";
const LINEAGE = "bascule-state:lineage";

/** The host that had the guest's firmware state when `bascule vm adopt` wrote the file. */
export function originOf(domain: XmlElement): string | undefined {
  return attributesOf(domain, "metadata", ADOPTED).host;
}

/** Identifies the firmware state that was adopted. A domain can be adopted again after an undo. */
export function adoptionOf(domain: XmlElement): string | undefined {
  return attributesOf(domain, "metadata", ADOPTED).id;
}

/** Marks a definition as adopted on `host`, with an adoption ID that is a hash of `contents`. */
export function withOrigin(
  text: string,
  host: string,
  contents: readonly Uint8Array[] = [],
): Promise<string> {
  const hash = contents.reduce((all, bytes) => all.update(bytes), createHash("sha256"));
  const attributes = `host='${encodeURIComponent(host)}' id='${hash.digest("hex").slice(0, 16)}'`;
  return withMark(text, ADOPTED, `xmlns:bascule='urn:bascule' ${attributes}`);
}

/** The lineage of a running guest's firmware state. It accompanies the guest in a migration. */
export function lineageOf(domain: XmlElement): Lineage | undefined {
  const { since, blank } = attributesOf(domain, "metadata", LINEAGE);
  return since === undefined ? undefined : { since: Number(since), wasBlank: blank === "true" };
}

/** Stores the lineage in the metadata of a definition. */
export function withLineage(text: string, { since, wasBlank }: Lineage): Promise<string> {
  // Coerce the values, so that a stored record cannot inject XML into the definition.
  const attributes = `since='${Number(since)}' blank='${wasBlank === true}'`;
  return withMark(text, LINEAGE, `xmlns:bascule-state='urn:bascule:state' ${attributes}`);
}

async function withMark(text: string, name: string, attributes: string): Promise<string> {
  const [domain, mark] = [await parseRoot(text), `<${name} ${attributes}/>`];
  const [earlier] = select(domain, "metadata", name);
  if (earlier) return edited(text, earlier, () => mark);
  const [metadata] = select(domain, "metadata");
  const added = (own: string) => own.replace(/\/>$/, "></metadata>").replace(">", `>\n    ${mark}`);
  return metadata
    ? edited(text, metadata, added)
    : edited(text, select(domain, "name")[0]!, (own) => `${own}\n  <metadata>${mark}</metadata>`);
}
