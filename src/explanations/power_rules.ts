/** Event rules about UPSes and power outages. */
import { actNow, actSoon, type Explanation, informational } from "./explanation.ts";

const RESTORE = "Restore the mains power.";

/** The power supply of a node. */
export const POWER_RULES = {
  "on-battery": actNow("No UPS of the node has mains power.", RESTORE),
  "on-mains": informational("The node has mains power again."),
  "leaves-battery": actSoon("The group is moving to a node that has mains power.", RESTORE),
  "battery-exhausted": actNow(
    "The battery is nearly empty, or a forced shutdown was announced. The listed nodes shut down.",
    RESTORE,
  ),
  "awaiting-mains": actNow(
    "The agent does not run until the node has mains power. It then starts automatically.",
    RESTORE,
  ),
  "power-cycle": informational(
    "The UPS will cut the power, and restore it when there is mains power.",
  ),
  "poweroff-failed": actNow(
    "The UPS or systemd refused a request after a shutdown. The node stays on and waits for " +
      "mains power.",
    "Fix the cause that the message reports before the next outage.",
  ),
  "ups-unreadable": actSoon(
    "A poll of the UPS failed. This causes a shutdown only if the UPS was last seen on battery.",
    "Check upsd, its driver and the network with `upsc`.",
  ),
  "ups-readable": informational("The UPS can be read again."),
} satisfies Record<string, Explanation>;
