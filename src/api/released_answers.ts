/** Decodes the answers of agents up to 0.3.0, by adding the facts that they report only as text. */
import type { Cause } from "../base/causes.ts";
import {
  releasedCause,
  releasedChange,
  releasedObjection,
  releasedPromotion,
} from "../base/released_text.ts";
import type { ConfigStatus, GroupStatus, StatusDocument, VolumeStatus } from "../status/types.ts";

export { isUnknownRequest, redactReleasedChange } from "../base/released_text.ts";

/** Decodes the answer to a request for `path`. */
export function decodeAnswer(path: string, answer: unknown): unknown {
  if (path === "/v1/config") return decodeConfig(answer as ConfigStatus);
  return path === "/v1/status" ? decodeStatus(answer as StatusDocument) : answer;
}

/**
 * Adds the facts that commands use, and those from which they compute the health for an agent that
 * reports none. Such an agent has no findings, snapshots or virtual machines.
 */
export function decodeStatus(document: StatusDocument): StatusDocument {
  const { config, groups, volumes, stateDirectory: text } = document;
  if (config?.changes !== undefined) return document;
  return {
    ...(text && { stateFault: { cause: causeIn("state-directory", text), text } }),
    ...document,
    ...(config && { config: decodeConfig(config) }),
    ...(groups && { groups: groups.map(decodeGroup) }),
    ...(volumes && { volumes: volumes.map(decodeVolume) }),
  };
}

function decodeConfig(config: ConfigStatus): ConfigStatus {
  const { live = [], restart = [], refused = [] } = config;
  const changes = config.changes ?? {
    live: live.map(releasedChange),
    restart: restart.map(releasedChange),
    refused: refused.map(releasedChange),
  };
  return { ...config, changes };
}

function decodeGroup(group: GroupStatus): GroupStatus {
  const promotion = releasedPromotion(group.reason ?? "");
  const candidates = group.candidates?.map((each) => {
    const objection = releasedObjection(each.against ?? "");
    return { ...each, ...(objection && { objection }) };
  });
  return { ...group, ...(promotion && { promotion }), ...(candidates && { candidates }) };
}

function decodeVolume(volume: VolumeStatus): VolumeStatus {
  const { failure } = volume;
  return failure === undefined
    ? volume
    : { ...volume, failureCause: causeIn("disk-failed", failure) };
}

function causeIn(code: string, text: string): Cause {
  return releasedCause(code, text) ?? "unknown";
}
