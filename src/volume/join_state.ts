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

/** Where the replica is. An empty cell of the table: the event changes nothing there. */
export type JoinState =
  /** Nothing is under way: it is a member, or outside. */
  | { readonly at: "out" }
  /** JOIN was sent to a member that lacks the present generation. */
  | { readonly at: "renewing"; readonly generation: string }
  /** JOIN was sent. `grow`: version on which a GROW was asked that is not settled; null: none. */
  | {
    readonly at: "joining";
    readonly replicaId: string;
    readonly generation: string;
    readonly grow: number | null;
  }
  /** JOINED came in this session: all is stable there. The `sole` mark is being cleared. */
  | { readonly at: "stable"; readonly replicaId: string; readonly grow: number | null }
  /** GROW was asked in the session in which JOINED came. */
  | { readonly at: "growing"; readonly replicaId: string; readonly grow: number }
  /** GROW was asked, and the session is lost. */
  | { readonly at: "doubt"; readonly replicaId: string; readonly grow: number };

/** What happens on the way. */
export type JoinEvent =
  /** JOIN is about to be sent, with this generation; `replicaId`: null to a member. */
  | { readonly type: "sent"; readonly replicaId: string | null; readonly generation: string }
  | { readonly type: "joined" }
  | { readonly type: "asked"; readonly version: number }
  /** The newest known-chosen record of the epoch. */
  | { readonly type: "record"; readonly version: number; readonly upToDate: readonly string[] }
  | { readonly type: "lost" }
  | { readonly type: "ended" };

type Steps<State> = {
  readonly [Event in JoinEvent as Event["type"]]?: (state: State, event: Event) => JoinState;
};

/** Nothing is under way. */
export const OUT: JoinState = { at: "out" };

const TABLE: { readonly [State in JoinState as State["at"]]: Steps<State> } = {
  out: { sent: (_, event) => sent(event, null) },
  renewing: { joined: () => OUT, lost: () => OUT, ended: () => OUT },
  joining: {
    joined: ({ replicaId, grow }) => ({ at: "stable", replicaId, grow }),
    record: (state, event) =>
      isSettled(state, event) ? { at: "renewing", generation: state.generation } : state,
    lost: doubted,
    ended: () => OUT,
  },
  stable: {
    sent: ({ grow }, event) => sent(event, grow),
    asked: ({ replicaId }, { version }) => ({ at: "growing", replicaId, grow: version }),
    record: settled,
    lost: doubted,
    ended: () => OUT,
  },
  growing: {
    sent: ({ grow }, event) => sent(event, grow),
    asked: ({ replicaId }, { version }) => ({ at: "growing", replicaId, grow: version }),
    record: settled,
    lost: doubted,
    ended: () => OUT,
  },
  doubt: {
    sent: ({ grow }, event) => sent(event, grow),
    record: settled,
    ended: () => OUT,
  },
};

/** Where the replica is after an event. */
export function stepJoin(state: JoinState, event: JoinEvent): JoinState {
  const steps = TABLE[state.at] as Steps<JoinState>;
  const step = steps[event.type] as ((state: JoinState, event: JoinEvent) => JoinState) | undefined;
  return step === undefined ? state : step(state, event);
}

/** The replica that counts for every write and FLUSH though it may be no member; null: none. */
export function countedIn(state: JoinState): string | null {
  return "replicaId" in state ? state.replicaId : null;
}

type Counted = Extract<JoinState, { readonly replicaId: string }>;
type Of<Type> = Extract<JoinEvent, { readonly type: Type }>;

function sent({ replicaId, generation }: Of<"sent">, grow: number | null): JoinState {
  return replicaId === null
    ? { at: "renewing", generation }
    : { at: "joining", replicaId, generation, grow };
}

/** A record above the version on which GROW was asked says whether it was chosen. */
function isSettled({ replicaId, grow }: Counted, { version, upToDate }: Of<"record">): boolean {
  return grow !== null && version > grow || upToDate.includes(replicaId);
}

function settled(state: Counted, event: Of<"record">): JoinState {
  return isSettled(state, event) ? OUT : state;
}

function doubted({ replicaId, grow }: Counted): JoinState {
  return grow === null ? OUT : { at: "doubt", replicaId, grow };
}
