/**
 * Recovers facts from the messages of versions up to 0.3.0, which send them only as text. The patterns
 * describe those releases, so they never change. Only the decoders that `tests/tidy_test.ts` lists may
 * import this module. A text that matches nothing, perhaps because it was shortened, has no known cause.
 */
import type { Cause } from "./causes.ts";

type Patterns = readonly (readonly [RegExp, Cause])[];

const PORT_TAKEN = [/EADDRINUSE|port \d+ on \S+ is already in use/, "port-taken"] as const;

/** By the code of a problem. The first match counts. */
const PATTERNS: ReadonlyMap<string, Patterns> = new Map<string, Patterns>([
  ["disk-failed", [
    PORT_TAKEN,
    [/\b(EMFILE|ENFILE|ENOMEM|ENOBUFS)\b/, "out-of-resources"],
    [/^(socket|setsockopt|bind|listen)\b/, "bad-address"],
    [/ is in use by another process/, "disk-locked"],
    [/ is in use\b/, "disk-in-use"],
    [/^permission to open /, "disk-denied"],
    [/ direct I\/O\b/, "no-direct-io"],
    [/^the I\/O thread crashed|\n +at /, "bug"],
    [/\(errno \d+\)|: I\/O error|\bEIO\b/, "disk-io"],
    [/^the I\/O thread (cannot stop|is blocked)/, "disk-hung"],
    [/ does not exist/, "disk-missing"],
    [/holds no metadata|superblocks are damaged|is truncated|bytes, but volume/, "disk-unusable"],
  ]],
  ["disk-file-lost", [[/ was replaced$/, "file-replaced"], [/ was deleted$/, "file-deleted"]]],
  ["snapshot-store-failed", [[/ is locked by process/, "locked-after-exit"]]],
  ["split-brain", [[/^discarded$/, "discarded"]]],
  ["replication-down", [[/:\d+ /, "dial-failed"]]],
  ["state-directory", [
    [/was DELETED/, "state-deleted"],
    [/IS FULL/, "state-full"],
    [/CANNOT BE WRITTEN/, "state-unwritable"],
  ]],
  ["resource-failed", [[/^unclean /, "unclean-stop"]]],
  ["guest-data-at-risk", [
    [/^(\S+: )?disk /, "guest-disks-differ"],
    [/^(\S+: )?blank firmware state/, "firmware-blank"],
    [/ cannot be saved/, "firmware-unsaved"],
  ]],
  ["group-failed", [[/^it did not stop in order$/, "unclean-stop"], PORT_TAKEN]],
  ["group-unready", [PORT_TAKEN]],
]);

/** Returns the cause that the message of a problem with this code shows, if any. */
export function releasedCause(code: string, text: string): Cause | undefined {
  return PATTERNS.get(code)?.find(([pattern]) => pattern.test(text))?.[1];
}

/** Returns the `values` of a finding, if findings with this code have any. */
export function releasedValues(code: string, detail: string): string[] | undefined {
  const words = detail.split(" ");
  switch (code) {
    case "link-down":
    case "link-mtu":
    case "link-slow":
    case "link-dependent":
      return words;
    case "link-lossy":
      return [...detail.matchAll(/(\S+)=(\d+)/g)].flatMap((match) => match.slice(1));
    case "resource-failed":
      return [words.slice(1).join(" ")];
    case "resource-unstable":
      return [words.slice(1).join(" "), words[0]!];
    case "guest-data-at-risk":
      return detail.split(": ", 1);
    case "rollback-unfinished":
    case "attachment-unresponsive":
    case "resync-running":
      return [detail];
    default:
      return undefined;
  }
}

/** Returns the facts in the line of a configuration change, even if its values were removed. */
export function releasedChange(line: string) {
  const brief = line.replace(/ was .*$/s, " changes");
  const [, section = "", path, rest = ""] = /^(\w+)\.(\S+) (.*)/s.exec(line) ?? [];
  if (path === undefined) return { kind: "other", section, brief } as const;
  if (/^is (new|removed|taken out)/.test(rest)) {
    const kind = rest.startsWith("is new") ? "added" : "removed";
    return { kind, section, name: path, brief } as const;
  }
  const parts = path.split(".");
  const key = parts.pop()!.replace(/_([a-z])/g, (_, letter) => letter.toUpperCase());
  return {
    ...{ kind: "changed", section, key, brief } as const,
    ...(parts.length > 0 && { name: parts.join(".") }),
    ...(rest.startsWith("was not set") && { wasUnset: true } as const),
  };
}

/** Removes the values from a logged change. This version hides secrets before it formats a change. */
export function redactReleasedChange(line: string): string {
  return line.replace(/ was .*, becomes .*/, " changes");
}

/** Returns the kind of restart for an agent whose finding has only the line of a change. */
export function releasedRestart(line: string): "in-place" | "switchover" {
  const stopsGroup = /^groups\.\S+( is (removed|taken out)|\.(resources|candidates) )/.test(line);
  return stopsGroup ? "switchover" : "in-place";
}

/** Returns the facts in the reason why a node cannot run a group, as far as commands need them. */
export function releasedObjection(against: string) {
  if (/\((together|never)_with\)$/.test(against)) return { code: "constraint" } as const;
  const [, check] = /^fails the required check (.*)/.exec(against) ?? [];
  return check === undefined ? undefined : { code: "check-failed", check } as const;
}

/** Returns the forced promotion that the text of a placement decision suggests, if any. */
export function releasedPromotion(text: string) {
  const [, volume] = /bascule volume promote (\S+)/.exec(text) ?? [];
  const holders = [...text.matchAll(/To continue with the data on (\S+), run/g)].map((it) =>
    it[1]!
  );
  return volume === undefined ? undefined : { volume, ...(holders.length > 0 && { holders }) };
}

/** Whether an agent or the receiver of a copy has refused a request because it does not know its type. */
export function isUnknownRequest(error: string): boolean {
  return /^command\.type|the request \w+ is not supported/.test(error);
}
