/** Lets a checker see the calls between production objects, which have no hooks for that. */
import { BLOCK_BYTES } from "../../volume/disk/layout.ts";
import type { VolumeIo } from "../../volume/types.ts";
import { intended } from "../hardware/block_values.ts";

/** Receives the arguments of a method, just before the method runs. */
export type Listener<Method> = Method extends (...all: infer All) => unknown
  ? (...all: All) => unknown
  : never;

type Call = (...all: unknown[]) => unknown;

/** Adds a listener to a method of this object. */
export function tap<T, Name extends keyof T>(
  target: T,
  name: Name,
  listen: Listener<T[Name]>,
): void {
  const method = target[name] as Call;
  (target[name] as Call) = (...all) => {
    (listen as Call)(...all);
    return method.apply(target, all);
  };
}

/** Returns a view of an object with listeners. The object itself is unchanged. */
export function tapped<T extends object>(
  target: T,
  listeners: { readonly [Name in keyof T]?: Listener<T[Name]> },
): T {
  return new Proxy(target, {
    get(_, name) {
      const member = target[name as keyof T];
      if (typeof member !== "function") return member;
      return (...all: unknown[]) => {
        (listeners[name as keyof T] as Call | undefined)?.(...all);
        return member.apply(target, all);
      };
    },
  });
}

/** Returns a view that reports each write and zeroing. `buffer` returns the values in a buffer. */
export function tappedWrites(
  io: VolumeIo,
  buffer: (handle: number) => ArrayLike<number>,
  listen: (tag: number, first: number, values: Int32Array) => void,
): VolumeIo {
  const zeroes = (bytes: number) => new Int32Array(Math.ceil(bytes / BLOCK_BYTES));
  return tapped(io, {
    write(tag, offset, length, handle, at) {
      const values = zeroes(length).map((_, i) => intended(buffer(handle)[at / BLOCK_BYTES + i]!));
      listen(tag, offset / BLOCK_BYTES, values);
    },
    zero: (tag, offset, length) => listen(tag, offset / BLOCK_BYTES, zeroes(length)),
  });
}
