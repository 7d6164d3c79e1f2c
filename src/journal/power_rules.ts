/** Event rules about UPSes and power outages. */
import { type Explanation, news, now, soon } from "./explanation.ts";

const RESTORE = "Restore the mains power.";

/** The power supply of a node. */
export const POWER_RULES = {
  "on-battery": now("No UPS of the node has mains power.", RESTORE),
  "on-mains": news("The node has mains power again."),
  "leaves-battery": soon("The group is moving to a node that has mains power.", RESTORE),
  "battery-exhausted": now(
    "The battery is nearly empty, or a forced shutdown was announced. The listed nodes shut down.",
    RESTORE,
  ),
  "awaiting-mains": now(
    "The agent does not run until the node has mains power. It then starts automatically.",
    RESTORE,
  ),
  "power-cycle": news("The UPS will cut the power, and restore it when there is mains power."),
  "poweroff-failed": now(
    "The UPS or systemd refused a request after a shutdown. The node stays on and waits for " +
      "mains power.",
    "Fix the cause that the message reports before the next outage.",
  ),
  "ups-unreadable": soon(
    "A poll of the UPS failed. This causes a shutdown only if the UPS was last seen on battery.",
    "Check upsd, its driver and the network with `upsc`.",
  ),
  "ups-readable": news("The UPS can be read again."),
} satisfies Record<string, Explanation>;
