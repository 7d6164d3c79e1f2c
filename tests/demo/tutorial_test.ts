/** Follows docs/start/tutorial.md in the interactive demo, as an ordinary user. */
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { lostRecords } from "../../src/demo/interactive/client.ts";
import { namesIn, readTextOrEmpty } from "../../src/os/best_effort.ts";
import { allPids } from "../../src/os/process/process.ts";
import { sleep } from "../../src/os/process/timers.ts";
import { blocksOf } from "../docs/pages.ts";
import { basculeExecutable } from "../executable.ts";
import { long } from "../long.ts";
import { skippedFor, whyNot } from "../needs.ts";

const test = skippedFor(whyNot(
  ["root", "cc", "curl", "setpriv", "mount", "unshare"],
  ["unshare --mount true", "mount namespaces"],
));

/** Seconds. The agents and relays have no real-time priority, and a stall must not move the group. */
const DEADTIME = 12;

/** The commands that a reader repeats until the cluster has reacted. */
const QUERY = /\b(status|health|explain)\b/;

class Demo {
  output = "";
  readonly child: Deno.ChildProcess;
  readonly ended: Promise<unknown>;
  readonly input: WritableStreamDefaultWriter<Uint8Array>;

  constructor(readonly home: string) {
    const user = "setpriv --reuid 65534 --regid 65534 --clear-groups";
    this.child = new Deno.Command("sh", {
      args: ["-c", `exec ${user} "$HOME/bascule" demo --interactive --deadtime ${DEADTIME} 2>&1`],
      cwd: home,
      env: { HOME: home, TMPDIR: `${home}/tmp`, NO_COLOR: "1" },
      stdin: "piped",
      stdout: "piped",
    }).spawn();
    this.input = this.child.stdin.getWriter();
    const read = this.child.stdout.pipeThrough(new TextDecoderStream())
      .pipeTo(new WritableStream({ write: (text) => void (this.output += text) }));
    this.ended = Promise.all([read, this.child.status]);
  }

  async until(what: string, holds: () => boolean | Promise<boolean>, pause = 50): Promise<void> {
    for (const end = performance.now() + 120_000; !await holds(); await sleep(pause)) {
      assert.ok(performance.now() < end, `waiting for ${what}:\n${this.output.slice(-5000)}`);
    }
  }

  /** The output ends with the exit code, as in `<0>`. */
  async type(command: string): Promise<string> {
    const start = this.output.length;
    await this.input.write(new TextEncoder().encode(`${command}; echo "<$?>"\n`));
    await this.until(command, () => /<\d+>\n/.test(this.output.slice(start)));
    return this.output.slice(start);
  }

  get isGone(): boolean {
    // The user is checked first, because the memory of a process that another test hangs may block.
    const isOwn = (pid: number) =>
      readTextOrEmpty(`/proc/${pid}/status`).includes("Uid:\t65534") &&
      ["environ", "maps"].some((file) =>
        readTextOrEmpty(`/proc/${pid}/${file}`).includes(this.home)
      );
    return namesIn(`${this.home}/tmp`).length === 0 && !allPids().some(isOwn);
  }
}

/** Ends by killing the demo if it still runs, and checks that nothing remains. */
async function withDemo(body: (demo: Demo) => Promise<void>): Promise<void> {
  await using cleanup = new AsyncDisposableStack();
  const home = await Deno.makeTempDir({ dir: "/tmp" });
  cleanup.defer(() => Deno.remove(home, { recursive: true }));
  await Deno.chmod(home, 0o755);
  await Deno.copyFile(await basculeExecutable(), `${home}/bascule`);
  await Deno.mkdir(`${home}/tmp`);
  // A disk that other tests keep busy would cause warnings.
  execFileSync("mount", ["-t", "tmpfs", "tmpfs", `${home}/tmp`]);
  cleanup.defer(() => void execFileSync("umount", ["--lazy", `${home}/tmp`]));
  const demo = new Demo(home);
  let isRunning = true;
  void demo.child.status.then(() => isRunning = false);
  try {
    await body(demo);
  } finally {
    if (isRunning) demo.child.kill("SIGKILL");
    await demo.until("the removal of all processes and files", () => demo.isGone, 500);
    await demo.input.close().catch(() => {});
    await demo.ended;
  }
}

Deno.test("the interactive demo's client counts stale and missing records as lost", () => {
  assert.equal(lostRecords(["a", "b"], ["a", "b"]), 0);
  assert.equal(lostRecords(["a", "b", "c"], ["a", "old"]), 2);
});

// Breaks when the tutorial and the program disagree, or a killed demo leaves something behind.
test("an ordinary user follows the tutorial", () =>
  withDemo(async (demo) => {
    const steps = blocksOf("docs/start/tutorial.md").filter(({ language }) =>
      language === "console"
    )
      .flatMap(({ text }) => text.split(/^demo@/m).slice(1));
    assert.ok(steps.length > 20);
    for (const step of steps) {
      const [, node, command = "", shown = ""] = /^(\w+)\$ (.*)\n([^]*)/.exec(step)!;
      const lines = shown.split("\n").map((line) =>
        line.split("...").map(RegExp.escape).join(".*")
      );
      const expected = new RegExp(lines.join("[^]*"));
      assert.match(await demo.type('cat "$DEMO_DIRECTORY/current"'), new RegExp(`^${node}`, "m"));
      if (QUERY.test(command)) {
        await demo.until(step, async () => expected.test(await demo.type(command)), 500);
      } else assert.match(await demo.type(command), new RegExp(`${expected.source}[^]*<0>`));
    }
    assert.doesNotMatch(demo.output, /: [1-9]\d* lost/);
    assert.match(demo.output, /\[client\] node2 answers after an outage/);
    assert.match(await demo.type("bascule rehearse web"), /needs root.*"bascule move web NODE"/);
    assert.match(await demo.type("curl -s $DASHBOARD"), /<!doctype html>/);
    assert.doesNotMatch(await demo.type("bascule check --host"), /warning|<[1-9]>/);
  }));

// Breaks when a mistake is not explained, or a node cannot be brought back.
long(test)(
  "the interactive demo explains mistakes, and survives the loss of all power",
  () =>
    withDemo(async (demo) => {
      const dialogue = {
        "demo explode": /no command "demo explode"/,
        "demo unplug node3": /requires one of the nodes/,
        "demo unplug node1 2": /must be 0 or 1/,
        "demo damage witness": /has no disk/,
        "systemctl status other": /supports only/,
        "bascule apply --dry-run": /has no ssh/,
        "bascule --node node2 status": /seen from node2/,
        "for n in node1 node2 witness; do demo power-off $n; done; bascule status": /powered off/,
        "for n in node1 node2 witness; do demo power-on $n; done": /<0>/,
      };
      for (const [command, answer] of Object.entries(dialogue)) {
        assert.match(await demo.type(command), answer);
      }
      await demo.until(
        "the service",
        async () => / 0 lost/.test(await demo.type("demo status")),
        500,
      );
      await demo.input.close();
      assert.equal((await demo.child.status).code, 0, demo.output);
    }),
);
