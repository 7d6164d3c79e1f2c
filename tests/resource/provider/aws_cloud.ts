/** EC2 as moto implements it, behind a proxy that adds the documented behaviour that moto lacks. */
import assert from "node:assert/strict";
import { freePort } from "../../ports.ts";
import { sleep } from "../../../src/os/process/timers.ts";
import { Cloud, SECRET, type Server } from "./cloud.ts";

/** The ways in which EC2 moves an address. */
export const METHODS = ["secondary address", "route", "Elastic IP"] as const;
type Query = Record<string, string>;

/** The text of the first element with this name. */
export function valueIn(xml: string, name: string): string {
  return new RegExp(`<${name}>(.*?)<`).exec(xml)?.[1] ?? assert.fail(`no ${name} in ${xml}`);
}

/** An error response. */
export function ec2Error(status: number, code: string): Response {
  const error = `<Error><Code>${code}</Code><Message>${code}</Message></Error>`;
  return new Response(`<Response><Errors>${error}</Errors></Response>`, { status });
}

/** A moto server on the loopback interface. */
export class Moto {
  readonly origin = `http://127.0.0.1:${freePort()}`;
  readonly #process = new Deno.Command("moto_server", {
    args: ["-H", "127.0.0.1", "-p", new URL(this.origin).port],
    env: { MOTO_EC2_LOAD_DEFAULT_AMIS: "false", AWS_EC2_METADATA_DISABLED: "true" },
    stdin: "null",
    stdout: "null",
    stderr: "null",
  }).spawn();

  async started(): Promise<void> {
    for (let attempt = 0; attempt < 600; attempt++, await sleep(200)) {
      if (await this.must({ Action: "DescribeVpcs" }).catch(() => false)) return;
    }
    assert.fail("moto does not answer");
  }

  /** The header only tells moto the service and the region. */
  async post(query: Query, service = "ec2"): Promise<Response> {
    const authorization =
      `AWS4-HMAC-SHA256 Credential=test/20260101/eu-west-1/${service}/aws4_request`;
    const response = await fetch(this.origin, {
      method: "POST",
      headers: { authorization },
      body: new URLSearchParams(query),
    });
    // The node that asked may have lost power, and would leave the body unread.
    return new Response(await response.text(), { status: response.status });
  }

  async must(query: Query, service?: string): Promise<string> {
    const response = await this.post(query, service);
    const text = await response.text();
    assert.ok(response.ok, text);
    return text;
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#process.kill("SIGKILL");
    await this.#process.status;
  }
}

/** A VPC with two interfaces, two route tables and one address. */
export class AwsCloud extends Cloud {
  readonly interfaces = { alpha: "", beta: "" };
  readonly tables: string[] = [];
  /** The number of requests that were rejected because of their time. */
  expired = 0;
  #allocation = "";

  constructor(
    readonly moto: Moto,
    readonly method: typeof METHODS[number],
    readonly address: string,
  ) {
    super();
  }

  async create(network: string, hosts: Readonly<Record<Server, string>>): Promise<void> {
    const make = async (name: string, query: Query) => valueIn(await this.moto.must(query), name);
    const VpcId = await make("vpcId", { Action: "CreateVpc", CidrBlock: network });
    const SubnetId = await make("subnetId", { Action: "CreateSubnet", VpcId, CidrBlock: network });
    for (const server of ["alpha", "beta"] as const) {
      const id = await make("networkInterfaceId", {
        Action: "CreateNetworkInterface",
        SubnetId,
        PrivateIpAddress: hosts[server],
      });
      this.interfaces[server] = id;
      await this.checkSources(server, false);
      this.tables.push(await make("routeTableId", { Action: "CreateRouteTable", VpcId }));
      await this.moto.must({ Action: "CreateRoute", ...this.#route(this.tables.at(-1)!, id) });
    }
    if (this.method !== "Elastic IP") return;
    this.#allocation = await make("allocationId", {
      Action: "AllocateAddress",
      Domain: "vpc",
      Address: this.address,
    });
  }

