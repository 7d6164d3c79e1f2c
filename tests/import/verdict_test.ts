/** The first line states whether the cluster can be replaced, and the lists follow by importance. */

import assert from "node:assert/strict";
import { importConfiguration } from "../../src/import/import.ts";
import type { Answers } from "../../src/import/result/answers.ts";
import { cib, DRBD, NOWHERE, ocf, pair, unit } from "./importing.ts";

const WITNESS = { name: "w", addresses: ["10.0.0.9"] };
const SERVERS = ["a", "b"].map((name, index) => ({ name, addresses: [`10.0.0.${index + 1}`] }));

function run(texts: readonly string[], answers: Answers = {}, isVerbose = false) {
  const files = texts.map((text, index) => ({ name: `${index}`, text }));
  return importConfiguration(files, NOWHERE, answers, isVerbose);
}

const keepalived = (lines: string) =>
  [1, 2].map((n) =>
    `vrrp_instance V {\nunicast_src_ip 10.0.0.${n}\nvirtual_router_id 7\ngarp_master_delay 1
    virtual_ipaddress {\n10.0.0.5/24\n}\n${lines}\n}`
  );

Deno.test("import: a cluster is ready if it merely differs, which is shown on request", () => {
  const answers = { servers: SERVERS, witness: WITNESS };
  const { text, summary } = run(keepalived(""), answers);
  assert.deepEqual(summary, [
    "READY: bascule can replace this cluster.",
    "",
    "To see 2 minor differences as well, repeat the import with --verbose.",
  ]);
  assert.doesNotMatch(text, /garp_master_delay|virtual_router_id/);
  assert.match(
    run(keepalived(""), answers, true).text,
    /^# READY: [^]*garp_master_delay[^]*NOT NEEDED\n.*virtual_router_id/,
  );
});

Deno.test("import: the steps that decide about a failover come first", () => {
  const { summary } = run(keepalived("smtp_alert\ntrack_file {\nf\n}"), { servers: SERVERS });
  assert.match(
    summary.join("\n"),
    /^READY AFTER 3 STEPS: [^]*CAN GO WRONG\n- add a witness[^]*track_file[^]*STILL TO DO\n.*smtp_alert/,
  );
});

Deno.test("import: a check that moves nothing, and the time limit of a hook, are steps", () => {
  const script = "vrrp_script c {\nscript /bin/true\nweight 2\n}\n";
  const files = keepalived("nopreempt\ntrack_script {\nc\n}\nnotify_master /bin/true");
  const { text } = run(files.map((file) => script + file));
  assert.match(text, /CAN GO WRONG[^]*never moved[^]*killed after[^]*STILL TO DO\n/);
});

const GFS2 = `<clone id="c">${
  ocf("fs", "Filesystem", pair("device", "/dev/sdb") + pair("fstype", "gfs2"))
}</clone>`;

Deno.test("import: it fails if no resource becomes part of a group", () => {
  // Breaks when the user is told to disable a cluster for which the result has no replacement.
  for (
    const [old, reason] of [
      [cib(GFS2), /this clone of Filesystem shares storage/],
      [cib(ocf("d", "drbd", pair("drbd_resource", "r0"))), /DRBD resource r0 is not defined/],
      ["vrrp_instance V {\ninclude addresses\n}", /no such file exists/],
      ["a 10.0.0.5/99\n", /the address is malformed/],
    ] as const
  ) {
    const { hasFailed, summary, text } = run([old]);
    assert.equal(hasFailed, true, old);
    assert.match(summary[0]!, /^NOT REPLACEABLE: /);
    assert.match(summary.join(" ").replace(/ +/g, " "), reason);
    assert.doesNotMatch(text, /disable|bascule apply|add a witness|define the groups/);
  }
});

Deno.test("import: files without resources, and a partial result, are no failure", () => {
  for (const old of [DRBD, "node a b\n", cib("")]) {
    const { hasFailed, text } = run([old]);
    assert.equal(hasFailed, false);
    assert.match(text, /^# READY AFTER [^]*define the groups/);
  }
  const { hasFailed, text } = run([cib(GFS2 + unit("web"))]);
  assert.equal(hasFailed, false);
  assert.match(text, /^# NOT REPLACEABLE: [^]*^\[groups\.web\]/m);
  assert.doesNotMatch(text, /disable|bascule apply/);
});
