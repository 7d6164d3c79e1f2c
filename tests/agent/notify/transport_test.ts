/** A mail channel whose transport belongs to a group. */
import assert from "node:assert/strict";
import { mailNotes } from "../../../src/admin/host_checks/mail_notes.ts";
import { submitIfProcessed } from "../../../src/agent/notify/sendmail.ts";
import { sendTest } from "../../../src/agent/notify/test_message.ts";
import { parseConfig } from "../../../src/config/parse.ts";
import { SAMPLE } from "../../config/sample.ts";
import { eventually, never } from "../../resource/fixtures.ts";
import { Recipient } from "./recipient.ts";

/** The programs of a mail transfer agent, whose `sendmail` stores the message in a file. */
class Transport {
  readonly #files: Recipient;
  readonly queue: string;

  constructor(files: Recipient, kind: "postfix" | "exim4" | "msmtp") {
    this.#files = files;
    const queue = this.queue = `${files.directory}/queue`;
    Deno.mkdirSync(`${queue}/pid`, { recursive: true });
    const script = `#!/bin/sh
      if [ "$1" = -bP ]; then echo "spool_directory = ${queue}"; else cat >>${queue}/mail; fi`;
    const program = files.file(kind === "postfix" ? "sendmail.postfix" : kind, script, 0o755);
    Deno.symlinkSync(program, `${files.directory}/sendmail`);
    files.file("postconf", `#!/bin/sh\necho ${queue}`, 0o755);
  }

  config(resource: string) {
    const { config, problems } = parseConfig(
      `${SAMPLE}[groups.mail]\nresources = [${resource}]\n[notify.channels.admins]
      kind = "mail"\nto = ["root"]\nnodes = ["a", "b"]
      sendmail = "${this.#files.directory}/sendmail"`,
      "/etc/bascule/bascule.toml",
    );
    assert.ok(config, JSON.stringify(problems));
    return config;
  }

  /** Resolves to whether the message was handed to `sendmail`, and checks the reported result. */
  async submits(resource: string): Promise<boolean> {
    const reason = await sendTest(this.config(resource), "admins", "a");
    const isQueued = await Deno.remove(`${this.queue}/mail`).then(() => true, () => false);
    assert.match(reason ?? "sent", isQueued ? /^sent$/ : /belongs to group mail/);
    return isQueued;
  }

  /** Starts a process with this name, which runs until its input is closed. */
  async daemon(name: string, cwd: string, ...args: string[]): Promise<AsyncDisposable> {
    const program = this.#files.file(name, "#!/bin/sh\nread line", 0o755);
    const child = new Deno.Command(program, { args, cwd, stdin: "piped" }).spawn();
    const comm = `/proc/${child.pid}/comm`;
    await eventually("the daemon", () => Deno.readTextFileSync(comm) === `${name}\n`);
    Deno.writeTextFileSync(`${this.queue}/pid/master.pid`, `    ${child.pid}\n`);
    return { [Symbol.asyncDispose]: () => child.stdin.close().then(() => child.status).then() };
  }
}

const command = (...words: string[]) =>
  `{ kind = "process", name = "mta", command = ${JSON.stringify(words)} }`;
const POSTFIX = command("/usr/sbin/postfix", "start-fg");

// Breaks when an alert counts as sent although it lies in the queue of a passive node.
Deno.test("mail is not left in the queue of a group's stopped Postfix", async () => {
  await using files = new Recipient();
  const postfix = new Transport(files, "postfix");
  const script = (text: string) =>
    `{ kind = "lsb", script = "${files.file(crypto.randomUUID(), text, 0o755)}" }`;
  const mount = `{ kind = "mount", path = "${postfix.queue}", device = "/dev/sdz" }`;
  for (const owner of [POSTFIX, mount, script("DAEMON=/usr/sbin/postfix\n")]) {
    assert.equal(await postfix.submits(owner), false, owner);
  }
  const filter = script("# Should-Start: postfix\nfilter --user x -c /etc/postfix/filter.cf\n");
  for (const other of [filter, command("/usr/sbin/postfix-policyd")]) {
    assert.equal(await postfix.submits(other), true, other);
  }
  const notes = await mailNotes(postfix.config(POSTFIX), "a");
  assert.match(notes.join("\n"), /not running on a.*\n.*wait while that group is down/);
  {
    await using _otherInstance = await postfix.daemon("master", "/");
    assert.equal(await postfix.submits(POSTFIX), false);
  }
  {
    await using _master = await postfix.daemon("master", postfix.queue);
    assert.equal(await postfix.submits(POSTFIX), true);
  }
  assert.equal(await postfix.submits(POSTFIX), false, "the pid file outlives the daemon");
});

Deno.test("mail is not left to a group's Exim unless its daemon runs", async () => {
  await using files = new Recipient();
  const [exim, resource] = [new Transport(files, "exim4"), command("/usr/sbin/exim4", "-bdf")];
  {
    await using _delivery = await exim.daemon("exim-once", "/", "-Mc", "1abc");
    assert.equal(await exim.submits(resource), false);
  }
  // Breaks when the alert that the mail group is down waits for that group, although Exim could send it.
  const origin = { node: "a", groups: exim.config(resource).groups, isOverdue: true };
  const sendmail = `${files.directory}/sendmail`;
  assert.equal(
    await submitIfProcessed(sendmail, origin, never(), () => Promise.resolve(null)),
    null,
  );
  await using _daemon = await exim.daemon("exim-daemon", "/", "-bd", "-q30m");
  assert.equal(await exim.submits(resource), true);
});

Deno.test("a null client sends mail beside a group's stopped Postfix", async () => {
  await using files = new Recipient();
  const msmtp = new Transport(files, "msmtp");
  assert.equal(await msmtp.submits(POSTFIX), true);
  assert.deepEqual(await mailNotes(msmtp.config(POSTFIX), "a"), []);
});
