/** The checkers of the soak test. */
import type { CheckerFactory } from "../types.ts";
import { crashes, growth, stackTraces } from "./agents.ts";
import { agreement } from "./agreement.ts";
import { backups, offsite, replicas, snapshots, writes } from "./data.ts";
import { commits, files, foreignDisks } from "./database.ts";
import { forecast } from "./forecast.ts";
import { interruptions } from "./interruptions.ts";
import { remedies } from "./remedies.ts";
import { addresses, copies, features, verdict } from "./services.ts";
import { waitingClients } from "./waiting_clients.ts";

/** The checkers by name. They are sabotaged in this order, so the most destructive ones are last. */
export const CHECKERS: Readonly<Record<string, CheckerFactory>> = {
  "stack-traces": stackTraces,
  agreement,
  interruptions,
  "waiting-clients": waitingClients,
  growth,
  copies,
  verdict,
  features,
  commits,
  files,
  "foreign-disks": foreignDisks,
  replicas,
  snapshots,
  backups,
  offsite,
  writes,
  addresses,
  forecast,
  remedies,
  crashes,
};
