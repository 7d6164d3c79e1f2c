/** Machines with systemd and sshd, on which tests run `bascule apply` as an administrator would. */
import assert from "node:assert/strict";
import { shellQuote } from "../../../src/base/quote.ts";
import type { Outlook, Step } from "../../../src/admin/apply/steps.ts";
import { withMachines } from "../../guides/namespaces.ts";
import { mustRun, type Site } from "../../guides/runner.ts";
import { testUnless } from "../../needs.ts";
import { namespacesMissing } from "../../os/namespace.ts";
import { type System, systemdMissing } from "../../resource/with_systemd.ts";

export const FILE = "/etc/bascule/bascule.toml";

/** A container may not raise its limits, so the installed unit needs a drop-in. */
export const UNINSTALL = `mount -t tmpfs -o mode=755 empty /usr/local/bin
rm /usr/lib/systemd/system/bascule.service
mkdir -p /var/tmp /etc/systemd/system/bascule.service.d
printf '[Service]\\nOOMScoreAdjust=\\n' >/etc/systemd/system/bascule.service.d/test.conf
systemctl daemon-reload`;

/** Edits for sed. */
export const HARMLESS = '/^\\[groups/a failure_timeout = "7m"';
/** Other tests preempt an agent without real time, so this must be in effect before the next edit. */
export const LONG_LEASE = '/^deadtime/c deadtime = "30s"';
/** A change that needs a restart. */
export const WITHOUT_REAL_TIME = "/^deadtime/a realtime = false";
export const BROKEN = 's/"systemd:app"/"systemd:broken", &/';
export const ADD_CLIENT = "$a [nodes.client]\\nwitness = true\\n" +
  'links = ["udp://10.88.0.100:6940", "udp://10.88.1.100:6940"]';
export const WAL = `s/"volume:data"/&, "volume:wal"/; $a [volumes.wal]\\nsize = "8MiB"` +
  [1, 2].map((n) => `\\nreplicas.node${n} = { disk = "/var/wal", address = "10.88.1.${n}:6942" }`)
    .join("");

/** Sets up a cluster, and returns the process ids of its service. */
export async function setUp(admin: Administrator): Promise<string> {
  await admin.init();
  await admin.apply("applied");
  return await admin.pids();
}

/** The output of `--json`, and the exit code. */
export interface Result {
  readonly code: number;
  readonly outcome: string;
  readonly steps: readonly Step[];
  readonly outlook: readonly Outlook[];
  readonly revision: number | null;
  readonly error: string | null;
}

/** The steps of a result in short form. */
export const stepsOf = ({ steps }: Result): string[] =>
  steps.map(({ node, action }) => `${node} ${action}`);

/** The resources that a result lists as interrupted. */
export const interruptedBy = ({ steps }: Result): string[] =>
  steps.flatMap(({ interrupts }) => interrupts).flatMap(({ resources }) => resources);

/** A script for `sh -e` that kills the command `seconds` into the step that mentions `word`. */
export function killScript(word: string, log: string, seconds = 0, options = ""): string {
  const isReached = `grep -q '^\\[.*${word}' ${log}`;
  return `: >${log}; bascule apply --yes --no-drill ${options} >${log} 2>&1 &
    until ${isReached}; do kill -0 $! || ${isReached} || { cat ${log}; false; }; sleep 0.01; done
    sleep ${seconds}; kill -9 $! || :`;
}

export class Administrator {
  /** Most tests are not about the drill of a new group, which takes several seconds. */
  declinesDrill = true;

  constructor(readonly site: Site) {}

  sh(host: string, script: string): Promise<string> {
    return mustRun(this.site, host, script);
  }

  /** Installs the services `app` and `broken`, and writes the configuration on node1. */
  async init(quorum = "--witness-node witness=10.88.0.9,10.88.1.9"): Promise<void> {
    for (const host of ["node1", "node2"]) await this.installServices(host);
    await this.sh(
      "node1",
      `bascule init --cluster web --server node1=10.88.0.1,10.88.1.1 \\
        --server node2=10.88.0.2,10.88.1.2 ${quorum} \\
        --disk /var/data.img --size 8MiB --service app --address 10.88.0.3/24 --local /home`,
    );
    await this.edit('/^deadtime/c deadtime = "5s"');
  }

