/** The parts that many messages share. */

/** Prefixes a message with the volume that it concerns. */
export function aboutVolume(volume: string, message: string): string {
  return `volume ${volume}: ${message}`;
}

/** Removes the prefix of {@link aboutVolume}, for a message that is embedded in another one. */
export function withoutVolume(volume: string, message: string): string {
  return message.replace(aboutVolume(volume, ""), "");
}

/** Appends the duration of an operation to its entry in the event log. */
export function withElapsed(text: string, milliseconds: number): string {
  return `${text} in ${(milliseconds / 1000).toFixed(1)} s`;
}
