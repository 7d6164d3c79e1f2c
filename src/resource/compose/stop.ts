/** Stops the containers of a project, so that the engine cannot start them again. */

import type { ComposeResource } from "../../config/types.ts";
import { isRunning } from "../../os/process/process.ts";
import { runningMs } from "../../os/process/running_time.ts";
import { withTimeout } from "../../os/process/timers.ts";
import { findEngine } from "../kinds/container_engine.ts";
import { killAll } from "../process/process_group.ts";
import { call, listContainers, removeContainers, removePolicies } from "./engine.ts";
import { stopOrder } from "./order.ts";
import { inside } from "./program.ts";
import type { Started } from "./record.ts";

/** The share of `stop_timeout` that the grace periods may use together. */
const GRACE_SHARE = 0.8;

/** Resolves when no container runs. `forced` sends SIGKILL without the help of the engine. */
export async function stopProject(
  config: ComposeResource,
  started: Started | null,
  signal: AbortSignal,
  forced: boolean,
): Promise<void> {
  const { services = [], processes = [], unconfirmed = [], command = [] } = started ?? {};
  const deadline = runningMs() + (forced ? 0 : GRACE_SHARE * config.stopTimeout);
  if (forced) await killAll(processes);
  // If the containers are known to have exited, an unavailable container engine must not block the
  // group's stop.
  const isOver = unconfirmed.length === 0 && !processes.some(isRunning);
  const patience = Math.min(config.monitorTimeout, config.stopTimeout / 2);
  const found = isOver
    ? await withTimeout(
      patience,
      (limit) => listContainers(config, AbortSignal.any([signal, limit])),
    )
      .catch(() => [])
    : await listContainers(config, signal);
  const isIdle = found.every(({ status, restart }) => status === "down" && restart === "");
  if (isOver && isIdle) return;

  await removePolicies(config, found, signal);
  if (forced) await killAll(found.flatMap(({ process }) => process ?? []));
  let why = "";
  for (const wave of stopOrder(services, found.filter(({ status }) => status !== "down"))) {
    await Promise.all([...Map.groupBy(wave, (it) => it.service)].map(async ([name, containers]) => {
      const service = services.find((each) => each.name === name);
      const left = Math.max(0, Math.floor((deadline - runningMs()) / 1000));
      const stop = ["stop", "-t", String(Math.min(service?.grace ?? 10, left))];
      // If the files have become invalid, the hooks are skipped and the engine does the stop.
      if (service?.needsCompose && !forced) {
        await call([...command, ...stop, name], signal, inside(config)).catch(() => {});
      }
      const ids = containers.map(({ id }) => id);
      const { code, text } = await call([findEngine(config), ...stop, ...ids], signal);
      if (code !== 0) why = `: ${text}`;
    }));
  }

  const after = await listContainers(config, signal);
  const running = after.find(({ process }) => process);
  if (running && !forced) throw new Error(`container ${running.name} is still running${why}`);
  // Only a removal cancels a request that Docker's daemon has yet to read. Other containers are
  // kept, because their logs explain a failure.
  const unsafe = after.filter(({ id, runtime, status, restart }) =>
    status !== "down" || restart !== "" || runtime === "docker" && unconfirmed.includes(id)
  );
  await removeContainers(config, unsafe, signal);
  const unlisted = processes.find(isRunning);
  if (unlisted) throw new Error(`pid ${unlisted.pid} of ${unlisted.service} is still running`);
}
