/** Translates the resource agents that move an address at AWS or Hetzner into uses of a provider. */
import { tomlArray, tomlString } from "../../base/quote.ts";
import type { Draft } from "../result/draft.ts";
import { addAddress, interfaceOf, type Target } from "../result/services.ts";
import { type Settings, tomlTable } from "../result/toml.ts";
import type { Primitive } from "./resources.ts";

/** The agents that move an address which is also on an interface, and the parameters that name it. */
const MOVERS: ReadonlyMap<string, readonly string[]> = new Map([
  ["heartbeat:awsvip", ["secondary_private_ip"]],
  ["heartbeat:aws-vpc-move-ip", ["ip", "address"]],
  ["suse:aws-vpc-move-ip", ["ip", "address"]],
  ["hetzner:floating_ip", ["ip"]],
]);
const NO_SERVICE = /^(IPaddr2?|IPv6addr|Route|Filesystem|drbd(disk)?|aws.*|floating_ip)$/;
const OF_THE_CLIENT = [
  "awscli",
  "api_delay",
  "monapi",
  "lookup_type",
  "curl_retries",
  "curl_sleep",
];

/** The keys that an IPaddr2 gains from a cloud agent for the same address among `others`. */
export function routingOf(local: Primitive, others: readonly Primitive[], draft: Draft): Settings {
  const address = localAddress(local);
  const mover = address && others.find((each) => movedAddress(each) === address);
  return mover ? providerKeys(mover, draft) : [];
}

/** Returns false if the primitive needs its resource agent. `others` are those of its group. */
export function addCloudAgent(
  target: Target,
  primitive: Primitive,
  others: readonly Primitive[],
): boolean {
  if (nameOf(primitive) === "heartbeat:awseip") return addElasticIp(target, primitive, others);
  const ip = movedAddress(primitive);
  if (ip === undefined) return false;
  const take = (name: string) => primitive.parameters.get(name)?.takeValue();
  MOVERS.get(nameOf(primitive))!.forEach(take);
  const [device, label] = [take("interface"), take("iflabel")];
  if (others.some((each) => localAddress(each) === ip)) {
    target.source.differs("it is merged with the ip resource of its address, whose timeouts apply");
    return true;
  }
  if (!device) {
    target.draft.notes.failover.add(
      `the interface eth0 of ${ip} is a guess; compare it with the output of "ip link"`,
    );
  }
  const settings = [...providerKeys(primitive, target.draft), ...target.settings ?? []];
  const prefix = ip.includes(":") ? "128" : "32";
  addAddress({ ...target, settings }, { ip, prefix, label, ...interfaceOf(device || "eth0") });
  return true;
}

function addElasticIp(
  { draft, group, source, settings = [] }: Target,
  primitive: Primitive,
  others: readonly Primitive[],
): boolean {
  const { parameters } = primitive;
  const [address, inner] = [
    parameters.get("elastic_ip"),
    parameters.get("private_ip_address")?.value,
  ];
  if (inner && others.some((each) => movedAddress(each) === inner)) {
    for (const pair of parameters.values()) pair.take(1);
    source.requires(
      `it needs no resource, because AWS moves an Elastic IP together with ${inner}. ` +
        "Associate the two addresses again after the old cluster has stopped",
    );
    return true;
  }
  if (inner || !address || others.every(({ agent }) => NO_SERVICE.test(agent.type))) return false;
  parameters.get("allocation_id")?.dismiss("the agent finds the allocation by its address");
  const own: Settings = [["kind", tomlString("external")], [
    "address",
    tomlString(address.takeValue()),
  ]];
  group.resources.push({
    toml: tomlTable([...own, ...providerKeys(primitive, draft), ...settings]),
  });
  return true;
}

function providerKeys({ agent, parameters }: Primitive, { providers, notes }: Draft): Settings {
  for (const name of OF_THE_CLIENT) parameters.get(name)?.dismiss("the agent calls the API itself");
  for (const name of ["profile", "auth_type", "api_token"]) {
    parameters.get(name)?.dismiss("the credentials are in a file that the provider specifies");
  }
  const kind = agent.provider === "hetzner" ? "hetzner" : "aws";
  providers.set(kind, {
    region: parameters.get("region")?.takeValue() || providers.get(kind)?.region,
  });
  const secret = kind === "aws" ? "an access key (instance roles are not used)" : "the API token";
  notes.failover.add(
    `complete [providers.${kind}], and put ${secret} into the file that it specifies`,
  );
  const tables = parameters.get("routing_table")?.takeValue().match(/[^\s,]+/g);
  return [
    ["provider", tomlString(kind)],
    ...tables ? [["route_tables", tomlArray(tables)] as const] : [],
  ];
}

function nameOf({ agent: { provider, type } }: Primitive): string {
  return `${provider}:${type}`;
}

/** An agent that assumes the role of another account is kept, because a provider cannot do that. */
function movedAddress(primitive: Primitive): string | undefined {
  if (primitive.parameters.get("routing_table_role")?.value) return undefined;
  return addressIn(primitive, MOVERS.get(nameOf(primitive)) ?? []);
}

function localAddress(primitive: Primitive): string | undefined {
  const adds = /^heartbeat:(IPaddr2?|IPv6addr)$/.test(nameOf(primitive));
  return adds ? addressIn(primitive, ["ip", "ipv6addr"]) : undefined;
}

function addressIn({ parameters }: Primitive, names: readonly string[]): string | undefined {
  return names.map((name) => parameters.get(name)?.value.split("/")[0]).find(Boolean);
}
