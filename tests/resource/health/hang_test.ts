/** The repair of a hang: what is killed after a few seconds, and what restarts. */
import type { HangRepair } from "../../../src/resource/health/tally.ts";
import type { RunnerResource } from "../../../src/resource/runner/runner_types.ts";
import { sh, withDirectory } from "../fixtures.ts";
import { IP, resource, Script, STOP, table } from "../script.ts";
import { assertRepaired, daemon, patientStop, settings } from "./hung_service.ts";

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

Deno.test("a hung unit is killed after 5 s, and has its whole timeout once it has answered", () => {
  const [s, hangs] = group();
  table(
    [() => hangs("restart"), "ip:stop"],
    [() => s.ends("ip:stop"), "web:stop"],
    [() => s.pass(4999), ""],
    [() => s.pass(1), "abort(web:stop)"],
    [() => s.ends("web:stop", "aborted"), "web:forcedStop"],
    [() => s.ends("web:forcedStop"), "web:start"],
    [() => s.ends("web:start"), "ip:start"],
    [() => s.ends("ip:start"), ""],
    [() => s.pass(100), "web:monitor"],
    [() => s.ends("web:monitor"), ""],
    [() => s.event(STOP), "ip:stop"],
    [() => s.ends("ip:stop"), "web:stop"],
    [() => s.pass(119_000), ""],
  );
});

Deno.test("storage, guests and Compose projects are not stopped by force for a hang", () => {
  // Breaks when a failed test of a volume discards the writes that are in progress.
  for (const kind of ["volume", "mount", "vm", "compose"] as const) {
    const [s, hangs] = group(kind);
    table(
      [() => hangs("restart"), "ip:stop"],
      [() => s.ends("ip:stop"), "web:stop"],
      [() => s.pass(119_000), ""],
    );
  }
});

Deno.test("a restart of the group keeps its storage, and stops the other services normally", () => {
  const [s, hangs] = group();
  table(
    [() => hangs("restartGroup"), "ip:stop"],
    [() => s.ends("ip:stop"), "web:stop"],
    [() => s.ends("web:stop"), "php:stop"],
    [() => s.pass(119_000), ""],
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
    [() => s.pass(5000), "abort(web:stop)"],
  );
});

withDirectory("a process or a script's daemon that ignores its stop is killed", async (dir) => {
  // Breaks when the forced stop only runs the script again, which waits for the daemon again.
  const [own, other, init] = [`${dir}/process`, `${dir}/command`, `${dir}/lsb`];
  const start = (where: string) => `setsid ${daemon(where)} >/dev/null 2>&1 &`;
  const status = `kill -0 $(cat ${init}/pid) 2>&- || exit 3`;
  const actions = `start) ${start(init)};; stop) ${patientStop(init)};; status) ${status};;`;
  Deno.writeTextFileSync(`${init}/script`, `#!/bin/sh\ncase $1 in ${actions} esac`, {
    mode: 0o755,
  });
  await Promise.all([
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
});
