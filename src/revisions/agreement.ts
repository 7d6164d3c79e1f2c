/**
 * How the agents give a revision the same number on all nodes. They exchange only numbers and hashes,
 * and each records the files that it has itself.
 *
 * A configuration gets a number when it has become the cluster's, which takes a quorum. Some member of
 * the next quorum therefore knows that number. If it has crashed before recording it, or if a command
 * has numbered a copy that reached only some nodes, two revisions can get the same number. The one of
 * lower rank then gives it up.
 */
import type { RevisionEntry, RevisionHint } from "../protocol/config_hints.ts";
import { digestOf, type Revision, type RevisionFile, shortHash } from "./revision.ts";

/** This keeps the heartbeats short. A node with more scripts catches up with the next `apply`. */
const SCRIPTS_STATED = 24;

/** What an agent knows about the cluster. */
export interface Surroundings {
  /** The hash of the configuration that the agent runs. */
  readonly running: string;
  /** Whether that is the cluster's configuration. */
  readonly isAgreed: boolean;
  /** The reachable nodes. */
  readonly peers: readonly { readonly running: string; readonly hint?: RevisionHint | undefined }[];
}

/** The marks of the present scripts, or undefined if they have not been read. */
export type Marks = readonly string[] | undefined;

/** A change of the local history. */
export interface Amendment {
  readonly action: "record" | "withdraw";
  readonly number: number;
}

/** A revision as other nodes see it. */
export function entryOf({ number, hash, isApplied, author, time }: Revision): RevisionEntry {
  const rank = !isApplied ? 0 : author === undefined ? 1 : 2;
  return { number, hash: shortHash(hash), rank, time: Math.floor(time / 1000) };
}

/**
 * Orders the claims to one number, the strongest first. All nodes reach the same result. The earlier
 * of two applied revisions wins, because a new node of version 0.4.0 began to count at 1.
 */
export function byClaim(one: RevisionEntry, other: RevisionEntry): number {
  const byTime = one.rank > 0 ? one.time - other.time : other.time - one.time;
  return other.rank - one.rank || byTime ||
    Number(other.hash > one.hash) - Number(other.hash < one.hash);
}

/** Identifies the scripts of a node in a heartbeat. */
export function scriptMarks(files: readonly RevisionFile[]): string[] {
  return files.filter(({ isStored }) => isStored).map(({ path, digest }) => markOf(path + digest));
}

function markOf(text: string): string {
  return digestOf(new TextEncoder().encode(text)).slice(0, 8);
}

/** The revisions of one node, the newest first, prepared for comparisons with other nodes. */
export class RevisionIndex {
  readonly digest: string;
  readonly #entries: readonly RevisionEntry[];

  constructor(revisions: readonly Revision[]) {
    this.#entries = revisions.map(entryOf);
    this.digest = markOf(this.#entries.map((it) => [it.number, it.hash, it.rank > 0]).join());
  }

  /** Whether a peer has the current configuration under another number, so that scripts matter. */
  comparesScripts(peers: Surroundings["peers"]): boolean {
    const own = currentOf(this.#entries);
    return peers.flatMap(({ hint }) => currentOf(hint?.entries ?? []) ?? [])
      .some(({ number, hash }) => hash === own?.hash && number !== own.number);
  }

  /** The digest, and while another history differs, the newest, the current and one more entry. */
  hint(peers: Surroundings["peers"], scripts: Marks, turn: number): RevisionHint {
    const [{ digest }, all] = [this, this.#entries];
    if (peers.every(({ hint }) => hint === undefined || hint.digest === digest)) return { digest };
    const entries = all.filter((each, index) =>
      index === 0 || each === currentOf(all) || index === turn % all.length
    );
    return { digest, entries, ...(scripts && { scripts: scripts.slice(0, SCRIPTS_STATED) }) };
  }

  /** The next change that brings this history in line with the agent, its scripts and its peers. */
  amendment(
    { running, isAgreed, peers }: Surroundings,
    scripts: Marks,
  ): Amendment | null {
    const [own, hash] = [this.#entries, shortHash(running)];
    const received = own.find((each) => each.rank > 0 || each.hash === hash);
    if (received?.rank === 0) return { action: "record", number: received.number };
    const others = peers.flatMap(({ running, hint }) =>
      hint && hint.digest !== this.digest ? { ...hint, runsIt: shortHash(running) === hash } : []
    );
    const heard = others.flatMap(({ entries = [] }) => entries);
    const rival = (mine: RevisionEntry, other: RevisionEntry) =>
      mine.number === other.number && mine.hash !== other.hash;
    const lost = own.find((mine) => heard.some((it) => rival(mine, it) && byClaim(it, mine) < 0));
    if (lost !== undefined) return { action: "withdraw", number: lost.number };
    if (!isAgreed || others.some(({ entries }) => entries === undefined)) return null;

    const current = currentOf(own);
    const isRecorded = current?.hash === hash;
    const offers = others.flatMap(({ entries = [] }) =>
      entries.filter((it) => it.number >= (currentOf(entries)?.number ?? 0))
    ).filter((it) => it.hash === hash && (it.rank > 0 || !isRecorded))
      .filter((it) => !own.some((mine) => rival(mine, it)));
    const number = highest([...offers, ...isRecorded ? [current] : []]);
    // A node that runs another configuration may be ahead, so its number supersedes nothing.
    const before = [own, ...others.filter((it) => it.runsIt).map(({ entries = [] }) => entries)]
      .flatMap((entries) => currentOf(entries) ?? []).filter((it) => it.hash !== hash);
    if (number <= highest(before)) {
      return { action: "record", number: highest([...own, ...heard]) + 1 };
    }
    if (!isRecorded) return { action: "record", number };
    if (number === current.number) return null;
    // The node has missed a revision with the same configuration, which may have changed a script.
    const shared = peers.flatMap(({ hint }) => hint?.scripts ?? []);
    return scripts?.every((each) => shared.includes(each)) ? { action: "record", number } : null;
  }
}

function currentOf(entries: readonly RevisionEntry[]): RevisionEntry | undefined {
  return entries.find(({ rank }) => rank > 0);
}

function highest(entries: readonly RevisionEntry[]): number {
  return Math.max(0, ...entries.map(({ number }) => number));
}
