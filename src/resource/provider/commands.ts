/** The provider that consists of two programs of the administrator. */
import type { CommandProvider } from "../../config/provider_types.ts";
import type { ProvidedResource } from "../../config/resource_types.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { childEnvironment, type ResourceContext } from "../kind.ts";
import { type ChildOptions, runCommand } from "../process/child.ts";
import { checkPrograms } from "../process/program_needs.ts";
import type { Enclosure } from "../resource_guard.ts";
import { type Call, type ProviderApi, Refusal } from "./api.ts";
import { contentOf, quotable } from "./credentials.ts";

/** EX_NOPERM of sysexits.h. */
const REFUSED = 77;

/** Returns the operations for an address. Errors reach other nodes, so they quote no output. */
export function commandApi(
  provider: CommandProvider,
  { id, address }: ProvidedResource,
  context: ResourceContext,
): ProviderApi {
  const { credentialsFile, servers, timeout } = provider;

  /** Returns the last line of the standard output. */
  async function run(what: "claim" | "holder", call: Call, enclosure?: Enclosure): Promise<string> {
    const content = credentialsFile === undefined ? "" : await contentOf(credentialsFile);
    const secrets = content.match(/[^\s"'=:;,]{6,}/g) ?? [];
    let last = "";
    const options: ChildOptions = {
      command: provider[what],
      enclosure,
      awaitsOutput: what === "holder",
      environment: {
        ...childEnvironment(context, id),
        BASCULE_ADDRESS: address,
        BASCULE_SERVER: servers[context.node]!,
        ...(credentialsFile && { BASCULE_CREDENTIALS_FILE: credentialsFile }),
      },
      onLine(line, from) {
        if (what === "holder" && from === "stdout") last = line.trim() || last;
        else context.output(`${id}: ${quotable(line, secrets)}`, id);
      },
    };
    call.permit?.();
    const { code } = await withTimeout(
      timeout,
      (signal) =>
        runCommand(options, signal).catch((error) => {
          throw signal.aborted
            ? new Error(`the ${what} command was killed: ${signal.reason}`)
            : error;
        }),
      call.signal,
    );
    if (code === 0) return Object.values(servers).includes(last) ? last : quotable(last, secrets);
    throw new (code === REFUSED ? Refusal : Error)(`the ${what} command exited with code ${code}`);
  }

  return {
    holder: async (call) => await run("holder", call) || null,
    async claim(call) {
      await context.guard?.admit(call.signal);
      await run("claim", call, context.guard?.enclosure());
    },
    verify: () => checkPrograms([provider.claim], []),
  };
}
