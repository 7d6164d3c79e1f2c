/** A status document, a provider and a directory for the tests of the API and of the command line. */
import type { LogEvent } from "../../src/protocol/messages.ts";
import type { OperatorCommand } from "../../src/protocol/operator_command.ts";
import { serveApi, type StatusApi } from "../../src/api/api.ts";
import { Journal } from "../../src/status/journal.ts";
import type { MergedEvent } from "../../src/status/timeline/types.ts";
import type { ConfigStatus, StatusDocument } from "../../src/status/types.ts";
import { reportOf } from "../../src/status/web/node_report.ts";

/** A cluster in the middle of a resync. */
export const DOCUMENT: StatusDocument = {
  cluster: "web",
  node: "node1",
  version: "0.7.0",
  quorum: { have: true, mode: "majority", votes: 2, expected: 3 },
  nodes: [
    {
      name: "node1",
      state: "online",
      role: "data",
      links: [{ address: "udp://192.0.2.1:6940", up: true }],
    },
    {
      name: "node2",
      state: "late",
      role: "data",
      links: [
        { address: "udp://192.0.2.2:6940", up: true },
        { address: "udp://198.51.100.2:6940", up: false },
      ],
    },
    { name: "witness", state: "offline", role: "witness", links: [] },
  ],
  groups: [
    {
      name: "web",
      owner: "node1",
      state: "running",
      resources: [
        { id: "volume:data", kind: "volume", state: "running" },
        { id: "ip:192.0.2.3/24", kind: "ip", state: "suspended" },
      ],
    },
    {
      name: "mail",
      owner: null,
      state: "stopped",
      resources: [],
      reason: "no candidate is online",
    },
  ],
  volumes: [
    {
      name: "data",
      role: "Primary",
      disk: "UpToDate",
      connection: "SyncSource",
      peers: [
        {
          node: "node2",
          disk: "Inconsistent",
          outOfSyncBytes: 3 * 2 ** 30,
          resync: { doneBytes: 2 ** 30, totalBytes: 4 * 2 ** 30, bytesPerSecond: 2 ** 27 },
        },
      ],
      upToDate: ["node1"],
      generation: "9f3c",
    },
  ],
};

/** The same cluster without any problem. */
export const HEALTHY: StatusDocument = {
  ...DOCUMENT,
  quorum: { ...DOCUMENT.quorum, votes: 3 },
  nodes: DOCUMENT.nodes.map((node, index) => ({
    ...node,
    state: "online",
    config: "aaaa",
    links: [{ address: `udp://192.0.2.${index + 1}:6940`, up: true }],
  })),
  groups: [{
    ...DOCUMENT.groups[0]!,
    resources: DOCUMENT.groups[0]!.resources.map((each) => ({ ...each, state: "running" })),
    candidates: ["node1", "node2"].map((node) => ({ node, against: null, reaches: null, of: 0 })),
  }],
  volumes: [{
    ...DOCUMENT.volumes[0]!,
    connection: "Connected",
    peers: [{ node: "node2", disk: "UpToDate", outOfSyncBytes: 0 }],
    upToDate: ["node1", "node2"],
  }],
};

/** The configuration status of an agent whose file matches its running configuration. */
export const RUNNING: ConfigStatus = {
  changes: { live: [], restart: [], refused: [] },
  running: "aaaa",
  pushed: null,
  file: null,
  problem: null,
  live: [],
  restart: [],
  refused: [],
  leaving: [],
};

/** Replaces the exchange of an agent that has no contact with other nodes. */
export function exchangeOf(events: readonly MergedEvent[]) {
  return {
    merged: () => ({ node: "node1", events, sources: [], cursor: "", full: true }),
    reports: (document: StatusDocument) => [[document.node, reportOf(document, 0)] as const],
  };
}

/** Creates a sample event with this text and level. */
export function note(text: string, level: LogEvent["level"] = "info"): LogEvent {
  return { level, rule: "take", group: "web", text, known: { epoch: 4, sole: true } };
}

/** A running API server, with the commands that it has received. */
export interface TestApi {
  readonly dir: string;
  readonly api: StatusApi;
  readonly journal: Journal;
  readonly commands: OperatorCommand[];
}

/** Registers a test that gets a temporary directory. */
export function withDirectory(name: string, body: (dir: string) => Promise<void> | void): void {
  Deno.test(name, async () => {
    const dir = await Deno.makeTempDir({ prefix: "bascule-status-" });
    try {
      await body(dir);
    } finally {
      await Deno.remove(dir, { recursive: true });
    }
  });
}

/** The module for Workers. It must be explicit because `Deno.mainModule` is the test file. */
export const PROGRAM = import.meta.resolve("../../main.ts");

/** Registers a test that gets an API server, whose commands are handled by `command`. */
export function withApi(
  name: string,
  body: (test: TestApi) => Promise<void>,
  command: (command: OperatorCommand) => Promise<string | null> = () => Promise.resolve(null),
): void {
  withDirectory(name, async (dir) => {
    const journal = Journal.open(`${dir}/state`, { node: "node1", moduleUrl: PROGRAM });
    const commands: OperatorCommand[] = [];
    const provider = {
      status: () => DOCUMENT,
      config: () => RUNNING,
      command: (asked: OperatorCommand) => {
        commands.push(asked);
        return command(asked);
      },
      journal,
    };
    const api = serveApi(dir, provider, { commandTimeout: 200 });
    try {
      await body({ dir, api, journal, commands });
    } finally {
      await api.close();
      await journal.close();
    }
  });
}

/** An endpoint that is served, and has had one outage. */
export const ENDPOINT = {
  url: "http://192.0.2.3/",
  address: "192.0.2.3",
  port: 80,
  state: "up",
  observers: ["node2"],
  blind: [],
  measuredMs: 100_000,
  downMs: 2000,
  availability: 0.98,
  outageCount: 1,
  outages: [{ at: "1970-01-01T00:02:00.000Z", downMs: 2000 }],
} as const;
