/** The acceptance test of docs/start/before-production.md, on the cluster of the quick start. */
import assert from "node:assert/strict";
import { run } from "../../e2e/network.ts";
import { type Change, followSteps, type Site } from "../../guides/runner.ts";
import { sectionOf } from "../../guides/steps.ts";
import type { Debian } from "../debian.ts";
import type { Lab } from "../lab.ts";
import { VIRTUAL_ADDRESS } from "../plan.ts";
import { secondsOf, type Trial } from "../trial.ts";
import { followQuickStart, installationOn, RELAX_TIMEOUTS } from "./installation.ts";

const PAGE = "start/before-production";
/** Each pulled cable costs at least one deadtime. */
const TIMEOUTS = RELAX_TIMEOUTS.replace('"40s"', '"20s"');
const CHANGES: readonly Change[] = [
  [/192\.0\.2\.3\b/g, VIRTUAL_ADDRESS],
  // The client must not use the SSH settings and keys of the host.
  ["ssh -f", "ssh -F ssh_config -f"],
];
const SSH_CONFIG = `IdentityFile key
IdentitiesOnly yes
UserKnownHostsFile known_hosts
BatchMode yes
Host node1
HostName 10.89.0.1
Host node2
HostName 10.89.0.2
`;

/** The client is a machine of its own, because the page also pulls the cables of the witness. */
async function siteOf(lab: Lab, home: string): Promise<Site> {
  const enter = await lab.networks[0].host("10.89.0.100/24");
  const key = await lab.a.must("cat ~/.ssh/id_ed25519");
  await Deno.writeTextFile(`${home}/key`, key, { mode: 0o600 });
  await Deno.writeTextFile(`${home}/known_hosts`, await lab.a.must("cat ~/.ssh/known_hosts"));
  await Deno.writeTextFile(`${home}/ssh_config`, SSH_CONFIG);
  const shell = [...enter, "env", "-i", "--chdir", home, "PATH=/usr/bin:/bin", "bash", "-c"];
  // A command in the background would keep a pipe open.
  const onClient = (script: string) =>
    run([...shell, `(${script}) 2>errors; code=$?; cat errors >&2; exit $code`], 300_000);
  const guest = (host: string) => lab.guests.find(({ name }) => name === host)!;
  return {
    prefix: "10.89",
    changes: CHANGES,
    patience: 400_000,
    run: (host, script) => host === "client" ? onClient(script) : guest(host).run(script),
    connect: (host, connected, network) => lab.isolate(guest(host), !connected, network),
    power: async (host, on) => on ? guest(host).powerOn() : await guest(host).powerCut(),
  };
}

/** Follows a section, and repeats it with the two data nodes exchanged. */
async function followOnBothNodes(site: Site, heading: string): Promise<void> {
  const text = sectionOf(PAGE, heading);
  const exchanged = text.replace(
    /node1 and node2|node1|node2/g,
    (nodes) => ({ node1: "node2", node2: "node1" })[nodes] ?? nodes,
  );
  await followSteps(site, text);
  await followSteps(site, exchanged);
}

/** Breaks when a cable moves the group needlessly, or makes a node unreachable. */
async function pullEachCable(site: Site, lab: Lab): Promise<void> {
  const text = sectionOf(PAGE, "Pull each cable");
  for (const network of ["first", "second"]) {
    for (const guest of lab.guests) {
      const before = await lab.owner();
      const logs = await Promise.all(lab.guests.map((each) => lab.logFromNow(each)));
      const cable: Change = [
        /connect node1 (\w+) the first/g,
        `connect ${guest.name} $1 the ${network}`,
      ];
      await followSteps(site, text, [cable]);
      const expected = guest === before && network === "first" ? lab.other(before) : before;
      const where = `after the ${network} cable of ${guest.name}`;
      assert.equal((await lab.owner()).name, expected.name, `the active node ${where}`);
      const log = (await Promise.all(logs.map((read) => read()))).join("");
      assert.match(log, new RegExp(` ${guest.name} link-down `), `no link was down ${where}`);
      assert.doesNotMatch(log, / peer-dead /, `a node was unreachable ${where}`);
    }
  }
}

/** Follows the page with all of its repetitions. */
export const beforeProductionOn = (debian: Debian): Trial => ({
  name: "before-production",
  about: "as in docs/start/before-production.md, each node serves, no cable is vital, and each " +
    "replica keeps all acknowledged writes when both data nodes lose their power",
  plan: { ...installationOn(debian).plan, tools: ["curl", "ssh"] },
  async play(lab) {
    await followQuickStart(lab, TIMEOUTS);
    await lab.settle();
    // At a person's pace, the installed files would have reached the disk before the power cut.
    await lab.everywhere("systemctl enable ssh && sync -f /etc");
    const home = await Deno.makeTempDir({ prefix: "bascule-client-" });
    try {
      const site = await siteOf(lab, home);
      return {
        serving: await secondsOf(() => followOnBothNodes(site, "Serve from each node")),
        cables: await secondsOf(() => pullEachCable(site, lab)),
        power: await secondsOf(() => followOnBothNodes(site, "Cut the power of both data nodes")),
      };
    } finally {
      await Deno.remove(home, { recursive: true });
    }
  },
});
