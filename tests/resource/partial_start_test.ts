/** Tests starting only a group's volumes, which lets another node get the newest data. */

import { FORCE, IP, Script, START, STOP, table, VOLUME, WEB } from "./script.ts";

Deno.test("a partial start starts only the selected resources, and the stop stops only those", () => {
  const s = new Script(VOLUME, WEB, IP);
  table(
    [() => s.event({ type: "start", only: [0] }), "volume:start"],
    [() => s.ends("volume:start"), "started"],
    [() => s.states(), "running stopped stopped"],
    [() => s.event(STOP), "volume:stop"],
    [() => s.event(START), ""],
    [() => s.ends("volume:stop"), "stopped volume:start"],
    [() => s.ends("volume:start"), "web:start"],
  );
});

Deno.test("a partial start of volumes succeeds although a service survived its forced stop", () => {
  const s = new Script(VOLUME, WEB);
  table(
    [() => s.event(START), "volume:start"],
    [() => s.ends("volume:start"), "web:start"],
    [() => s.ends("web:start"), "started"],
    [() => s.event(FORCE), "web:forcedStop"],
    [() => s.ends("web:forcedStop", "it hangs"), "volume:forcedStop"],
    [() => s.ends("volume:forcedStop"), "stopped-unclean"],
    [() => s.event({ type: "start", only: [0] }), "volume:start"],
    [() => s.ends("volume:start"), "started"],
  );
});
