/**
 * The entry point. The main thread runs the command line. The data-plane workers load the same
 * bundled file, but must not run the command line and do not need its modules, so each side imports
 * only its own code.
 *
 * @module
 */

if ("WorkerGlobalScope" in globalThis) {
  const { serveAsWorker } = await import("./src/agent/worker.ts");
  await serveAsWorker();
} else if (Deno.args.join(" ") === "demo --role service") {
  // Loading the command line would take longer than the rest of the demo's switchover.
  await import("./src/demo/service_main.ts");
} else if (Deno.args[0] === "--demo-part") {
  await import("./src/demo/interactive/parts_main.ts");
} else if (Deno.args.join(" ") === "--job copy") {
  await (await import("./src/backup/jobs/agent_job.ts")).serveCopy();
} else if (Deno.args.join(" ") === "--job flush") {
  await (await import("./src/resource/flush/job.ts")).serveFlushes();
} else if (Deno.args.join(" ") === "--job inspection") {
  await (await import("./src/admin/host_checks/inspection.ts")).serveInspection();
} else if (Deno.args.join(" ") === "--job rehearsal") {
  await (await import("./src/admin/rehearsal/job.ts")).serveRehearsal();
} else if (Deno.args.join(" ") === "--job status") {
  await (await import("./src/status/web/job.ts")).serveStatusPort();
} else if (Deno.args.join(" ") === "rehearse --role services") {
  await (await import("./src/admin/rehearsal/services.ts")).runServices();
} else {
  const { runCli } = await import("./src/cli/cli.ts");
  Deno.exit(await runCli(Deno.args));
}
