/**
 * `deno task bench connections` measures how soon real clients notice that their virtual IP address
 * has moved, and what the list of connections costs.
 *
 * @module
 */
import { parseArgs } from "node:util";
import { runWith, wholeNumber } from "../run.ts";
import { measureCost } from "./cost.ts";
import { measureClients } from "./real_clients.ts";

const USAGE = `deno task bench connections [clients | cost] [--rounds N]
clients: psql, ssh, curl and mosquitto_sub in switchovers and power cuts; default: 3 rounds
cost: the agents' processor time with up to 100,000 connections`;

function settings() {
  const { values, positionals } = parseArgs({
    args: Deno.args,
    allowPositionals: true,
    options: { rounds: { type: "string", default: "3" } },
  });
  const unknown = positionals.find((part) => part !== "clients" && part !== "cost");
  if (unknown !== undefined) throw new TypeError(unknown);
  const parts = positionals.length > 0 ? positionals : ["clients", "cost"];
  return { parts, rounds: wholeNumber("rounds", values.rounds) };
}

Deno.exit(
  await runWith(settings, USAGE, async ({ parts, rounds }) => {
    if (parts.includes("clients")) await measureClients(rounds);
    if (parts.includes("cost")) await measureCost();
    return 0;
  }),
);
