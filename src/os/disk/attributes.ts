/** Extended attributes, in which Linux keeps ACLs and security labels. See xattr(7). */
import { cString, lastErrno, throwErrno } from "../libc.ts";

/** The attribute of a file's ACL. */
export const ACCESS_ACL = "system.posix_acl_access";

/** XATTR_SIZE_MAX. */
const MAX_SIZE = 65_536;
const ENODATA = 61;
const EOPNOTSUPP = 95;

const get = { parameters: ["buffer", "buffer", "buffer", "usize"], result: "i32" } as const;
const calls = Deno.dlopen("libc.so.6", {
  lgetxattr: get,
  lgetxattrLater: { ...get, name: "lgetxattr", nonblocking: true },
  fsetxattr: { parameters: ["i32", "buffer", "buffer", "usize", "i32"], result: "i32" },
  lsetxattr: { parameters: ["buffer", "buffer", "buffer", "usize", "i32"], result: "i32" },
  fremovexattr: { parameters: ["i32", "buffer"], result: "i32" },
}).symbols;

const isAbsent = () => [ENODATA, EOPNOTSUPP].includes(lastErrno());

/** Returns undefined if the file does not have the attribute. A link is not followed. */
export function readAttribute(path: string, name: string): Uint8Array | undefined {
  const value = new Uint8Array(MAX_SIZE);
  const length = calls.lgetxattr(cString(path), cString(name), value, BigInt(MAX_SIZE));
  if (length >= 0) return value.slice(0, length);
  return isAbsent() ? undefined : throwErrno("lgetxattr", path);
}

/** Reads on another thread, because the file system may hang. Any failure yields an empty value. */
export async function peekAttribute(path: string, name: string): Promise<Uint8Array> {
  const [file, key] = [cString(path), cString(name)];
  const size = await calls.lgetxattrLater(file, key, null, 0n);
  if (size <= 0) return new Uint8Array();
  const value = new Uint8Array(size);
  return value.subarray(0, Math.max(0, await calls.lgetxattrLater(file, key, value, BigInt(size))));
}

/** Sets an attribute of an open file. */
export function writeAttribute(fd: number, name: string, value: Uint8Array): void {
  if (calls.fsetxattr(fd, cString(name), value.slice(), BigInt(value.length), 0) < 0) {
    throwErrno("fsetxattr", name);
  }
}

/** The SELinux label of a file, or "" if it has none. A symbolic link is followed. */
export async function labelOfFile(path: string): Promise<string> {
  const label = await peekAttribute(await Deno.realPath(path), "security.selinux");
  return new TextDecoder().decode(label).replace(/\0+$/, "");
}

/** Gives a file or link the SELinux label of another, if that has one and the policy permits it. */
export function copyLabel(from: string, to: string): void {
  const [name, value] = [cString("security.selinux"), new Uint8Array(4096)];
  const length = calls.lgetxattr(cString(from), name, value, BigInt(value.length));
  if (length > 0) calls.lsetxattr(cString(to), name, value, BigInt(length), 0);
}

/** Removes an attribute of an open file, if it has one. */
export function removeAttribute(fd: number, name: string): void {
  if (calls.fremovexattr(fd, cString(name)) < 0 && !isAbsent()) throwErrno("fremovexattr", name);
}
