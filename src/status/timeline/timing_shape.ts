/** Validates the timing of an outage that comes from another node or from a file. */
import type { OutageTiming } from "../../protocol/outage_timing.ts";
import { count, flag, list, name, object, optional, type Shape, text } from "../../wire/shape.ts";

const servingNode = object({ node: name, epoch: count }, "drop");

export const outageTiming: Shape<OutageTiming> = object({
  from: servingNode,
  to: optional(servingNode),
  approximate: optional(flag),
  spans: list(object({
    kind: name,
    ms: count,
    subject: optional(text(0, Infinity)),
    epoch: optional(count),
    peer: optional(name),
    failed: optional(flag),
  }, "drop")),
}, "drop");
