/** The rules of claiming, with the Hetzner Cloud API. */
import assert from "node:assert/strict";
import { MissingPrerequisite } from "../../../src/resource/process/prerequisite_watch.ts";
import { makeCertificates } from "../../dataplane/certificates.ts";
import { must } from "../../e2e/network.ts";
import { testWith } from "../../needs.ts";
import { withDirectory } from "../fixtures.ts";
import { until } from "../../wait.ts";
import { Bench, LOOPBACK, start } from "./bench.ts";
import { outage, SECRET, type Server } from "./cloud.ts";
import { FLOATING_IP, HetznerCloud, hetznerKeys, refusal } from "./hetzner_cloud.ts";

let addresses = 0;

class Project extends Bench<HetznerCloud> {
  constructor(address = `203.0.113.${++addresses}`, tls?: Deno.TlsCertifiedKeyPem) {
    super(new HetznerCloud(address, LOOPBACK), tls);
  }

  on(node: Server, keys = "", address = `${this.cloud.address}/32`) {
    const provider = `${hetznerKeys(this.directory, this.origin)}\n${keys}`;
    return this.claimant(
      node,
      provider,
      `kind = "ip", address = "${address}", start_timeout = "1ms"`,
    );
  }
}

testWith("hcloud")("Hetzner's client accepts the simulated API", async () => {
  await using project = new Project();
  const { cloud, origin, directory } = project;
  const settings = [`HOME=${directory}`, `HCLOUD_ENDPOINT=${origin}/v1`, `HCLOUD_TOKEN=${SECRET}`];
  const hcloud = (words: string) => must(["env", ...settings, "hcloud", ...words.split(" ")]);
  assert.ok((await hcloud("floating-ip list -o columns=ip")).includes("198.18.0.50"));
  await hcloud(`floating-ip assign ${FLOATING_IP} 4712`);
  assert.equal(
    await hcloud(`floating-ip describe ${FLOATING_IP} -o format={{.Server.ID}}`),
    "4712\n",
  );
  assert.equal(await hcloud("server ip 4711"), "127.0.0.1\n");
  cloud.failingActions = 1;
  await assert.rejects(hcloud(`floating-ip assign ${FLOATING_IP} 4711`), /action_failed/);
  cloud.token = "another";
  await assert.rejects(hcloud("server ip 4711"), /\(unauthorized\)/);
});

Deno.test("an assignment that is accepted and then fails is repeated, and a stop releases nothing", async () => {
  await using project = new Project("2001:db8:0:1::/64");
  const [{ cloud }, alpha] = [project, project.on("alpha", "", "2001:db8:0:1::5/128")];
  cloud.failingActions = 1;
  await start(alpha);
  await alpha.end();
  assert.equal(cloud.holder, "alpha");
  await start(alpha);
  await project.requested(2);
  assert.deepEqual(cloud.claims, ["alpha", "alpha"]);
});

Deno.test("a start waits for the pending action of the previous owner", async () => {
  await using project = new Project();
  const [{ cloud }, alpha] = [project, project.on("alpha")];
  cloud.route = () => until("beta finds the address locked", () => cloud.claims.includes("beta"));
  alpha.begin();
  await until("alpha claims", () => cloud.claims.length > 0);
  await alpha.end();
  await start(project.on("beta"));
  assert.deepEqual([cloud.holder, ...cloud.claims], ["beta", "alpha", "beta", "beta"]);
});

Deno.test("nothing is claimed without a lease or in maintenance mode", async () => {
  await using project = new Project();
  const [{ cloud }, alpha] = [project, project.on("alpha")];
  await cloud.point("beta");
  // The read fails, and the lease expires while the claim looks up the ID of the address.
  cloud.fault = () => cloud.requests === 1 ? outage() : void (project.hasLease = false);
  alpha.begin();
  await project.requested(5);
  [cloud.fault, project.hasLease, project.inMaintenance] = [undefined, true, true];
  await project.requested(2);
  assert.deepEqual(cloud.claims, []);
  assert.deepEqual(alpha.caveat(), { misdirected: "provider cloud points the address at beta" });
});