  async checkSources(server: Server, on: boolean): Promise<void> {
    await this.moto.must({
      Action: "ModifyNetworkInterfaceAttribute",
      NetworkInterfaceId: this.interfaces[server],
      "SourceDestCheck.Value": `${on}`,
    });
  }

  /** Returns the keys of `[providers.NAME]`, and writes the credentials into `directory`. */
  keys(directory: string, origin: string, id = "AKIATEST", secret = SECRET): string {
    const text = `[default]\naws_access_key_id = ${id}\naws_secret_access_key = ${secret}\n`;
    Deno.writeTextFileSync(`${directory}/aws`, text, { mode: 0o600 });
    return `kind = "aws"\nregion = "eu-west-1"\nendpoint = "${origin}"
      credentials_file = "${directory}/aws"
      interfaces = { alpha = "${this.interfaces.alpha}", beta = "${this.interfaces.beta}" }`;
  }

  /** The keys of the resource, without its provider. */
  get resource(): string {
    if (this.method === "Elastic IP") return `kind = "external", address = "${this.address}"`;
    const tables = this.method === "route" ? `, route_tables = ${JSON.stringify(this.tables)}` : "";
    return `kind = "ip", address = "${this.#destination}", interface = "eth0"${tables}`;
  }

  override async point(to: Server): Promise<void> {
    const NetworkInterfaceId = this.interfaces[to];
    const query: Query = this.method === "route"
      ? { Action: "ReplaceRoute", ...this.#route(this.tables[1]!, NetworkInterfaceId) }
      : this.method === "Elastic IP"
      ? { Action: "AssociateAddress", AllocationId: this.#allocation, AllowReassociation: "true" }
      : {
        Action: "AssignPrivateIpAddresses",
        "PrivateIpAddress.1": this.address,
        AllowReassignment: "true",
      };
    assert.ok((await this.#move(to, { ...query, NetworkInterfaceId })).ok);
  }

  protected async answer(request: Request): Promise<Response> {
    const query = Object.fromEntries(new URLSearchParams(await request.text()));
    const signedAt = Temporal.Instant.from(request.headers.get("x-amz-date")!).epochMilliseconds;
    if (Math.abs(signedAt - Date.now()) > 300_000) {
      this.expired++;
      return ec2Error(401, "AuthFailure");
    }
    // moto would carry out this dry run.
    if (query.DryRun && query.Action === "ReplaceRoute") return ec2Error(412, "DryRunOperation");
    if (query.DryRun || query.Action!.startsWith("Describe")) return await this.moto.post(query);
    const to = query.NetworkInterfaceId === this.interfaces.alpha ? "alpha" : "beta";
    await this.admit(to);
    return await this.#move(to, query);
  }

  async #move(to: Server, query: Query): Promise<Response> {
    // moto would leave a reassigned address on both interfaces.
    if (query.Action === "AssignPrivateIpAddresses" && this.holder && this.holder !== to) {
      if (query.AllowReassignment !== "true") return ec2Error(400, "InvalidParameterValue");
      await this.moto.must({
        Action: "UnassignPrivateIpAddresses",
        NetworkInterfaceId: this.interfaces[this.holder],
        "PrivateIpAddress.1": this.address,
      });
    }
    const response = await this.moto.post(query);
    // The client's subnet uses the second table.
    if (response.ok && query.RouteTableId !== this.tables[0]) await super.point(to);
    return response;
  }

  get #destination(): string {
    return `${this.address}/${this.address.includes(":") ? 128 : 32}`;
  }

  #route(RouteTableId: string, NetworkInterfaceId: string): Query {
    const key = this.address.includes(":") ? "DestinationIpv6CidrBlock" : "DestinationCidrBlock";
    return { RouteTableId, NetworkInterfaceId, [key]: this.#destination };
  }
}
