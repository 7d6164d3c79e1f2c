/** How `bascule apply` prints the steps of a plan. */
import assert from "node:assert/strict";
import { step } from "../../src/admin/apply/plan/situation.ts";
import { describeStep, type Plan, type Step } from "../../src/admin/apply/steps.ts";
import { planLines } from "../../src/cli/apply/plan_text.ts";

const NAMES = ["db", "git", "mail", "web", "wiki"];
const forEach = (make: (name: string) => Step) => NAMES.map(make);
const onDisk = (volume: string) => ({ volume, disk: `/dev/${volume}` });

function planOf(steps: readonly Step[]): Plan {
  const texts = { differences: [], notes: ["It is noted"], warnings: ["It is risky"] };
  return { ...texts, steps, outlook: [] } as unknown as Plan;
}

const SETUP = [
  ...forEach((it) => step("a", { action: "create-mount-point", path: `/srv/${it}` })),
  step("b", { action: "create-mount-point", path: "/srv/db" }),
  ...NAMES.flatMap((volume) => [
    step("a", { action: "install-packages", packages: ["rsync"] }),
    step("a", { action: "format", ...onDisk(volume) }),
    step("a", { action: "copy-data", volume, paths: [`/var/${volume}`] }),
    step("b", { action: "create-replica", ...onDisk(volume) }),
  ]),
  ...forEach((it) => step("b", { action: "take-over", service: `systemd:${it}`, stops: false })),
  step("a", { action: "verify" }),
];

Deno.test("a plan has one line for each node and kind of step", () => {
  const disks = "/dev/db, /dev/git, /dev/mail, /dev/web and /dev/wiki";
  assert.deepEqual(planLines(planOf(SETUP)), [
    "Plan:",
    "  1. a  create the mount points /srv/db, /srv/git, /srv/mail and 2 more",
    "  6. b  create the mount point /srv/db",
    "  7. a  install rsync, without starting or enabling a service",
    `  8. a  format the new volumes on the blank disks ${disks}`,
    "  9. a  fill the volumes db, git, mail and 2 more, while the services run",
    ` 10. b  create empty replicas on ${disks}`,
    " 27. b  disable systemd:db, systemd:git, systemd:mail and 2 more",
    " 32. a  verify that the cluster runs the configuration",
    "Similar steps share a line. To see all 32 steps, add --verbose.",
    "No service is interrupted.",
    "Note: It is noted.",
    "Warning: It is risky.",
  ]);
});

Deno.test("a verbose plan has every step", () => {
  const lines = planLines(planOf(SETUP), { verbose: true });
  assert.deepEqual(lines.slice(1, -3).map((it) => it.slice(8)), SETUP.map(describeStep));
});

// Breaks when an administrator confirms an outage or a loss that the plan has not shown.
Deno.test("the steps that interrupt a service or destroy data are never combined", () => {
  const outage = (group: string) => [{ group, resources: [`systemd:${group}`] }];
  const plan = planOf([
    ...forEach((it) => step("a", { action: "take-over", service: `systemd:${it}`, stops: true })),
    ...forEach((it) => step("b", { action: "create-replica", ...onDisk(it) }, outage(it))),
    ...forEach((it) => step("a", { action: "restart-agent", inPlace: false }, outage(it))),
    ...(["unformat", "dissolve", "erase", "grow"] as const)
      .flatMap((action) => forEach((it) => step("b", { action, ...onDisk(it) }))),
  ]);
  assert.deepEqual(planLines(plan), planLines(plan, { verbose: true }));
});

Deno.test("the steps of different stages do not share a line", () => {
  const steps = ["first", "second"].map((stage) => ({ ...step("a", { action: "push" }), stage }));
  assert.deepEqual(planLines(planOf(steps)).slice(0, 4), [
    "Plan for stage 1 of 2: first",
    "  1. a  push the configuration",
    "Plan for stage 2 of 2: second",
    "  1. a  push the configuration",
  ]);
});
