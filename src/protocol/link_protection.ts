/** The protection that the two ends of a replication link have agreed on, as the status shows it. */
export type LinkProtection = "encrypted" | "authenticated" | "plain";
