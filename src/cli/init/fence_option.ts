/** The option `--fence-agent`, which `init` and `import` share. */
import { message } from "@optique/core/message";
import { multiple } from "@optique/core/modifiers";
import { option } from "@optique/core/primitives";
import { string } from "@optique/core/valueparser";

export const fenceAgentOption = multiple(
  option("--fence-agent", string({ metavar: "NODE=AGENT,NAME=VALUE" }), {
    description:
      message`The fence agent that powers off a node, and its parameters. A value of the form @/PATH is read from that file. A two-node cluster without a witness needs one for each node. May be repeated.`,
  }),
);

/** One value of the option. */
export interface FenceAgentAnswer {
  readonly node: string;
  readonly agent: string;
  readonly parameters: ReadonlyMap<string, string>;
  /** The paths of the files that hold the values of further parameters. */
  readonly files: ReadonlyMap<string, string>;
}

/** The error for a malformed value. It does not quote the value, which may contain a password. */
export const FENCE_AGENT_FORM =
  "use the form SERVER=AGENT,PARAMETER=VALUE, such as node1=ipmilan,ip=203.0.113.1";

/** Reads one value, and returns undefined if it is malformed. */
export function fenceAgentOf(text: string): FenceAgentAnswer | undefined {
  const [[node = "", agent = ""] = [], ...pairs] = text.split(",")
    .map((part) => part.split(/=(.*)/s, 2));
  const [parameters, files] = [new Map<string, string>(), new Map<string, string>()];
  for (const [name = "", value] of pairs) {
    if (value === undefined || parameters.has(name) || files.has(name)) return undefined;
    if (value.startsWith("@/")) files.set(name, value.slice(1));
    else parameters.set(name, value);
  }
  return agent === "" ? undefined : { node, agent, parameters, files };
}
