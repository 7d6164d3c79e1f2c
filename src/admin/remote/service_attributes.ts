/** Carries the ACLs and security labels of a file from one node to another. */
import { Buffer } from "node:buffer";
import {
  ACCESS_ACL,
  readAttribute,
  removeAttribute,
  writeAttribute,
} from "../../os/disk/attributes.ts";
import { runToEnd } from "../../os/process/run_program.ts";
import { findAccount, findGroup } from "../../resource/process/account.ts";
import type { AclEntry, ServiceFile } from "./messages.ts";

const ACLS = [ACCESS_ACL, "system.posix_acl_default"];
const LABELS = ["security.selinux", "security.SMACK64"];
const LOOKUP_TIMEOUT_MS = 60_000;

/** The layout and the tags of include/uapi/linux/posix_acl_xattr.h and posix_acl.h. */
const [VERSION, HEADER, ENTRY] = [2, 4, 8];
const [USER, GROUP] = [0x02, 0x08];

/** The attributes of a file on this machine, in Base64 and by name. */
export type Attributes = Readonly<Record<string, string>>;

/** Reads the ACLs and labels of a file or a directory. */
export function readAttributes(path: string): Attributes {
  return Object.fromEntries([...ACLS, ...LABELS].flatMap((name) => {
    const value = readAttribute(path, name);
    return value === undefined ? [] : [[name, value.toBase64()]];
  }));
}

/** Also removes an ACL that a new file has inherited from its directory. */
export function writeAttributes(descriptor: number, attributes: Attributes): void {
  for (const name of [...ACLS, ...LABELS]) {
    const value = attributes[name];
    if (value !== undefined) writeAttribute(descriptor, name, Uint8Array.fromBase64(value));
    else if (ACLS.includes(name)) removeAttribute(descriptor, name);
  }
}

/** The attributes in the form in which they are sent. Accounts are named, because ids may differ. */
export async function packAttributes(path: string): Promise<Pick<ServiceFile, "acls" | "labels">> {
  const acls: Record<string, AclEntry[]> = {};
  const labels: Record<string, string> = {};
  for (const [name, value] of Object.entries(readAttributes(path))) {
    if (LABELS.includes(name)) labels[name] = value;
    else acls[name] = await decodeAcl(Buffer.from(value, "base64"));
  }
  return {
    ...(Object.keys(acls).length > 0 && { acls }),
    ...(Object.keys(labels).length > 0 && { labels }),
  };
}

/**
 * The attributes of a received file. It keeps the label of the file that it replaces, unless it has
 * its own. Throws instead of removing an ACL, through which a service may read the file.
 */
export async function unpackAttributes(
  { path, acls = {}, labels }: ServiceFile,
  former: Attributes = {},
): Promise<Attributes> {
  if (former[ACCESS_ACL] !== undefined && acls[ACCESS_ACL] === undefined) {
    throw new Error(
      "it has an ACL, which the copy would remove. Set the same ACL on the original, " +
        `or run "setfacl -b ${path}" on the receiving node`,
    );
  }
  const attributes: Record<string, string> = { ...former, ...labels };
  for (const [name, entries] of Object.entries(acls)) attributes[name] = await encodeAcl(entries);
  return attributes;
}

async function decodeAcl(bytes: Buffer): Promise<AclEntry[]> {
  const entries: AclEntry[] = [];
  for (let at = HEADER; at < bytes.length; at += ENTRY) {
    const [tag, id] = [bytes.readUInt16LE(at), bytes.readUInt32LE(at + 4)];
    const account = tag === USER || tag === GROUP ? await nameOf(tag, id) : id;
    entries.push({ tag, permissions: bytes.readUInt16LE(at + 2), account });
  }
  return entries;
}

async function encodeAcl(entries: readonly AclEntry[]): Promise<string> {
  const local = await Promise.all(entries.map(async (it) => ({ ...it, id: await idOf(it) })));
  const bytes = Buffer.alloc(HEADER + ENTRY * local.length);
  bytes.writeUInt32LE(VERSION);
  // setfacl(1) sorts the entries in this way, so that equal ACLs have equal bytes.
  local.sort((a, b) => a.tag - b.tag || a.id - b.id).forEach(({ tag, permissions, id }, index) => {
    const at = HEADER + ENTRY * index;
    bytes.writeUInt16LE(tag, at);
    bytes.writeUInt16LE(permissions, at + 2);
    bytes.writeUInt32LE(id, at + 4);
  });
  return bytes.toString("base64");
}

async function nameOf(tag: number, id: number): Promise<string | number> {
  const command = ["getent", tag === USER ? "passwd" : "group", `${id}`];
  const { outcome, stdout } = await runToEnd(command, LOOKUP_TIMEOUT_MS);
  if (outcome === "timed-out") throw new Error("getent did not name the accounts of its ACL");
  return outcome === "succeeded" && stdout.split(":")[0] || id;
}

async function idOf({ tag, account }: AclEntry): Promise<number> {
  if (typeof account === "number") return account;
  try {
    return tag === USER ? (await findAccount(account)).uid : await findGroup(account);
  } catch (cause) {
    throw new Error(`the account ${account} of its ACL does not exist`, { cause });
  }
}
