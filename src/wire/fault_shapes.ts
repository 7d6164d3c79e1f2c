/**
 * The findings and bans in a heartbeat. Versions up to 0.3.0 neither send nor read their causes and
 * values, so this module translates in both directions.
 */
import { type Cause, knownCause } from "../base/causes.ts";
import { releasedCause, releasedRestart, releasedValues } from "../base/released_text.ts";
import type { Finding } from "../protocol/config_hints.ts";
import type { GroupFailure, Heartbeat } from "../protocol/messages.ts";
import { count, flag, list, name, object, optional, type Shape, text, TEXT_MAX } from "./shape.ts";

const phrase = text(0, TEXT_MAX);

/** A cause that only a newer agent knows becomes `unknown`. */
export const cause: Shape<Cause> = (value, path) => knownCause(name(value, path));

const sentFinding = object({
  code: name,
  name: phrase,
  detail: phrase,
  cause: optional(cause),
  values: optional(list(phrase)),
  output: optional(list(phrase)),
}, "drop");

/** Validates a finding, and adds the facts that a released agent sends only as text. */
export const finding: Shape<Finding> = (value, path) => {
  const sent = sentFinding(value, path);
  const { code, detail } = sent;
  if (sent.cause !== undefined || sent.values !== undefined) return sent;
  if (code === "restart-required" && sent.name === "") {
    return { ...sent, name: releasedRestart(detail) };
  }
  const [cause, values] = [releasedCause(code, detail), releasedValues(code, detail)];
  return { ...sent, ...(cause && { cause }), ...(values && { values }) };
};

const sentFailure = object({
  reason: phrase,
  cause: optional(phrase),
  code: optional(cause),
  output: optional(list(phrase)),
  count,
  againIn: optional(count),
  retryIn: optional(count),
  servedFor: optional(count),
  lastTurn: optional(count),
  latest: optional(phrase),
  released: optional(flag),
}, "drop");

/** Validates a ban, and adds the code that a released agent does not send. */
export const groupFailure: Shape<GroupFailure> = (value, path) => {
  const sent = sentFailure(value, path);
  const code = sent.code ?? releasedCause("group-failed", sent.reason);
  return { ...sent, ...(code && { code }) };
};

/** Adds `unreadyCauses` to the heartbeat of a released agent. */
export function withUnreadyCauses(sent: Heartbeat): Heartbeat {
  if (sent.unready === undefined || sent.unreadyCauses !== undefined) return sent;
  const causes = Object.entries(sent.unready)
    .map(([key, text]) => [key, releasedCause("group-unready", text)]).filter(([, cause]) => cause);
  return causes.length === 0 ? sent : { ...sent, unreadyCauses: Object.fromEntries(causes) };
}

/** Without such words, a released agent advises replacing the disk of an intact replica. */
const RELEASED_WORDS: Partial<Record<Cause, string>> = {
  "disk-locked": "the disk is in use by another process",
  "disk-in-use": "the disk is in use",
  "disk-denied": "permission to open the disk was denied",
  "no-direct-io": "the disk does not support direct I/O",
  "port-taken": "a port is taken (EADDRINUSE)",
  "bad-address": "socket error",
  "out-of-resources": "a limit was reached (ENOMEM or EMFILE)",
  "bug": "the I/O thread crashed",
};

/** Shortens the text of a finding so that a released agent still recognizes an intact replica. */
export function fittedDetail({ code, cause = "unknown", detail }: Finding, room: number): string {
  const cut = (text: string) => text.length <= room ? text : `${text.slice(0, room - 1)}…`;
  const words = code === "disk-failed" && RELEASED_WORDS[cause];
  const isLost = words && releasedCause(code, cut(detail)) !== cause;
  return cut(isLost ? `${words}: ${detail}` : detail);
}
