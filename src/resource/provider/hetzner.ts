/** Floating IPs in the Hetzner Cloud API, version 1. */
import { floatingIpOf } from "../../config/groups/provided_addresses.ts";
import type { HetznerProvider } from "../../config/provider_types.ts";
import { listAddresses } from "../../os/net/netlink.ts";
import { pause } from "../../os/process/timers.ts";
import { type Call, type ProviderApi, Refusal } from "./api.ts";
import { contentOf, quotable } from "./credentials.ts";
import { send } from "./http.ts";

/** The share of the project's hourly requests that routine reads leave for a failover. */
const RESERVE = 1 / 4;
/** Milliseconds between routine reads below the reserve. The budget grows by one request a second. */
const SPACING = { least: 30_000, perAddress: 10_000 } as const;
const ACTION_POLLS = { count: 20, pause: 500 } as const;
const MAX_PAGES = 40;

interface FloatingIp {
  readonly id: number;
  readonly ip: string;
  readonly server: number | null;
  readonly blocked: boolean;
}

interface Failure {
  readonly code: string;
  readonly message: string;
}

/** The members of a response that are used. */
interface Members {
  readonly floating_ip: FloatingIp;
  readonly floating_ips: readonly FloatingIp[];
  readonly action: { id: number; status: string; error: Failure | null };
  readonly server: {
    public_net: Record<"ipv4" | "ipv6", { ip: string } | null>;
    private_net: { ip: string }[];
  };
  readonly meta: { pagination?: { next_page: number | null } };
  readonly error: Failure;
}

/** The knowledge that all addresses of a project share. */
class Project {
  readonly ids = new Map<string, number>();
  isBelowReserve = false;
  /** Only a claim reveals that a token is read-only, and a token's permission cannot change. */
  readOnlyToken: string | undefined;
}

const projects = new Map<string, Project>();

/** One Floating IP, as seen from one server. */
export class HetznerApi implements ProviderApi {
  readonly #provider: HetznerProvider;
  readonly #address: string;
  readonly #node: string;
  readonly #project: Project;

  constructor(provider: HetznerProvider, address: string, node: string) {
    this.#provider = provider;
    this.#address = floatingIpOf(address);
    this.#node = node;
    const key = `${provider.endpoint} ${provider.credentialsFile}`;
    projects.set(key, this.#project = projects.get(key) ?? new Project());
  }

  async holder(call: Call): Promise<string | null> {
    const id = this.#project.ids.get(this.#address);
    const { server, blocked } = id === undefined
      ? await this.#find(call)
      : (await this.#request("floating_ip", `/floating_ips/${id}`, call)).floating_ip;
    if (blocked) throw new Refusal(`Hetzner has blocked ${this.#address}`);
    return server?.toString() ?? null;
  }

  async claim(call: Call): Promise<void> {
    const id = this.#project.ids.get(this.#address) ?? (await this.#find(call)).id;
    const body = { server: Number(this.#provider.servers[this.#node]) };
    let { action } = await this.#request(
      "action",
      `/floating_ips/${id}/actions/assign`,
      call,
      body,
    );
    for (let poll = 0; action.status === "running" && poll < ACTION_POLLS.count; poll++) {
      await pause(ACTION_POLLS.pause, call.signal);
      ({ action } = await this.#request("action", `/actions/${action.id}`, call));
    }
    if (action.status === "success") return;
    throw new Error(
      `the assignment has not succeeded (${
        quotable(`${action.error?.code ?? action.status}`, [])
      })`,
    );
  }

  async verify(call: Call): Promise<void> {
    const { credentialsFile, servers } = this.#provider;
    if (await contentOf(credentialsFile) === this.#project.readOnlyToken) {
      throw new Refusal(`the token in ${credentialsFile} is read-only. Replace it`);
    }
    const id = servers[this.#node];
    const { server } = await this.#request("server", `/servers/${id}`, call);
    const own = listAddresses().map(({ address }) => floatingIpOf(address));
    const listed = [server.public_net.ipv4, server.public_net.ipv6, ...server.private_net];
    if (listed.some((each) => each && own.includes(floatingIpOf(each.ip)))) return;
    throw new Refusal(`${this.#node} has no address of server ${id}. Correct the key servers`);
  }

  spacing(): number {
    const { isBelowReserve, ids } = this.#project;
    return isBelowReserve ? Math.max(SPACING.least, ids.size * SPACING.perAddress) : 0;
  }

  /** The API has no filter for the address. */
  async #find(call: Call): Promise<FloatingIp> {
    for (let page = 1; page <= MAX_PAGES; page++) {
      const list = await this.#request(
        "floating_ips",
        `/floating_ips?page=${page}&per_page=50`,
        call,
      );
      const found = list.floating_ips.find(({ ip }) => floatingIpOf(ip) === this.#address);
      if (found !== undefined) {
        this.#project.ids.set(this.#address, found.id);
        return found;
      }
      if (!list.meta?.pagination?.next_page) break;
    }
    throw new Refusal(`the project of the token has no Floating IP ${this.#address}`);
  }

  async #request<K extends keyof Members>(expected: K, path: string, call: Call, body?: object) {
    const { credentialsFile } = this.#provider;
    const token = await contentOf(credentialsFile);
    if (!/^[!-~]+$/.test(token)) {
      throw new Refusal(`${credentialsFile} must contain only the token`);
    }
    const { ok, status, headers, text } = await send(this.#provider, path, {
      headers: { authorization: `Bearer ${token}`, "content-type": "application/json" },
      ...(body && { method: "POST", body: JSON.stringify(body) }),
    }, call);
    const budget = (name: string) => Number(headers.get(`ratelimit-${name}`) ?? NaN);
    this.#project.isBelowReserve = status === 429 ||
      budget("remaining") < budget("limit") * RESERVE;
    const members = membersOf(text);
    if (ok && members[expected]) return members as Partial<Members> & Pick<Members, K>;
    const { error } = members;
    if (!error) throw new Error(`HTTP status ${status} without an answer of the Hetzner Cloud API`);
    if (status === 404) this.#project.ids.delete(this.#address);
    if (error.code === "token_readonly") this.#project.readOnlyToken = token;
    const why = quotable(`${error.code}: ${error.message}`, [token]);
    const isFinal = /^(unauthorized|forbidden|token_readonly|invalid_input)$/.test(error.code);
    throw isFinal ? new Refusal(why) : new Error(why);
  }
}

function membersOf(text: string): Partial<Members> {
  try {
    return JSON.parse(text) ?? {};
  } catch {
    return {};
  }
}
