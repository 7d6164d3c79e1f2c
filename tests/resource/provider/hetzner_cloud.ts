/** A server for the part of the Hetzner Cloud API that concerns Floating IPs. */
import { Cloud, SECRET, type Server } from "./cloud.ts";

const IDS = { alpha: 4711, beta: 4712 } as const;
const SERVERS = ["alpha", "beta"] as const;
/** The ID of the Floating IP. The project has enough others to put it on the second page. */
export const FLOATING_IP = 60;

/** An error response. */
export function refusal(status: number, code: string, message = code): Response {
  return Response.json({ error: { code, message, details: {} } }, { status });
}

/** Returns the keys of `[providers.NAME]`, and writes the token into `directory`. */
export function hetznerKeys(directory: string, origin: string): string {
  Deno.writeTextFileSync(`${directory}/token`, `${SECRET}\n`, { mode: 0o600 });
  return `kind = "hetzner"\nendpoint = "${origin}/v1"\ntoken_file = "${directory}/token"
    servers = { alpha = ${IDS.alpha}, beta = ${IDS.beta} }`;
}

/** `hetzner_test.ts` checks that Hetzner's own client accepts it. */
export class HetznerCloud extends Cloud {
  token = SECRET;
  remaining = 3600;
  /** This many further assignments are accepted and then fail. */
  failingActions = 0;
  readonly #actions: string[] = [];

  constructor(readonly address: string, readonly hosts: Readonly<Record<Server, string>>) {
    super();
  }

  protected async answer(request: Request): Promise<Response> {
    const given = request.headers.get("authorization");
    if (given !== `Bearer ${this.token}`) return refusal(401, "unauthorized", `rejected: ${given}`);
    const response = this.remaining > 0
      ? await this.#dispatch(request)
      : refusal(429, "rate_limit_exceeded");
    response.headers.set("RateLimit-Limit", "3600");
    response.headers.set("RateLimit-Remaining", `${this.remaining}`);
    return response;
  }

  async #dispatch(request: Request): Promise<Response> {
    const { pathname, searchParams } = new URL(request.url);
    const id = Number(/\/(\d+)/.exec(pathname)?.[1]);
    const name = SERVERS.find((each) => IDS[each] === id);
    switch (`${request.method} ${pathname}`) {
      case "GET /v1/floating_ips":
        return this.#list(Number(searchParams.get("page") ?? 1));
      case `GET /v1/floating_ips/${FLOATING_IP}`:
        return Response.json({ floating_ip: this.#floatingIp(id) });
      case `POST /v1/floating_ips/${FLOATING_IP}/actions/assign`:
        return await this.#assign((await request.json()).server);
      case `GET /v1/actions/${id}`:
        return Response.json({ action: this.#action(id) });
      case "GET /v1/actions":
        return Response.json({
          actions: searchParams.getAll("id").map((each) => this.#action(Number(each))),
        });
      case name && `GET /v1/servers/${id}`: {
        const networks = {
          public_net: { ipv4: { ip: this.hosts[name!] }, ipv6: null },
          private_net: [],
        };
        return Response.json({ server: { id, name, ...networks } });
      }
      default:
        return refusal(404, "not_found");
    }
  }

  #list(page: number): Response {
    const all = Array.from({ length: FLOATING_IP }, (_, index) => this.#floatingIp(index + 1));
    return Response.json({
      floating_ips: all.slice(50 * (page - 1), 50 * page),
      meta: { pagination: { page, per_page: 50, last_page: 2, next_page: page < 2 ? 2 : null } },
    });
  }

  #floatingIp(id: number) {
    const ip = id === FLOATING_IP ? this.address : `198.18.0.${id}`;
    const server = id === FLOATING_IP && this.holder ? IDS[this.holder] : null;
    return { id, ip, server, type: ip.includes(":") ? "ipv6" : "ipv4", blocked: false };
  }

  async #assign(server: unknown): Promise<Response> {
    const name = SERVERS.find((each) => IDS[each] === server);
    if (name === undefined) return refusal(400, "invalid_input");
    await this.admit(name);
    if (this.#actions.at(-1) === "running") return refusal(423, "locked");
    const id = this.#actions.push("running");
    const response = Response.json({ action: this.#action(id) }, { status: 201 });
    if (this.failingActions-- > 0) this.#actions[id - 1] = "error";
    else void this.point(name).then(() => this.#actions[id - 1] = "success");
    return response;
  }

  #action(id: number) {
    const status = this.#actions[id - 1];
    const error = status === "error" ? { code: "action_failed", message: "Action failed" } : null;
    return {
      id,
      command: "assign_floating_ip",
      status,
      error,
      progress: status === "running" ? 0 : 100,
    };
  }
}
