/** Describes what a push or a resize is about to apply. */
import type { ConfigStatus } from "../status/types.ts";

/** Lists the differences between the running configuration and the file. */
export function differenceLines(config: ConfigStatus): string[] {
  const { live, restart, refused } = config;
  if (live.length + restart.length + refused.length === 0) {
    return ["The configuration file matches the running configuration"];
  }
  return [
    "The configuration file differs from the running configuration:",
    ...live.map((line) => `  ${line}`),
    ...restart.map((line) => `  ${line} (requires an agent restart)`),
    ...refused.map((line) => `  ${line} (cannot be pushed)`),
  ];
}
