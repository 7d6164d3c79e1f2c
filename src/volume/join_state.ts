/**
 * The pure state machine that tracks a replica while it joins the in-sync set.
 *
 * The replica counts as a member from just before JOIN is sent: no write or FLUSH is acknowledged
 * without it. It stops counting when the session is lost, unless GROW has been requested. A GROW
 * can be chosen at any time, regardless of the connection, so from then on only a record decides.
 *
 * | state | JOIN sent | JOINED | GROW asked | record that settles it | session lost | epoch ended |
 * | --- | --- | --- | --- | --- | --- | --- |
 * | out | joining, or renewing a member | | | | | |
 * | renewing | | out | | | out | out |
 * | joining | | stable | | renewing | out, or doubt | out |
 * | stable | joining | | growing | out | out, or doubt | out |
 * | growing | joining | | growing | out | doubt | out |
 * | doubt | joining | | | out | | out |
 */

/** The states in the table above. An empty cell means that the event does not change the state. */
export type JoinState =
  /** No join is in progress. The replica may or may not be in the in-sync set. */
  | { readonly at: "out" }
  /** JOIN was sent to a member that does not have the current generation. */
  | { readonly at: "renewing"; readonly generation: string }
  /**
   * JOIN was sent. `grow` is the record version of an earlier GROW whose outcome is unknown, or
   * null.
   */
  | {
    readonly at: "joining";
    readonly replicaId: string;
    readonly generation: string;
    readonly grow: number | null;
  }
  /**
   * JOINED was received in this session, so the peer's data is durable. The `sole` mark is being
   * cleared.
   */
  | { readonly at: "stable"; readonly replicaId: string; readonly grow: number | null }
  /** GROW was requested, and the session in which JOINED was received is still open. */
  | { readonly at: "growing"; readonly replicaId: string; readonly grow: number }
  /** GROW was requested, and the session was lost before the outcome was known. */
  | { readonly at: "doubt"; readonly replicaId: string; readonly grow: number };

export type JoinEvent =
  /**
   * JOIN is about to be sent with this generation. `replicaId` is null if the peer is already a
   * member.
   */
  | { readonly type: "sent"; readonly replicaId: string | null; readonly generation: string }
  | { readonly type: "joined" }
  | { readonly type: "asked"; readonly version: number }
  /** The latest record of this epoch that is known to be chosen. */
  | { readonly type: "record"; readonly version: number; readonly upToDate: readonly string[] }
  | { readonly type: "lost" }
  | { readonly type: "ended" };

type Steps<State> = {
  readonly [Event in JoinEvent as Event["type"]]?: (state: State, event: Event) => JoinState;
};

/** The initial state, in which no join is in progress. */
export const OUT: JoinState = { at: "out" };

const TABLE: { readonly [State in JoinState as State["at"]]: Steps<State> } = {
  out: { sent: (_, event) => sent(event, null) },
  renewing: { joined: () => OUT, lost: () => OUT, ended: () => OUT },
  joining: {
    joined: ({ replicaId, grow }) => ({ at: "stable", replicaId, grow }),
    record: (state, event) =>
      isSettled(state, event) ? { at: "renewing", generation: state.generation } : state,
    lost: afterLostSession,
    ended: () => OUT,
  },
  stable: {
    sent: ({ grow }, event) => sent(event, grow),
    asked: ({ replicaId }, { version }) => ({ at: "growing", replicaId, grow: version }),
    record: settled,
    lost: afterLostSession,
    ended: () => OUT,
  },
  growing: {
    sent: ({ grow }, event) => sent(event, grow),
    asked: ({ replicaId }, { version }) => ({ at: "growing", replicaId, grow: version }),
    record: settled,
    lost: afterLostSession,
    ended: () => OUT,
  },
  doubt: {
    sent: ({ grow }, event) => sent(event, grow),
    record: settled,
    ended: () => OUT,
  },
};

/** Returns the state after an event. */
export function stepJoin(state: JoinState, event: JoinEvent): JoinState {
  const steps = TABLE[state.at] as Steps<JoinState>;
  const step = steps[event.type] as ((state: JoinState, event: JoinEvent) => JoinState) | undefined;
  return step === undefined ? state : step(state, event);
}

/**
 * The id of the joining replica, or null. Writes and flushes wait for it as if it were a member.
 */
export function joiningReplica(state: JoinState): string | null {
  return "replicaId" in state ? state.replicaId : null;
}

type Counted = Extract<JoinState, { readonly replicaId: string }>;
type Of<Type> = Extract<JoinEvent, { readonly type: Type }>;

function sent({ replicaId, generation }: Of<"sent">, grow: number | null): JoinState {
  return replicaId === null
    ? { at: "renewing", generation }
    : { at: "joining", replicaId, generation, grow };
}

/**
 * Whether a record shows the outcome: it lists the replica, or is newer than the version that GROW
 * was based on.
 */
function isSettled({ replicaId, grow }: Counted, { version, upToDate }: Of<"record">): boolean {
  return grow !== null && version > grow || upToDate.includes(replicaId);
}

function settled(state: Counted, event: Of<"record">): JoinState {
  return isSettled(state, event) ? OUT : state;
}

function afterLostSession({ replicaId, grow }: Counted): JoinState {
  return grow === null ? OUT : { at: "doubt", replicaId, grow };
}
