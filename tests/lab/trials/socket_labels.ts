/**
 * A confined service reads from a volume under a small SELinux policy, which forbids what RHEL's
 * does: a service may not write to the agent's sockets. Linux 6.1 applies that rule to the requests
 * that the NBD driver sends from the service's process. Later kernels may use their own credentials.
 */
import assert from "node:assert/strict";
import { must } from "../../e2e/network.ts";
import type { Guest } from "../guest.ts";
import type { Lab } from "../lab.ts";
import { PLAIN } from "../plan.ts";
import type { Trial } from "../trial.ts";

const ID = "system_u:system_r";
const TYPES = ["kernel_t", "init_t", "initrc_t", "agent_t", "httpd_t", "unlabeled_t"];
const ALL = `{ ${TYPES.join(" ")} }`;
/** What the agent needs in order to use a socket with the kernel's label. */
const GRANTS = {
  label: "allow agent_t self:process setsockcreate;",
  create: "allow agent_t kernel_t:unix_stream_socket create;",
  read: "allow agent_t kernel_t:unix_stream_socket read;",
};
type Grant = keyof typeof GRANTS;

/** The permissions that it does not declare are granted to every domain. */
const policyWithout = (refused?: Grant) =>
  `class process class unix_stream_socket
sid kernel sid security sid unlabeled
class process { transition dyntransition setsockcreate }
class unix_stream_socket { create read write }
${TYPES.map((type) => `type ${type};`).join(" ")}
role system_r; role system_r types ${ALL};
allow ${ALL} ${ALL}:process { transition dyntransition };
allow kernel_t self:process *; allow kernel_t ${ALL}:unix_stream_socket *;
allow { agent_t httpd_t } self:unix_stream_socket *; allow agent_t kernel_t:unix_stream_socket write;
${Object.entries(GRANTS).flatMap(([name, rule]) => name === refused ? [] : [rule]).join(" ")}
user system_u roles system_r;
sid kernel ${ID}:kernel_t sid security ${ID}:unlabeled_t sid unlabeled ${ID}:unlabeled_t\n`;

const AGENT = `[Service]
SyslogIdentifier=bascule
ExecStart=
ExecStart=/bin/bash -c 'printf ${ID}:agent_t >/proc/self/attr/exec; exec /usr/local/bin/bascule run'
`;

async function loadPolicy(guest: Guest, refused?: Grant): Promise<void> {
  const directory = await Deno.makeTempDir({ prefix: "bsc-" });
  try {
    const [source, binary] = [`${directory}/policy.conf`, `${directory}/policy`];
    await Deno.writeTextFile(source, policyWithout(refused));
    await must(["checkpolicy", "-U", "allow", "-c", "31", "-o", binary, source]);
    // The kernel takes the policy in a single write.
    await guest.must(`set -e; mountpoint -q /sys/fs/selinux || mount -t selinuxfs x /sys/fs/selinux
      base64 -d >/run/policy <<<${(await Deno.readFile(binary)).toBase64()}
      cat /run/policy >/sys/fs/selinux/load; echo 1 >/sys/fs/selinux/enforce`);
  } finally {
    await Deno.remove(directory, { recursive: true });
  }
}

/** Without a scheduler, the driver sends each request from the reading process. */
async function readAs(guest: Guest, type: string, directory = "/srv"): Promise<void> {
  const pages = await guest.must(`set -e
    for device in /sys/block/nbd*/pid; do echo none >\${device%pid}queue/scheduler; done
    sync; echo 1 >/proc/sys/vm/drop_caches
    (printf ${ID}:${type} >/proc/self/attr/current; cat ${directory}/page?)`);
  assert.equal(pages, "1\n2\n3\n4\n5\n6\n");
}

async function restartInPlace(lab: Lab): Promise<void> {
  const log = await lab.logFromNow(lab.a);
  await lab.runWithRetry(lab.a, "bascule restart");
  await lab.until("the group is adopted", async () => / running +.*roup web /.test(await log()));
  await lab.waitInSync();
}

/** The witness learns of the problem from the heartbeats. */
async function isReported(lab: Lab): Promise<boolean> {
  const { problems } = (await lab.status(lab.witness))?.health ?? assert.fail("no status");
  return problems.some(({ code }) => code === "device-unstable");
}

/** Breaks when a socket of the first connection, of a restarted agent or of a snapshot lacks the label. */
async function keepsConnections(lab: Lab): Promise<void> {
  const { a } = lab;
  await readAs(a, "httpd_t");
  await restartInPlace(lab);
  await readAs(a, "httpd_t");
  await lab.runWithRetry(a, "bascule snapshot create data one");
  await a.must('mkdir /run/one; mount -o ro,noload "$(bascule snapshot attach data one)" /run/one');
  await readAs(a, "httpd_t", "/run/one");
  await a.must("umount /run/one && bascule snapshot detach data one");
  assert.doesNotMatch(await a.must("dmesg"), /result -13/);
  assert.equal((await lab.status(a))!.volumes[0]!.reconnections, undefined);
}

export const SOCKET_LABELS: Trial = {
  name: "selinux-sockets",
  about:
    "a confined reader keeps the device connected, and a policy that refuses the label is reported",
  plan: {
    ...PLAIN,
    deadtime: 45,
    lowLoad: true,
    resources: ['"mount:/srv"'],
    spareDisk: true,
    store: "/dev/vdd",
    tools: ["checkpolicy"],
    packages: ["dash"],
    kernelArguments: ["security=selinux", "enforcing=0"],
  },
  async play(lab) {
    const { a, b } = lab;
    await loadPolicy(a);
    await a.write("/etc/systemd/system/bascule.service.d/domain.conf", AGENT);
    await a.must("systemctl daemon-reload && systemctl restart bascule");
    await lab.settle();
    assert.match(
      await a.must("cat /proc/$(systemctl show -P MainPID bascule)/attr/current"),
      /agent_t/,
    );
    await a.must("for page in {1..6}; do echo $page >/srv/page$page; done");
    await keepsConnections(lab);

    for (const refused of Object.keys(GRANTS) as Grant[]) {
      await loadPolicy(a, refused);
      await restartInPlace(lab);
      await readAs(a, "kernel_t");
    }
    assert.ok(!await isReported(lab), "restarts in place are reported as lost connections");
    await lab.until("the lost connections are reported", async () => {
      await readAs(a, "httpd_t");
      return await isReported(lab);
    });
    await lab.move(b);
    await lab.until("the problem has ended", async () => !await isReported(lab));
  },
};
