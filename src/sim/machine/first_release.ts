/** Simulates a voter of the first release, which does not support restarts in place. */
import { sameIncarnation } from "../../protocol/ballot.ts";
import type { Frame } from "../../protocol/messages.ts";
import type { Core } from "./host.ts";

/** Removes the heartbeat fields that the first release does not know. */
export function withoutHolds(frame: Frame): Frame {
  if (frame.body.type !== "HEARTBEAT") return frame;
  const { hold: _hold, timing: _timing, ...body } = frame.body;
  const grants = Object.entries(body.grants).map((
    [group, { window: _window, ...grant }],
  ) => [group, grant]);
  return { ...frame, body: { ...body, grants: Object.fromEntries(grants) } };
}

/**
 * Delivers a frame as the first release would process it. That release enforces a lease window only
 * for the incarnation to which it last granted the lease.
 */
export function receiveAsReleased(agent: Core, link: number, frame: Frame): void {
  const { body } = frame;
  const { granted, windows } = agent.state.acceptor;
  const takes = body.type === "PREPARE"
    ? body.takes
    : body.type === "ACCEPT" && body.proposal.takes;
  const group = "register" in body ? body.register.slice("group:".length) : "";
  const isForgotten = takes && takes.node !== frame.node &&
    !sameIncarnation(granted.get(group)?.grant, takes);
  const end = isForgotten ? windows.get(group)?.get(takes.node) : undefined;
  if (isForgotten) windows.get(group)?.delete(takes.node);
  agent.dispatch({ type: "frame", link, frame: withoutHolds(frame) });
  if (isForgotten && end !== undefined) windows.get(group)?.set(takes.node, end);
}
