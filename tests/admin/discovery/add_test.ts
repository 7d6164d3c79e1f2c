/** `bascule add` and `bascule init` with real services. */
import { systemdTest } from "../../resource/with_systemd.ts";

systemdTest(
  "add and init find the data of running services, and change only the configuration",
  ["../admin/discovery/add_scenario.ts"],
  600,
  { needs: ["python3", "ssh"] },
);
