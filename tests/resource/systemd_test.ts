import { systemdTest } from "./with_systemd.ts";

const scenario = (name: string) => systemdTest(name, ["systemd_scenarios.ts", name], 60);

scenario("started, watched and stopped; dots and instances in names");
scenario("a failure says its exit code and the unit's last words");
scenario("on its way up is not failed, but not for ever");
scenario("what systemd restarts again and again has failed, though it is up now and then");
scenario("a oneshot runs when it remains, and else says what it needs");
scenario("a start that takes too long is taken back");
scenario("a stop that hangs is followed by KILL, whatever the unit would do then");
scenario("what is missing, masked or enabled is told");
scenario("what runs before its group does is stopped");
scenario("what the boot is about to start is not started");
scenario("a unit that stands for others has stopped when they have");
scenario("an alias that goes with its unit's enablement is named");
scenario("a unit made of an init script boots by that script's links");
scenario("a socket that would start it anywhere is named");
scenario("a unit ends with the lease of an agent that systemd has cleared away");
scenario("a machine without systemd says so");
