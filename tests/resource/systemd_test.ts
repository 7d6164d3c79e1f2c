import { long } from "../long.ts";
import { systemdTest } from "./with_systemd.ts";

const scenario = (name: string) => systemdTest(name, ["systemd_scenarios.ts", name], 60);

scenario("units are started, monitored and stopped, including instances and names with dots");
scenario("the error of a failed unit includes its exit code and last output");
scenario("an activating unit counts as running until its start timeout has passed");
scenario("a unit that systemd keeps restarting counts as failed");
scenario("a oneshot unit counts as running only with RemainAfterExit=yes");
scenario("the job of a start that times out is cancelled");
scenario("a forced stop kills a hung unit despite Restart= and a hanging ExecStopPost=");
scenario("a missing, masked or enabled unit is reported");
scenario("the cleanup stops a unit that is running before its group has started");
scenario("the cleanup cancels a start that the boot has queued");
scenario("an instance that a generator links starts at boot only with its umbrella unit");
scenario("the stop of a wrapper unit waits until its parts have stopped");
scenario("check reports an alias that would disappear when its unit is disabled");
scenario("check reports the runlevel links of a unit generated from an init script");
scenario("check reports an enabled socket that would start the unit on any node");
scenario("the guard kills a unit even after systemd has cleaned up the dead agent's service");
scenario("the start and check of a unit report that systemd is not running");

const job = (name: string) => systemdTest(name, ["unit_job_scenarios.ts", name], 60);

job("a restart in progress is no failure, however it was requested");
job("a restart or reload that hangs or fails is a failure");
job("a unit that a package upgrade stops has not failed, and is started afterwards");
job("the restart of an init script's unit is no failure");

const working = (name: string) => systemdTest(name, ["working_unit_scenarios.ts", name], 60);

working("a service has failed when its main process is gone, although its units are active");
working("a main process may be replaced, and a helper may exit");
working("the only process of a forking service is its main process, unless it may exit");
working("an umbrella fails only with a part that should be running");
working("a part that cannot start is only reported if no other node could run it");
working("the successful exit of a part is a failure if the part is a daemon");
working("a hung unit is killed after a few seconds, also behind an init script");

const UPGRADE = "the restart or upgrade of a working unit is no failure";
const EXTENSION = "a unit that extends its own timeout outlasts start_timeout";
const SAVING = "a silent unit that is saving is not killed, also behind an init script";
const RECOVERY = "a recovery that outlasts the timeout of the unit or of the resource ends";
for (const name of [UPGRADE, EXTENSION, SAVING, RECOVERY]) {
  long(systemdTest)(name, ["working_unit_scenarios.ts", name], 60);
}
