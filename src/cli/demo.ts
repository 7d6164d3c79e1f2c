/**
 * `bascule demo`: runs two data nodes and a witness on this machine, shows a real failover and a
 * resync, and counts the lost writes. The demo's service and client are this same program, started
 * with hidden options.
 *
 * @module
 */
import { object } from "@optique/core/constructs";
import { message } from "@optique/core/message";
import { multiple, optional } from "@optique/core/modifiers";
import { flag, option } from "@optique/core/primitives";
import { choice, integer, string } from "@optique/core/valueparser";
import { selfCommand } from "../os/process/self.ts";
import { errorMessage } from "../base/errors.ts";
import { runLoadClient } from "../demo/load_client.ts";
import { runMountDemo, whyNoMount } from "../demo/mount_demo.ts";
import { enterPrivateNamespaces, insidePrivateNamespaces } from "../demo/namespaces.ts";
import { SERVICE_PORT } from "../demo/network.ts";
import { runFailoverDemo } from "../demo/failover_demo.ts";
import { runInteractiveDemo } from "../demo/interactive/session.ts";
import { defineCommand } from "./base/command.ts";
import { CommandError, EXIT } from "../base/exit.ts";
import { printLine } from "./base/output.ts";

export interface DemoOptions {
  readonly loopback: boolean;
  readonly verbose: boolean;
  readonly interactive?: boolean;
  /** In seconds, for the test of the interactive demo on a busy machine. */
  readonly deadtime?: number | undefined;
  readonly mount?: boolean | undefined;
  readonly role?: "service" | "client" | undefined;
  readonly target: readonly string[];
  readonly records?: number | undefined;
}

export const demoCommand = defineCommand(
  "demo",
  {
    brief: message`Show on this machine that a failover loses no write.`,
    description:
      `The demo runs two data nodes, a witness and a client in a temporary directory. It kills
      the active node under load, resyncs it, and switches back. It uses private network namespaces if
      they are available, and the loopback interface otherwise.`,
  },
  object({
    interactive: option("--interactive", {
      description:
        message`Keep a cluster running on loopback, and open a shell in which you cause and repair failures. Does not require root.`,
    }),
    loopback: optional(flag("--loopback", {
      description:
        message`Use the loopback interface, without network namespaces or a virtual IP address.`,
    })),
    mount: optional(flag("--mount", {
      description:
        message`Run only the last part, in which a mounted file system moves with its group. Requires root and the nbd kernel module.`,
    })),
    verbose: option("--verbose", {
      description:
        message`Also show the agents' event logs. If the demo fails, their logs are always shown.`,
    }),
    role: optional(option("--role", choice(["service", "client"]), { hidden: true })),
    target: multiple(option("--target", string({ metavar: "HOST" }), { hidden: true })),
    deadtime: optional(option("--deadtime", integer({ min: 1 }), { hidden: true })),
    records: optional(option("--records", integer({ min: 1 }), { hidden: true })),
  }),
  (options) => runDemo({ ...options, loopback: options.loopback ?? false }),
);

/** Returns exit code 0 only if no acknowledged write was lost. */
export async function runDemo(options: DemoOptions): Promise<number> {
  if (options.role === "service") {
    await import("../demo/service_main.ts");
    return EXIT.done;
  }
  if (options.role === "client") {
    await runLoadClient(options.target, SERVICE_PORT, options.records ?? 1);
    return EXIT.done;
  }
  if (options.interactive) {
    if (options.mount || options.verbose) {
      const text = "demo: --interactive cannot be combined with --mount or --verbose";
      throw new CommandError(text, EXIT.usage);
    }
    return await exitCodeOf(runInteractiveDemo(options.deadtime));
  }
  if (insidePrivateNamespaces()) {
    return await exitCodeOf(runFailoverDemo("namespaces", options.verbose));
  }
  const code = options.mount ? EXIT.done : await showFailover(options);
  if (code !== EXIT.done) return code;
  const why = whyNoMount();
  if (why === null) return await exitCodeOf(runMountDemo(options.verbose));
  if (options.mount) throw new CommandError(`demo: cannot mount a file system: ${why}`);
  printLine(`\nSkipped: mounting a file system on the volume, because ${why}.`);
  return EXIT.done;
}

async function showFailover({ loopback, verbose }: DemoOptions): Promise<number> {
  if (loopback) return await exitCodeOf(runFailoverDemo("loopback", verbose));
  const outcome = await enterPrivateNamespaces([
    ...selfCommand(),
    "demo",
    ...(verbose ? ["--verbose"] : []),
  ]);
  if ("code" in outcome) return outcome.code;
  printLine(
    `The demo uses loopback, because network namespaces are unavailable (${outcome.refused}).`,
  );
  return await exitCodeOf(runFailoverDemo("loopback", verbose));
}

async function exitCodeOf(played: Promise<void>): Promise<number> {
  try {
    await played;
    return EXIT.done;
  } catch (error) {
    throw new CommandError(`demo: ${errorMessage(error)}`);
  }
}
