/** Reads `[providers.NAME]`. */
import type { ProviderConfig } from "../provider_types.ts";
import type { Problems } from "../syntax/problem.ts";
import {
  absolutePath,
  choice,
  duration,
  fail,
  integer,
  type Reader,
  readTable,
  table,
  TableReader,
  text,
} from "../syntax/schema.ts";
import type { TomlTable } from "../syntax/toml.ts";
import { requireAbsolute } from "../values/bounded_command.ts";
import type { Claims } from "../values/claims.ts";
import { checkPlainName } from "../values/names.ts";
import { argv } from "../values/program.ts";
import type { NodeSet } from "./nodes.ts";
import { checkDataNode } from "./volumes.ts";

/** All declared providers by name. A provider that has errors is undefined. */
export type ProviderSet = ReadonlyMap<string, ProviderConfig | undefined>;

const DEFAULTS = { interval: 10_000, requestTimeout: 5000, commandTimeout: 20_000 } as const;
const READERS = { hetzner: readHetzner, aws: readAws, command: readCommands } as const;
const KIND = choice(["hetzner", "aws", "command"]);

/** Reads all providers. */
export function readProviders(
  all: TomlTable | undefined,
  nodes: NodeSet,
  problems: Problems,
): ProviderSet {
  return new Map([...all?.entries ?? []].map(([name, entry]) => {
    checkPlainName(name, entry.at, problems);
    const body = table(entry.value, problems);
    // Without a kind, all other keys would be reported as unknown.
    const kind = body && new TableReader(body, problems).required("kind", KIND, '"hetzner"')?.value;
    const provider = kind && readTable(body, problems, (reader) => {
      reader.optional("kind", text);
      const interval = reader.optional("interval", duration(1000))?.value ?? DEFAULTS.interval;
      const timeout = reader.optional("timeout", duration(100))?.value ??
        (kind === "command" ? DEFAULTS.commandTimeout : DEFAULTS.requestTimeout);
      const own = READERS[kind](reader, nodes);
      return own && { name, interval, timeout, ...own };
    });
    return [name, provider];
  }));
}

/** Warns of unused providers, because an address without its `provider` key would start anyway. */
export function reviewProviders(
  all: TomlTable | undefined,
  claims: Claims,
  problems: Problems,
): void {
  for (const [name, { at }] of all?.entries ?? []) {
    if (claims.owner(`provider ${name}`) !== undefined) continue;
    problems.warning(at, `no resource uses this provider; add provider = "${name}" to an address`);
  }
}

function readHetzner(reader: TableReader, nodes: NodeSet) {
  reader.refused("token", "put the token into a file, and specify that file with token_file");
  const file = reader.required("token_file", absolutePath, '"/etc/bascule/hetzner-token"');
  const ids = identifiers(integer(1, Number.MAX_SAFE_INTEGER), nodes);
  const servers = reader.required("servers", ids, "{ node1 = 4711, node2 = 4712 }")?.value;
  const access = readAccess(reader, "https://api.hetzner.cloud/v1");
  return file && servers &&
    { kind: "hetzner", credentialsFile: file.value, servers, ...access } as const;
}

function readAws(reader: TableReader, nodes: NodeSet) {
  const file = reader.required("credentials_file", absolutePath, '"/etc/bascule/aws"');
  const name = matching(/^[a-z]+(-[a-z]+)+-\d+$/, "a region", "eu-west-1");
  const region = reader.required("region", name, '"eu-west-1"')?.value;
  const id = matching(/^eni-[\da-f]+$/, "the ID of a network interface", "eni-0a1b2c3d");
  const example = '{ node1 = "eni-0a1b2c3d", node2 = "eni-4e5f6a7b" }';
  const servers = reader.required("interfaces", identifiers(id, nodes), example)?.value;
  const domain = region?.startsWith("cn-") ? "amazonaws.com.cn" : "amazonaws.com";
  const access = readAccess(reader, `https://ec2.${region}.${domain}`);
  if (!file || !region || !servers) return undefined;
  return { kind: "aws", credentialsFile: file.value, region, servers, ...access } as const;
}

function readCommands(reader: TableReader, nodes: NodeSet) {
  const claim = reader.required("claim", command, '["/usr/local/sbin/point-here"]')?.value;
  const holder = reader.required("holder", command, '["/usr/local/sbin/print-holder"]')?.value;
  const file = reader.optional("credentials_file", absolutePath);
  const ids = identifiers(matching(/^\S+$/, "one word", "server-1"), nodes);
  const names = [...nodes.declared].filter(([, { witness }]) => !witness).map(([name]) => name);
  const servers = reader.optional("servers", ids)?.value ??
    Object.fromEntries(names.sort().map((name) => [name, name]));
  return claim && holder &&
    {
      kind: "command",
      claim,
      holder,
      servers,
      ...(file && { credentialsFile: file.value }),
    } as const;
}

function readAccess(reader: TableReader, usual: string) {
  const certificates = reader.optional("ca_file", absolutePath);
  return {
    endpoint: reader.optional("endpoint", endpoint)?.value ?? usual,
    ...(certificates && { caFile: certificates.value }),
  };
}

const command: Reader<readonly string[]> = (value, problems) => {
  const words = argv(value, problems);
  if (words !== undefined) requireAbsolute({ value: words, at: value.at }, problems);
  return words;
};

const endpoint: Reader<string> = (value, problems) => {
  const written = text(value, problems);
  if (written === undefined) return undefined;
  const url = URL.parse(written);
  if (url === null || !/^https?:$/.test(url.protocol) || url.href !== url.origin + url.pathname) {
    return fail(
      value,
      'write a URL without a login or a query, as in "https://HOST/PATH"',
      problems,
    );
  }
  if (url.protocol === "http:" && !/^(127\.[\d.]+|\[::1\]|localhost)$/.test(url.hostname)) {
    problems.warning(value.at, "the credentials would be sent without encryption; use https");
  }
  return url.href.replace(/\/+$/, "");
};

/** Reads a string of a certain form. */
export function matching(form: RegExp, noun: string, example: string): Reader<string> {
  return (value, problems) => {
    const word = text(value, problems);
    if (word === undefined || form.test(word)) return word;
    return fail(
      value,
      `${JSON.stringify(word)} is not ${noun}; write for example "${example}"`,
      problems,
    );
  };
}

/** With the same identifier, two nodes would each take the other's claim for their own. */
function identifiers(
  read: Reader<string | number>,
  nodes: NodeSet,
): Reader<Record<string, string>> {
  return (value, problems) => {
    const body = table(value, problems);
    const owners = new Map<string, string>();
    for (const [node, entry] of body?.entries ?? []) {
      const id = read(entry.value, problems)?.toString();
      if (!checkDataNode(node, entry.at, "run a group", nodes, problems) || id === undefined) {
        continue;
      }
      if (!owners.has(id)) owners.set(id, node);
      else {fail(
          entry.value,
          `${id} is also the ID of ${owners.get(id)}; correct one of them`,
          problems,
        );}
    }
    if (owners.size !== body?.entries.size) return undefined;
    return Object.fromEntries([...owners].map(([id, node]) => [node, id]).sort());
  };
}
