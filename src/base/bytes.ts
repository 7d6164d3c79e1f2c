/** Compares byte arrays. */

/** Whether two arrays have the same content. It does not run in constant time, so pass no secrets. */
export function sameBytes(a: Uint8Array, b: ArrayLike<number>): boolean {
  return a.length === b.length && a.every((byte, index) => byte === b[index]);
}