Deno.test("an outage, a rate limit or a revoked token stops neither a group nor its restart", async () => {
  const faults = [{ fault: outage }, { remaining: 0 }, { token: "another" }];
  await Promise.all(faults.map(async (fault) => {
    await using project = new Project();
    const alpha = project.on("alpha");
    await start(alpha);
    Object.assign(project.cloud, fault);
    await until("the fault is reported", () => alpha.caveat().unconfirmed);
    await alpha.end();
    await start(alpha);
    await project.requested(6);
    assert.equal(alpha.refusal(), undefined);
    assert.match(alpha.caveat().unconfirmed!, /503|rate_limit_exceeded|unauthorized/);
    assert.ok(!JSON.stringify([alpha.caveat(), project.context.lines]).includes(SECRET));
  }));
});

Deno.test("during an outage, a node starts only if no other node has run the group", async () => {
  await using project = new Project();
  let hasMoved = false;
  project.runsElsewhere = () => hasMoved;
  project.cloud.fault = outage;
  const alpha = project.on("alpha");
  await assert.rejects(start(alpha, 200), MissingPrerequisite);
  await until("it may try again", () => alpha.ready().then(() => true, () => false));
  await start(alpha);
  hasMoved = true;
  await alpha.end();
  await assert.rejects(start(alpha, 500), MissingPrerequisite);
  await assert.rejects(alpha.ready(), /503/);
  project.cloud.fault = undefined;
  await alpha.ready();
});

Deno.test("a read-only token fails the start, and is reported until it is replaced", async () => {
  await using project = new Project();
  const [{ cloud }, alpha] = [project, project.on("alpha")];
  cloud.fault = ({ method }) => method === "POST" ? refusal(403, "token_readonly") : undefined;
  await assert.rejects(start(alpha), /at no node \(token_readonly/);
  assert.ok(alpha.refusal());
  await assert.rejects(alpha.preflight(), /is read-only/);
  await Deno.writeTextFile(`${project.directory}/token`, cloud.token = "another");
  await alpha.preflight();
});

Deno.test("a passive node finds wrong IDs, wrong files and an API that hangs", async () => {
  await using project = new Project();
  await assert.rejects(project.on("beta").preflight(), /beta has no address of server 4712/);
  await assert.rejects(project.on("alpha", "", "203.0.113.250/32").preflight(), /no Floating IP/);
  const answer = Promise.withResolvers<Response>();
  project.cloud.fault = () => answer.promise.then(outage);
  const alpha = project.on("alpha", 'timeout = "100ms"');
  await assert.rejects(alpha.preflight(), /timed out/).finally(() => answer.resolve(outage()));
  await Deno.writeTextFile(`${project.directory}/token`, `# comment\n${SECRET}`);
  await assert.rejects(alpha.preflight(), /only the token/);
  await Deno.remove(`${project.directory}/token`);
  await assert.rejects(alpha.preflight(), /does not exist/);
  assert.deepEqual(project.cloud.claims, []);
});

Deno.test("the last requests of the budget are kept for a failover", async () => {
  await using project = new Project();
  const [{ cloud }, alpha] = [project, project.on("alpha")];
  cloud.remaining = 100;
  await alpha.preflight();
  const used = cloud.requests;
  await alpha.preflight();
  assert.equal(cloud.requests, used);
  await start(alpha);
  assert.equal(cloud.holder, "alpha");
});

withDirectory("the token is sent only to a server with a trusted certificate", async (dir) => {
  const { tls } = await makeCertificates(`${dir}/tls`);
  const [cert, key] = [Deno.readTextFileSync(tls.certificate), Deno.readTextFileSync(tls.key)];
  await using project = new Project(undefined, { cert, key });
  await assert.rejects(project.on("alpha").preflight(), /certificate/);
  assert.equal(project.cloud.requests, 0);
  await start(project.on("alpha", `ca_file = "${dir}/tls/ca-cert.pem"`));
}, { needs: ["openssl"] });
