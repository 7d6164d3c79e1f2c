/**
 * Decides the members of the DLM lockspace of a GFS2 file system. The volume orders the reports of all
 * nodes, so no further consensus is needed. `docs/internals/gfs2.md` gives the rules.
 *
 * The functions are generators of operations, so the simulation can delay each one, and can end the
 * agent between any two.
 *
 * @module
 */
import { type Board, type Entry, isLive, type View, viewText } from "./board.ts";
import { type Member, perform, type Steps } from "./lockspace_types.ts";

/** After anything but `unmounted`, the kernel's lockspace remains until the node is reset. */
export type Outcome = "unmounted" | "withdrawn" | "evicted";

/** Returns when this node may run mount(8). Its kernel must have no lockspace. */
export function* prepareMount(self: Member): Steps<void> {
  const own = self.number - 1;
  for (;;) {
    const { board, view } = yield* observe([]);
    // After a change of its number, the node's former mount is in another sector.
    const isOwn = (index: number) => board[index]?.node === self.node;
    const isFormer = (entry: Entry | null, index: number) => isLive(entry) && isOwn(index);
    if (view.some(isFormer) && (isOwn(own) || !isLive(view[own]))) {
      yield* report(self, view.map((it, index) => isFormer(it, index) ? ended(it!) : it));
      continue;
    }
    const peers = membersOf(board, view);
    // The kernel of a peer would otherwise send the messages for the former mount to the new one.
    const late = peers.filter(({ number }) =>
      board[number - 1]!.view.some((it, index) => isLive(it) && (index === own || isOwn(index)))
    );
    if (late.length > 0) {
      yield* perform("wait", { for: "reports", peers: late });
      continue;
    }
    if (yield* reachAll(peers)) return;
  }
}

/** Returns whether all these members accept a connection. If they do not, it waits first. */
function* reachAll(peers: readonly Member[]): Steps<boolean> {
  const silent: Member[] = [];
  for (const peer of peers) if (!(yield* perform("reaches", peer))) silent.push(peer);
  if (silent.length > 0) yield* perform("wait", { for: "network", peers: silent });
  return silent.length === 0;
}

/** Serves the lockspace that mount(8) is about to create. `id` is random. */
export function* serveNewMount(self: Member, id: string): Steps<Outcome> {
  while ((yield* perform("kernel")) === "absent") {
    if (yield* perform("isCancelled")) return "unmounted";
    yield* perform("wait", { for: "mount" });
  }
  return yield* serve(self, { mount: id, run: id }, []);
}

/**
 * Serves the lockspace of the previous agent process. The kernel does not reveal whether that process
 * started its last view, so the random `run` makes all members stop and start again. That process may
 * also have reported an unmount that the kernel is still completing.
 */
export function* serveAdoptedMount(self: Member, run: string): Steps<Outcome> {
  const own = self.number - 1;
  const view = (yield* perform("readBoard"))[own]?.view ?? [];
  const entry = view[own];
  if (isLive(entry)) return yield* serve(self, { mount: entry.mount, run }, view);
  const kernel = yield* perform("kernel");
  return kernel === "absent" || kernel === "leaving" ? "unmounted" : "evicted";
}

/** `prepared` is the view whose members the kernel has, and is empty for a new mount. */
function* serve(self: Member, entry: Entry, prepared: View): Steps<Outcome> {
  const own = self.number - 1;
  let [isJoined, isRunning] = [prepared.length > 0, false];
  for (;;) {
    const kernel = yield* perform("kernel");
    // Writes may still be under way, so only an eviction may end this mount.
    if (kernel === "withdrawn") return "withdrawn";
    if (kernel !== "present" || !isJoined && (yield* perform("isCancelled"))) {
      if (kernel !== "absent") yield* leave(kernel === "leaving");
      if (prepared.length > 0) yield* report(self, prepared.with(own, ended(entry)));
      return "unmounted";
    }
    const { board, view: seen } = yield* observe(prepared);
    if (seen[own]?.mount === entry.mount && !isLive(seen[own])) return "evicted";
    const view = seen.with(own, entry);
    const members = membersOf(board, view, self);
    if (viewText(view) !== viewText(prepared)) {
      const added = members.filter((each) => !stays(each, view, prepared));
      // A join cannot be undone, and blocks all members until they reach each other. After the
      // report, a test connection could replace that of the DLM.
      if (!(yield* reachAll(added.filter((each) => each !== self)))) continue;
      yield* prepare(members, added);
      [prepared, isRunning] = [view, false];
    }
    const late = members.filter(({ number }) =>
      viewText(board[number - 1]?.view ?? []) !== viewText(view)
    );
    // Its own report must be in the same read, or two first mounts could each start alone.
    if (late.includes(self)) yield* report(self, view);
    else if (isRunning) {
      yield* perform("wait", { for: "change", peers: members.filter((each) => each !== self) });
    } else if (late.length > 0) yield* perform("wait", { for: "reports", peers: late });
    else {
      yield* perform("start");
      if (!isJoined) yield* perform("acknowledge", true);
      isJoined = isRunning = true;
    }
  }
}

/** Reads the board, and determines which of its mounts have ended. */
function* observe(known: View): Steps<{ readonly board: Board; readonly view: View }> {
  const board = yield* perform("readBoard");
  // In the opposite order, the answer could be older than a mount that the board shows.
  const writers = yield* perform("writers");
  // An evicted node may be admitted again, which does not bring its mount back.
  const entries = [known, ...board.map((each) => each?.view ?? [])].flat();
  const over = new Set(entries.flatMap((each) => each?.run === null ? [each.mount] : []));
  const view = board.map((each, index) => {
    const entry = each?.view[index] ?? null;
    return entry && (over.has(entry.mount) || !writers.includes(each!.node)) ? ended(entry) : entry;
  });
  return { board, view };
}

function stays({ number }: Member, view: View, before: View): boolean {
  return isLive(before[number - 1]) && before[number - 1]!.mount === view[number - 1]!.mount;
}

function* prepare(members: readonly Member[], added: readonly Member[]): Steps<void> {
  const kept = members.filter((each) => !added.includes(each));
  yield* perform("stop");
  yield* perform("keepMembers", kept.map(({ number }) => number));
  for (const member of added) yield* perform("addMember", member);
}

function* leave(isUnmount: boolean): Steps<void> {
  yield* perform("stop");
  yield* perform("keepMembers", []);
  yield* perform("acknowledge", isUnmount);
}

function report({ node, address }: Member, view: View): Steps<void> {
  return perform("writeReport", { node, address, view });
}

function membersOf(board: Board, view: View, self?: Member): Member[] {
  return view.flatMap((entry, index) => {
    if (!isLive(entry)) return [];
    if (index + 1 === self?.number) return [self];
    const { node, address } = board[index]!;
    return [{ number: index + 1, node, address }];
  });
}

function ended({ mount }: Entry): Entry {
  return { mount, run: null };
}
