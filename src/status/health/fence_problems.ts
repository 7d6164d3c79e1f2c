/** The problems of fence devices, which every data node checks at intervals. */
import { shellLine } from "../../base/quote.ts";
import { manual, problem, remedy, run } from "./problem.ts";
import type { Report, Survey } from "./survey.ts";
import type { Problem, Remedy } from "../health_types.ts";

/** Returns the problems of devices that fail, or that do not control the node that they should. */
export function fenceProblems(survey: Survey): Problem[] {
  // Skip a node that is being fenced, because the fencing problem already has the same details.
  const isNew = ({ name }: Report) => survey.document.quorum.fence?.node !== name;
  const failed = (code: "fence-unavailable" | "fence-device-failed") =>
    survey.reports(code).filter(isNew).map((report) => {
      const { node, name, detail } = report;
      const isLast = code === "fence-unavailable";
      return problem(code, "node", name, {
        at: node,
        summary: `${node} cannot ${isLast ? "fence" : "use a fence device of"} ${name}`,
        details: [detail],
        consequence: isLast
          ? `If ${name} fails, a failover that needs a fence waits for an administrator`
          : `Fencing ${name} takes longer and depends on the remaining methods`,
        remedies: [
          repair(report, "Check the device's settings, power, network connection and password"),
        ],
      });
    });
  const wrong = survey.reports("fence-device-wrong").map((report) =>
    problem("fence-device-wrong", "node", report.name, {
      at: report.node,
      summary: `${report.detail} reports that ${report.name} is powered off, but it is running`,
      consequence: `If the device controls another machine, a fence is confirmed while ` +
        `${report.name} keeps running, and its groups then run twice`,
      remedies: [
        repair(report, "Correct the device's address and outlet, or switch the outlet on"),
      ],
    })
  );
  return [...wrong, ...failed("fence-unavailable"), ...failed("fence-device-failed")];
}

function repair({ node, name }: Report, how: string): Remedy {
  return remedy(
    "Repair the fence device",
    manual(name, how),
    run(node, "Check the devices", shellLine("bascule", "fence", "--check", name)),
  );
}
