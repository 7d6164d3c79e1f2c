/** The problems of disks and replication networks that work, but slowly. */
import type { Problem } from "../health_types.ts";
import { apply, manual, problem, remedy, run } from "./problem.ts";
import type { Survey } from "./survey.ts";

/** Returns the problems of all volumes. */
export function speedProblems(survey: Survey): Problem[] {
  return [
    ...slowDisks(survey),
    ...degradedPaths(survey, "slow"),
    ...degradedPaths(survey, "lossy"),
    ...slowCiphers(survey),
  ];
}

function slowCiphers(survey: Survey): Problem[] {
  return survey.reports("encryption-slow").map(({ node }) =>
    problem("encryption-slow", "node", node, {
      summary: `${node} has no libcrypto, so it encrypts replication slowly`,
      consequence: "Writes and resyncs are slower, and use several times the processor time",
      remedies: [
        remedy(
          "If the system uses glibc, install OpenSSL's libcrypto",
          manual(node, "Install the package libssl3 or openssl-libs"),
          run(node, "Restart the agent", "bascule restart"),
        ),
        remedy(
          "If nobody else can read or alter the replication traffic, decline encryption",
          manual(node, "Set encrypt = false for each volume, and remove authenticate"),
          apply(node),
        ),
      ],
    })
  );
}

function slowDisks(survey: Survey): Problem[] {
  return survey.reports("disk-slow").map(({ node, name, detail }) =>
    problem("disk-slow", "volume", name, {
      at: node,
      summary: `The disk of volume ${name} on ${node} is much slower than the other replica's`,
      details: [detail],
      consequence: "Writes wait for the slower disk, which may be about to fail",
      remedies: [remedy(
        "Find the cause, and replace the disk if it is failing",
        run(node, "Look for resets and timeouts in the kernel log", "dmesg"),
        manual(node, "Check the disk's SMART data, cable, controller cache and I/O limits"),
      )],
    })
  );
}

function degradedPaths(survey: Survey, fault: "slow" | "lossy"): Problem[] {
  const code = `replication-${fault}` as const;
  return survey.reports(code).map(({ node, name, detail, values: [peer, address, use] = [] }) =>
    problem(code, "volume", name, {
      at: address ?? node,
      summary: `A replication network of volume ${name} from ${node} to ${peer} ` +
        (fault === "slow" ? "is slow" : "loses packets"),
      details: [detail],
      consequence: use === "used"
        ? "Writes are delayed, because replication has found no better network"
        : "Replication uses another network until this network has recovered",
      remedies: [
        remedy(
          "Repair the network",
          run(node, "Look for errors on the interface", "ip -s link"),
          manual(node, `Check the cables, link speeds and switch ports on the path to ${address}`),
        ),
        remedy(
          "If the network cannot be improved, prefer a different one",
          manual(node, `List a better network first in the address of each replica of ${name}`),
          apply(node),
        ),
      ],
    })
  );
}
