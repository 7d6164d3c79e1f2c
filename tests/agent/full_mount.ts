/** Prints the first findings of a new agent, whose group has a file system at the given path. */
import { UNCHANGED } from "../../src/agent/config_file.ts";
import { HostWatch } from "../../src/agent/host/host_watch.ts";
import { printLine } from "../../src/cli/base/output.ts";
import { configOf, edited } from "../config/sample.ts";
import { resource } from "../status/changes.ts";
import { HEALTHY } from "../status/fixtures.ts";
import { until } from "../wait.ts";

const path = Deno.args[0]!;
const mount = `{ kind = "mount", path = "${path}", device = "/dev/none" }`;
const sample = configOf(edited(['"ip:192.0.2.3/24"', mount]));
const config = { ...sample, groups: [{ ...sample.groups[0]!, name: "web" }] };
const document = { ...HEALTHY, ...resource({ id: `mount:${path}`, kind: "mount" }) };
const configs = { running: { config, text: "" }, fault: undefined };
const watch = new HostWatch({ node: document.node, byHostName: false, program: "", configs });
const codes = () =>
  watch.described(document, { file: UNCHANGED }).host!.findings.map(({ code }) => code);
watch.observe(document);
await until("the file system is measured", () => codes().length > 0, { timeout: 60_000 });
await watch.close();
printLine(codes().join());
