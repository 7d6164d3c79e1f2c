/**
 * The boolean parameters of fence agents. The agents' library stores a false flag as "0", and many
 * agents test only whether a flag is present, so `ssl_insecure=false` would switch it on.
 */
import { parseMetadata } from "../../resource/kinds/ocf_metadata.ts";

/** Whether the agents' library reads a value as true. */
export function isTrue(value = ""): boolean {
  return /^(1|yes|on|true)$/i.test(value);
}

/** Whether the agents' library reads a value as false. */
export function isFalse(value: string): boolean {
  return /^(0|no|off|false)$/i.test(value);
}

/** Agents accept a hyphen in place of each underscore. */
export function normalName(name: string): string {
  return name.replaceAll("-", "_");
}

/** Removes the false flags that the agent's metadata does not switch on by default. */
export function withoutFalseFlags(
  values: Readonly<Record<string, string>>,
  metadata: string,
): Record<string, string> {
  const flags = parseMetadata(metadata).parameters
    .filter((each) => each.isFlag && !isTrue(each.default)).map(({ name }) => normalName(name));
  return Object.fromEntries(
    Object.entries(values).filter(([name, value]) =>
      !(isFalse(value) && flags.includes(normalName(name)))
    ),
  );
}
