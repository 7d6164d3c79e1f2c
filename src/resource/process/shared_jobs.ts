/** The processes that work for the agent on all groups' file systems, and that no stop may signal. */

/** Their pids. Each is removed when its process has been reaped. */
export const sharedJobs = new Set<number>();
