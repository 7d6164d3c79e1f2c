/**
 * Encrypts objects and authenticates manifests on the sending node. Manifests stay readable, and an
 * encrypted object ends with a plain checksum, so that a receiver can list, verify and delete backups
 * without the key. docs/internals/volumes.md specifies the format.
 */
import { Buffer } from "node:buffer";
import { createCipheriv, createDecipheriv, createHmac, hkdfSync, randomBytes } from "node:crypto";
import { crc32 } from "node:zlib";
import { concat, encode, NOTHING, uint32 } from "../wire/link_messages.ts";
import { BackupError, SUM_BYTES, sumOf } from "./patch.ts";

const CIPHER = "chacha20-poly1305";
const [KEY_BYTES, NONCE_BYTES, TAG_BYTES, CRC_BYTES] = [32, 12, 16, 4];
/** A signed manifest begins with `{"mac":"HEX",` in place of `{`. */
const SIGNATURE_BYTES = '{"mac":"",'.length + 2 * SUM_BYTES;

/** The keys of a repository, which are all derived from one secret. */
export class BackupKey {
  /** Identifies the key without revealing it. */
  readonly fingerprint: string;
  readonly #keys: Readonly<Record<"data" | "name" | "manifest", Uint8Array>>;

  constructor(secret: Uint8Array) {
    const derive = (use: string) =>
      new Uint8Array(hkdfSync("sha256", secret, NOTHING, `bascule backup ${use}`, KEY_BYTES));
    this.fingerprint = derive("fingerprint").subarray(0, 8).toHex();
    this.#keys = { data: derive("data"), name: derive("name"), manifest: derive("manifest") };
  }

  /** Reads a key file. It ignores spacing and case, because the key may be typed from paper. */
  static parse(text: string, path: string): BackupKey {
    const digits = text.replace(/#.*|\s/g, "");
    if (/^[0-9a-f]{64}$/i.test(digits)) return new BackupKey(Uint8Array.fromHex(digits));
    throw new BackupError(
      `${path} is not a backup key, which has 64 hexadecimal digits. "bascule backup key" creates one`,
    );
  }

  /** The content of a key file with a new random key. */
  static generate(): string {
    const secret = randomBytes(KEY_BYTES);
    return `# bascule backup key ${new BackupKey(secret).fingerprint}. ` +
      `Keep a copy outside of the cluster.\n${secret.toHex().match(/.{8}/g)!.join(" ")}\n`;
  }

  /** The name of the object whose patch has this SHA-256. It does not reveal known content. */
  nameOf(sum: string): string {
    return createHmac("sha256", this.#keys.name).update(sum).digest("hex");
  }

  /** Encrypts a compressed patch, so that it is valid only under this name. */
  seal(name: string, packed: Uint8Array): Uint8Array {
    const nonce = randomBytes(NONCE_BYTES);
    const cipher = createCipheriv(CIPHER, this.#keys.data, nonce, { authTagLength: TAG_BYTES })
      .setAAD(encode(name), { plaintextLength: packed.length });
    const sealed = concat(
      nonce,
      cipher.update(packed),
      cipher.final(),
      cipher.getAuthTag(),
      uint32(0),
    );
    sealed.set(checksumOf(name, sealed), sealed.length - CRC_BYTES);
    return sealed;
  }

  /** Returns the compressed patch, or null if the object is not authentic. */
  unseal(name: string, sealed: Uint8Array): Uint8Array | null {
    const tagAt = -TAG_BYTES - CRC_BYTES;
    const [nonce, data] = [sealed.subarray(0, NONCE_BYTES), sealed.subarray(NONCE_BYTES, tagAt)];
    try {
      const cipher = createDecipheriv(CIPHER, this.#keys.data, nonce, { authTagLength: TAG_BYTES })
        .setAAD(encode(name), { plaintextLength: data.length })
        .setAuthTag(sealed.subarray(tagAt, -CRC_BYTES));
      const packed = cipher.update(data);
      cipher.final();
      return packed;
    } catch {
      return null;
    }
  }

  /** Adds a signature to the file of a manifest, which remains a valid manifest. */
  sign(manifest: Uint8Array): Uint8Array {
    const signed = concat(
      this.#signatureOf(manifest.subarray(1, -SUM_BYTES)),
      manifest.subarray(1),
    );
    signed.set(
      Uint8Array.fromHex(sumOf(signed.subarray(0, -SUM_BYTES))),
      signed.length - SUM_BYTES,
    );
    return signed;
  }

  /** Whether the file of a manifest was signed with this key. */
  hasSigned(manifest: Uint8Array): boolean {
    const expected = this.#signatureOf(manifest.subarray(SIGNATURE_BYTES, -SUM_BYTES));
    // Compare hashes of the signatures, so that the duration of the comparison reveals nothing
    // about the correct one.
    return sumOf(expected) === sumOf(manifest.subarray(0, SIGNATURE_BYTES));
  }

  #signatureOf(content: Uint8Array): Uint8Array {
    const mac = createHmac("sha256", this.#keys.manifest).update(content).digest("hex");
    return encode(`{"mac":"${mac}",`);
  }
}

/** Detects accidental damage to an encrypted object without the key. */
export function hasValidChecksum(name: string, sealed: Uint8Array): boolean {
  return Buffer.compare(checksumOf(name, sealed), sealed.subarray(-CRC_BYTES)) === 0;
}

function checksumOf(name: string, sealed: Uint8Array): Uint8Array {
  return uint32(crc32(sealed.subarray(0, -CRC_BYTES), crc32(name)));
}
