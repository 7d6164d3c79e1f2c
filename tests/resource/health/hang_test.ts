/** The repair of a hang: what is killed if it does no work, and what restarts. */
import assert from "node:assert/strict";
import { existsSync } from "node:fs";
import type { HangRepair } from "../../../src/resource/health/tally.ts";
import type { RunnerResource } from "../../../src/resource/runner/runner_types.ts";
import { long } from "../../long.ts";
import { sh, withDirectory } from "../fixtures.ts";
import { FORCE, IP, resource, Script, STOP, table } from "../script.ts";
import { assertRepaired, daemon, patientStop, savingDaemon, settings } from "./hung_service.ts";

const SLOW = { stopTimeout: 120_000 };

/** A running group, whose resource "web" is being tested. */
function group(kind: RunnerResource["kind"] = "systemd") {
  const script = new Script(
    resource("systemd", "early", SLOW),
    resource("mount", "mount", { isStorage: true }),
    resource("systemd", "php", SLOW),
    resource(kind, "web", { ...SLOW, monitorInterval: 100 }),
    IP,
  ).up();
  script.pass(100);
  // The five starts were the operations before this check.
  const hangs = (hang: HangRepair) =>
    script.event({ type: "finished", operation: 6, failure: "silent", isConfirmed: true, hang });
  return [script, hangs] as const;
}

Deno.test("a hung unit is killed if it is idle, but not once it has answered", () => {
  const [s, hangs] = group();
  table(
    [() => hangs("restart"), "ip:stop"],
    [() => s.ends("ip:stop"), "web:stop"],
    [() => s.idles("web:stop"), "abort(web:stop)"],
    [() => s.ends("web:stop", "aborted"), "web:forcedStop"],
    [() => s.ends("web:forcedStop"), "web:start"],
    [() => s.ends("web:start"), "ip:start"],
    [() => s.ends("ip:start"), ""],
    [() => s.pass(100), "web:monitor"],
    [() => s.ends("web:monitor"), ""],
    [() => s.event(STOP), "ip:stop"],
    [() => s.ends("ip:stop"), "web:stop"],
    [() => s.idles("web:stop"), ""],
  );
});

Deno.test("a silent unit that works has its stop timeout, and no more", () => {
  // Breaks when a Redis is killed while it saves, or an endless loop is never killed.
  const [s, hangs] = group();
  table(
    [() => hangs("restart"), "ip:stop"],
    [() => s.ends("ip:stop"), "web:stop"],
    [() => s.pass(119_999), ""],
    [() => s.pass(1), "abort(web:stop)"],
    [() => s.ends("web:stop", "aborted"), "web:forcedStop"],
    [() => s.idles("web:stop"), ""],
  );
});

Deno.test("a forced stop of the group does not wait for a silent unit that works", () => {
  const [s, hangs] = group();
  table(
    [() => hangs("restart"), "ip:stop"],
    [() => s.ends("ip:stop"), "web:stop"],
    [() => s.event(FORCE), "abort(web:stop)"],
  );
});

Deno.test("storage, guests and Compose projects are not stopped by force for a hang", () => {
  // Breaks when a failed test of a volume discards the writes that are in progress.
  for (const kind of ["volume", "mount", "vm", "compose"] as const) {
    const [s, hangs] = group(kind);
    table(
      [() => hangs("restart"), "ip:stop"],
      [() => s.ends("ip:stop"), "web:stop"],
      [() => s.idles("web:stop"), ""],
    );
  }
});

Deno.test("a restart of the group keeps its storage, and stops the other services normally", () => {
  const [s, hangs] = group();
  table(
    [() => hangs("restartGroup"), "ip:stop"],
    [() => s.ends("ip:stop"), "web:stop"],
    [() => s.ends("web:stop"), "php:stop"],
    [() => s.idles("php:stop"), ""],
    [() => s.ends("php:stop"), "php:start"],
    [() => s.ends("php:start"), "web:start"],
  );
});

Deno.test("a failover for a hang needs no restart first, and kills the hung unit too", () => {
  const [s, hangs] = group();
  table(
    [() => hangs("failover"), "failed"],
    [() => s.event(STOP), "ip:stop"],
    [() => s.ends("ip:stop"), "web:stop"],
    [() => s.idles("web:stop"), "abort(web:stop)"],
  );
});

withDirectory("a daemon that ignores its stop is killed, unless it is saving", async (dir) => {
  // Breaks when the forced stop only runs the script again, which waits for the daemon again.
  const [own, other, init] = [`${dir}/process`, `${dir}/command`, `${dir}/lsb`];
  const start = (where: string) => `setsid ${daemon(where)} >/dev/null 2>&1 &`;
  const status = `kill -0 $(cat ${init}/pid) 2>&- || exit 3`;
  const actions = `start) ${start(init)};; stop) ${patientStop(init)};; status) ${status};;`;
  Deno.writeTextFileSync(`${init}/script`, `#!/bin/sh\ncase $1 in ${actions} esac`, {
    mode: 0o755,
  });
  const saver = `${dir}/saver`;
  await Promise.all([
    assertRepaired(saver, {
      kind: "process",
      id: "process:saver",
      ...settings(saver),
      command: [savingDaemon(saver)],
      environment: {},
    }),
    assertRepaired(own, {
      kind: "process",
      id: "process:a",
      ...settings(own),
      command: [daemon(own)],
      environment: {},
    }),
    assertRepaired(init, { kind: "lsb", id: "lsb:a", ...settings(init), script: `${init}/script` }),
    assertRepaired(other, {
      kind: "command",
      id: "command:a",
      ...settings(other),
      start: sh(start(other)),
      stop: sh(patientStop(other)),
    }),
  ]);
  assert.ok(existsSync(`${saver}/saved`));
});

long(withDirectory)("a script's daemon is not killed while it is saving", async (dir) => {
  const start = sh(`setsid ${savingDaemon(dir)} >/dev/null 2>&1 &`);
  const stop = sh(patientStop(dir));
  await assertRepaired(dir, { kind: "command", id: "command:a", ...settings(dir), start, stop });
  assert.ok(existsSync(`${dir}/saved`));
});