  async installServices(host: string): Promise<void> {
    await this.sh(
      host,
      `cd /etc/systemd/system
      printf '[Service]\\nExecStart=/bin/sleep 1d\\n[Install]\\nWantedBy=multi-user.target' >app.service
      printf '[Service]\\nType=notify\\nExecStart=/bin/false' >broken.service
      systemctl enable --now app`,
    );
  }

  async edit(sed: string, host = "node1"): Promise<void> {
    await this.sh(host, `sed -i ${shellQuote(sed)} ${FILE}`);
  }

  /** Runs the command, and checks its outcome. */
  async apply(outcome: string, options = "--yes", host = "node1"): Promise<Result> {
    const drill = this.declinesDrill ? "--no-drill" : "";
    const command = `bascule apply --json --timeout 45s ${drill} ${options}`;
    const { code, stdout, stderr } = await this.site.run(host, command);
    const result: Result = { ...JSON.parse(stdout || "{}"), code };
    assert.equal(result.outcome, outcome, stderr);
    if (["applied", "unchanged"].includes(outcome)) assert.equal(code, 0, stderr);
    return result;
  }

  /**
   * Kills the command at the step that mentions `word`, and waits until its sessions have ended.
   */
  async killAt(word: string, host = "node1", options = ""): Promise<void> {
    await this.sh(host, killScript(word, "/run/log", 0, options));
    for (const each of ["node1", "node2", "witness"]) {
      // A session may be removing the directory, and flock would create a file under its name.
      await this.sh(each, "flock 9 9</etc/bascule || :");
    }
  }

  async refuses(why: RegExp, options = "--yes", host = "node1"): Promise<void> {
    assert.match((await this.apply("refused", options, host)).error!, why);
  }

  /** The number, state and changes of each revision of a node. */
  async history(host = "node1"): Promise<string[]> {
    const { revisions } = JSON.parse(await this.sh(host, "bascule config history --json"));
    return revisions.map(({ number, state, changes }: Record<string, unknown>) =>
      `${number} ${state} ${changes}`.trim()
    );
  }

  /** Waits until a line of `bascule health` matches a pattern of grep, and returns the output. */
  awaitHealth(host: string, pattern: string): Promise<string> {
    return this.sh(
      host,
      `for _ in $(seq 200); do
        bascule health >/run/health 2>&1 || :
        ! grep -q ${shellQuote(pattern)} /run/health || exec cat /run/health; sleep 0.3
      done; cat /run/health; false`,
    );
  }

  /** The account under which the agent of a host runs. */
  async agentUser(host: string): Promise<string> {
    return (await this.sh(host, "stat -c %U /proc/$(systemctl show -P MainPID bascule)")).trim();
  }

  /** The process ids of the service on both data nodes. */
  async pids(): Promise<string> {
    const ask = (host: string) => this.sh(host, "systemctl show --value -p MainPID app");
    return `${Number(await ask("node1"))} ${Number(await ask("node2"))}`;
  }
}

interface Options {
  readonly more?: readonly "client"[];
  /** The further programs that the test uses. */
  readonly programs?: readonly string[];
  readonly system?: System;
  /** A further reason why this machine cannot run the test. */
  readonly skippedFor?: string | undefined;
}

/** Defines a test on fresh machines, which run Debian 13 by default. */
export function siteTest(
  name: string,
  body: (admin: Administrator) => Promise<void>,
  { more = [], programs = [], system, skippedFor }: Options = {},
): void {
  const reason = namespacesMissing([
    "cc",
    "debootstrap",
    "systemctl",
    "ssh",
    "sshd",
    "flock",
    "systemd-sysusers",
    ...programs,
  ]);
  testUnless(
    reason ?? skippedFor ?? (systemdMissing || undefined),
    name,
    () =>
      withMachines(
        ["node1", "node2", "witness", ...more],
        (site) => body(new Administrator(site)),
        system,
      ),
  );
}
