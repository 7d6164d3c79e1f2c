/** The requests to EC2, as moto understands them. */
import assert from "node:assert/strict";
import { testWith } from "../../needs.ts";
import { until } from "../../wait.ts";
import { AwsCloud, ec2Error, METHODS, Moto, valueIn } from "./aws_cloud.ts";
import { Bench, LOOPBACK, start } from "./bench.ts";
import type { Server } from "./cloud.ts";

let addresses = 100;

async function vpcOf(moto: Moto, method: AwsCloud["method"], address = `203.0.113.${++addresses}`) {
  const cloud = new AwsCloud(moto, method, address);
  await cloud.create("127.0.0.0/24", LOOPBACK);
  const bench = new Bench(cloud);
  const on = (
    node: Server,
    resource = cloud.resource,
    keys = cloud.keys(bench.directory, bench.origin),
  ) => bench.claimant(node, keys, resource);
  return Object.assign(bench, { on });
}

async function moves(moto: Moto, method: AwsCloud["method"], address?: string): Promise<void> {
  await using vpc = await vpcOf(moto, method, address);
  const [{ cloud }, alpha] = [vpc, vpc.on("alpha")];
  await cloud.point("beta");
  await alpha.preflight();
  await assert.rejects(vpc.on("beta").preflight(), /beta does not have the address of eni-/);
  assert.deepEqual(cloud.claims, []);
  const throttled = cloud.requests + 3;
  cloud.fault = () =>
    cloud.requests <= throttled ? ec2Error(503, "RequestLimitExceeded") : undefined;
  await start(alpha);
  assert.equal(cloud.holder, "alpha");
  // With routes, this changes only one of the two tables.
  await cloud.point("beta");
  await until("alpha corrects it", () => cloud.holder === "alpha" && !alpha.caveat().misdirected);
}

async function findsMistakes(moto: Moto): Promise<void> {
  await using vpc = await vpcOf(moto, "route");
  const { cloud } = vpc;
  await assert.rejects(
    vpc.on("alpha", cloud.resource.replace("113", "114")).preflight(),
    /has no route to/,
  );
  await cloud.checkSources("alpha", true);
  await assert.rejects(vpc.on("alpha").preflight(), /source\/destination check/);
}

async function survivesDeletion(moto: Moto): Promise<void> {
  await using vpc = await vpcOf(moto, "secondary address");
  await moto.must({
    Action: "DeleteNetworkInterface",
    NetworkInterfaceId: vpc.cloud.interfaces.beta,
  });
  const alpha = vpc.on("alpha");
  await start(alpha);
  assert.deepEqual(alpha.caveat(), {});
}

async function survivesDeletedTable(moto: Moto): Promise<void> {
  await using vpc = await vpcOf(moto, "route");
  const [first, second] = vpc.cloud.tables;
  await moto.must({ Action: "DeleteRouteTable", RouteTableId: first! });
  const alpha = vpc.on("alpha");
  await start(alpha);
  await until("the address is confirmed", () => Object.keys(alpha.caveat()).length === 0);
  assert.equal(vpc.cloud.holder, "alpha");
  await assert.rejects(alpha.preflight(), new RegExp(`${first} does not exist`));
  await moto.must({ Action: "DeleteRouteTable", RouteTableId: second! });
  await until("no table is left", () => /at no node.*NotFound/.test(alpha.caveat().misdirected!));
}

/** This makes moto check all further requests, so it must come last. */
async function signs(moto: Moto): Promise<void> {
  await using vpc = await vpcOf(moto, "Elastic IP");
  const user = async (UserName: string, ...Action: string[]) => {
    const PolicyDocument = JSON.stringify({
      Version: "2012-10-17",
      Statement: [{ Effect: "Allow", Action, Resource: "*" }],
    });
    await moto.must({ Action: "CreateUser", UserName }, "iam");
    await moto.must({ Action: "PutUserPolicy", UserName, PolicyName: "p", PolicyDocument }, "iam");
    const key = await moto.must({ Action: "CreateAccessKey", UserName }, "iam");
    return [valueIn(key, "AccessKeyId"), valueIn(key, "SecretAccessKey")] as const;
  };
  const reads = ["ec2:DescribeAddresses", "ec2:DescribeNetworkInterfaces"];
  const [reader, writer] = [
    await user("r", ...reads),
    await user("w", ...reads, "ec2:AssociateAddress"),
  ];
  await (await fetch(`${moto.origin}/moto-api/reset-auth`, { method: "POST", body: "0" })).text();
  const as = (id: string, secret: string) =>
    vpc.on("alpha", undefined, vpc.cloud.keys(vpc.directory, moto.origin, id, secret));
  await assert.rejects(as(writer[0], "mistyped").preflight(), /AuthFailure/);
  await assert.rejects(as(...reader).preflight(), /AssociateAddress: (AccessDenied|Unauthorized)/);
  await as(...writer).preflight();
  await start(as(...writer));
}

testWith("moto_server")("addresses in EC2", async (test) => {
  await using moto = new Moto();
  await moto.started();
  for (const method of METHODS) {
    await test.step(`${method}: it moves despite throttling`, () => moves(moto, method));
  }
  await test.step("an IPv6 route moves", () => moves(moto, "route", "2001:db8::7"));
  await test.step("a passive node finds mistakes in the VPC", () => findsMistakes(moto));
  await test.step("the interface of the lost node may be deleted", () => survivesDeletion(moto));
  await test.step("one of the route tables may be deleted", () => survivesDeletedTable(moto));
  await test.step("the signature is valid, and a dry run finds a missing permission", () =>
    signs(moto));
});
