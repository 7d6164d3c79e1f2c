/** Blocks the thread, which its timers cannot distinguish from a pause of the machine. */
export function standStill(milliseconds: number): void {
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, milliseconds);
}
