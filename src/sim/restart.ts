/** A restart in place, as the daemon does it, and a voter of the first release, which knows of none. */
import { sameRun } from "../cluster/protocol/ballot.ts";
import type { Frame } from "../cluster/protocol/messages.ts";
import type { Agent } from "./agent.ts";

/** So long, in milliseconds, volumes may take to become Secondary. */
const PARK = 1000;

/** Asks for the hold, parks the volumes, ends the run; `ended` is called unless that is refused. */
export function restartInPlace(agent: Agent, ended: () => void): void {
  const { machine } = agent;
  const { world } = machine;
  const endAfter = (delay: number) =>
    world.schedule.after(delay, () => {
      if (machine.agent !== agent) return;
      machine.guards.orphan(true);
      machine.kill(false);
      ended();
    });
  const park = (error: string | null) => {
    world.say("sim", () => `... hold: ${error ?? "done"}`);
    if (error !== null) return;
    for (const group of agent.groups.values()) group.close();
    const open = new Set(
      [...agent.volumes.values()].filter(({ config }) =>
        !agent.state.replicas.get(config.name)?.sole
      ),
    );
    endAfter(open.size === 0 ? 0 : PARK);
    for (const volume of open) {
      volume.demote(false, () =>
        volume.close(() => {
          if (open.delete(volume) && open.size === 0) endAfter(0);
        }));
    }
  };
  machine.onMain(() => agent.command({ type: "hold" }, park));
}

/** A frame without what the first release neither reads nor writes. */
export function withoutHolds(frame: Frame): Frame {
  if (frame.body.type !== "HEARTBEAT") return frame;
  const { hold: _hold, ...body } = frame.body;
  const grants = Object.entries(body.grants).map((
    [group, { window: _window, ...grant }],
  ) => [group, grant]);
  return { ...frame, body: { ...body, grants: Object.fromEntries(grants) } };
}

/** Lets the first release's voter take a frame: its window is that of the run which it granted last. */
export function receiveAsReleased(agent: Agent, link: number, frame: Frame): void {
  const { body } = frame;
  const { granted, windows } = agent.state.acceptor;
  const takes = body.type === "PREPARE"
    ? body.takes
    : body.type === "ACCEPT" && body.proposal.takes;
  const group = "register" in body ? body.register.slice("group:".length) : "";
  const isForgotten = takes && takes.node !== frame.node &&
    !sameRun(granted.get(group)?.grant, takes);
  const end = isForgotten ? windows.get(group)?.get(takes.node) : undefined;
  if (isForgotten) windows.get(group)?.delete(takes.node);
  agent.dispatch({ type: "frame", link, frame: withoutHolds(frame) });
  if (isForgotten && end !== undefined) windows.get(group)?.set(takes.node, end);
}
