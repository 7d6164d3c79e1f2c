/**
 * Tests that each checker detects a violation that is deliberately introduced into an otherwise
 * correct world.
 */
import assert from "node:assert/strict";
import { createRegister } from "../../src/cluster/state/register_state.ts";
import type { TimedFault } from "../../src/sim/faults/faults.ts";
import type { Machine } from "../../src/sim/machine/machine.ts";
import { DEFAULT_OPTIONS, type Options } from "../../src/sim/ground/options.ts";
import { RegisterClients, RegisterObserver } from "../../src/sim/checks/register_clients.ts";
import { simulate } from "../../src/sim/simulation.ts";
import type { World } from "../../src/sim/world.ts";

/** A world of 40 s without faults. */
const CALM: Options = {
  ...DEFAULT_OPTIONS,
  seed: 5,
  duration: 40_000,
  keepalive: 500,
  deadtime: 2000,
};
/** A time by which all groups are running. */
const LATER = 25_000;

function outcomeOf(
  prepare: (world: World) => void,
  options: Partial<Options> = {},
  faults: readonly TimedFault[] = [],
): string | null {
  return simulate({ ...CALM, ...options }, { faults, prepare }).violation;
}

function at(world: World, time: number, action: () => void): void {
  world.schedule.after(time, action);
}

const primary = (world: World): Machine =>
  world.machines.find(({ agent }) => agent?.volumes.get("data")?.plane?.serving)!;

Deno.test("without a planted violation nothing is found", () => {
  assert.equal(outcomeOf(() => {}), null);
});

Deno.test("P3 is violated if two machines hold the same address", () => {
  const found = outcomeOf((world) => {
    at(world, LATER, () => {
      for (const machine of world.machines) machine.holdsAddress = () => true;
    });
  });
  assert.match(found!, /^P3: n1 and n2 both hold the virtual IP address of web/);
});

Deno.test("P3 exempts a machine whose clock was stopped for one lease period", () => {
  const freeze: TimedFault = { at: LATER, fault: "freeze", node: "n1", for: 6000 };
  assert.equal(outcomeOf(() => {}, {}, [freeze]), null);
  const found = outcomeOf(
    (world) => {
      for (const machine of world.machines) {
        Object.defineProperty(machine, "stale", { value: false });
      }
    },
    {},
    [freeze],
  );
  assert.match(found!, /^P3: n1 and n2 both hold the virtual IP address of web/);
});

Deno.test("P1 is violated if an in-sync replica drops an acknowledged write", () => {
  const found = outcomeOf((world) => {
    at(world, LATER, () => {
      const owner = primary(world);
      const other = world.machines.find((each) => each !== owner && each.disks.has("data"))!;
      other.disks.get("data")!.beginWrite = () => () => {};
    });
  });
  assert.match(found!, /^P1: member n\d has value \d+ in block \d+ and is missing a later/);
});

Deno.test("P2 is violated if a read returns an overwritten value", () => {
  const found = outcomeOf((world) => {
    const history = world.history("data");
    const { end } = history;
    const old = new Map<number, number>();
    history.end = (operation, now) => {
      const { what, block, value } = operation;
      if (what === "write" && !old.has(block)) old.set(block, value);
      if (what === "read" && now > LATER) operation.value = old.get(block)!;
      end.call(history, operation, now);
    };
  });
  assert.match(found!, /^P2: no order of the operations on block \d+ explains/);
});

Deno.test("replicas that differ without any dirty block are reported", () => {
  const found = outcomeOf((world) => {
    const rare = (block: number) => ![...world.history("data").written].includes(block);
    at(world, LATER, () => {
      const { cache } = world.machines[1]!.disks.get("data")!;
      cache[cache.findIndex((_, block) => rare(block))] = 77;
    });
  }, { power: "many" });
  assert.match(found!, /^replicas: block \d+ of data is 0 on one replica and 77 on the other/);
});

Deno.test("P4 is violated if a node stays down, a group never runs or a failover is late", () => {
  const down = outcomeOf(
    (world) => {
      at(world, LATER, () => world.machines[1]!.start = () => {});
    },
    {},
    [{ at: LATER + 1000, fault: "kill", node: "n2", down: 1000 }],
  );
  assert.match(down!, /^P4: at \d+ ms, long after all faults were repaired: n2 is down/);
  const idle = outcomeOf((world) => {
    for (const machine of world.machines) machine.runs = () => false;
  });
  assert.match(idle!, /^P4: .* no node runs web/);
  const hang = (world: World) => {
    // Pause all other machines when the final fault kills one.
    for (const machine of world.machines) {
      const { kill } = machine;
      machine.kill = (power) => {
        for (const { main, hold } of world.machines.filter((each) => each !== machine)) {
          hold.call(machine, [main], null);
        }
        kill.call(machine, power);
      };
    }
  };
  // The final fault depends on the seed, so try several seeds.
  const slow = Array.from({ length: 30 }, (_, seed) => outcomeOf(hang, { seed })).join("\n");
  assert.match(
    slow,
    /^P4: no other node runs web \d+ ms after its active node failed \(it crashed\)$/m,
  );
  assert.match(slow, /^P4: .* does not serve web/m);
});

Deno.test("P5 is violated if the metadata on disk is unreadable or older than reported", () => {
  const unreadable = outcomeOf((world) => {
    at(world, LATER, () => world.machines[0]!.disks.get("data")!.metadata.fill(0));
  });
  assert.match(
    unreadable!,
    /^P5: the replica of data on n1 could not be opened .*: .*volume create/,
  );
  const before: Uint8Array[] = [];
  const forgetful = outcomeOf((world) => {
    at(world, 1, () => before.push(world.machines[0]!.disks.get("data")!.metadata.slice()));
    at(world, LATER, () => world.machines[0]!.disks.get("data")!.metadata.set(before[0]!));
  });
  assert.match(forgetful!, /^P5: n1 relies on epoch \d+ of data, but the value on disk is 0/);
});

Deno.test("P5 is violated if a differing block is in neither the activity log nor a bitmap", () => {
  const found = outcomeOf((world) => {
    at(world, LATER, () => {
      const { cache } = world.machines[1]!.disks.get("data")!;
      const { cache: other } = world.machines[0]!.disks.get("data")!;
      // This block is outside the extents that are currently in the activity log.
      other[4000] = 1;
      cache[4000] = 2;
      const history = world.history("data");
      history.end(history.begin("write", 4000, 2, false, world.now, "n1"), world.now);
    });
  }, { blocks: 5000, hotBlocks: 2 });
  assert.match(found!, /^P5: block 4000 of data is 1 on n1 and 2 on n2, .* would mark it/);
});

Deno.test("P6 is violated if a logged event contains an undefined value", () => {
  const found = outcomeOf((world) => {
    at(world, LATER, () =>
      world.note("n1", {
        level: "info",
        rule: "take",
        text: `n1 takes undefined`,
        known: {},
      }));
  });
  assert.match(found!, /^P6: n1 logs a malformed event: \[take\] n1 takes undefined/);
});

Deno.test("an exception in a cluster core is reported as a violation", () => {
  const found = outcomeOf((world) => {
    at(world, LATER, () => {
      world.machines[0]!.agent!.state.registers.clear();
    });
  });
  assert.match(found!, /^exception: n1 at /);
});

Deno.test("a register operation that returns an older version than a previous one is reported", () => {
  const clients = new RegisterClients();
  const early = clients.begin("cluster", 0);
  clients.end(clients.begin("cluster", 1), 3, 2, "a");
  // This operation overlapped the other one, so it may return the older version.
  clients.end(early, 2, 5, "b");
  clients.end(clients.begin("cluster", 6), 3, 7, "b");
  const late = clients.begin("cluster", 8);
  assert.throws(() => clients.end(late, 2, 9, "b"), /shows version 2; version 3 had been shown/);
});

Deno.test("the register observer sees a world's operations and detects a stale result", () => {
  let ended = 0;
  const good = outcomeOf((world) => {
    at(world, LATER, () => ended = world.registerClients.ended);
  });
  assert.equal(good, null);
  assert.ok(ended >= 5, `${ended} operations were seen`);
  const clients = new RegisterClients();
  clients.end(clients.begin("cluster", 0), 9, 1, "somebody");
  const observer = new RegisterObserver(clients, "n1");
  const register = createRegister("cluster");
  const attempt = { startedAt: 5 } as unknown as NonNullable<typeof register.attempt>;
  register.attempt = attempt;
  observer.look([register], 5);
  register.attempt = null;
  // A failed operation has no result to check.
  observer.look([register], 6);
  register.attempt = attempt;
  observer.look([register], 7);
  Object.assign(register, { attempt: null, confirmedAt: 5 });
  assert.throws(() => observer.look([register], 8), /shows version 0; version 9 had been shown/);
});

Deno.test("a register operation ends only when its pending votes are durable", () => {
  const clients = new RegisterClients();
  const observer = new RegisterObserver(clients, "n1");
  const register = createRegister("cluster");
  const read = (startedAt: number, meanwhile = () => {}) => {
    register.attempt = { startedAt } as unknown as NonNullable<typeof register.attempt>;
    observer.look([register], startedAt, false);
    meanwhile();
    Object.assign(register, { attempt: null, confirmedAt: startedAt });
    observer.look([register], startedAt + 3, false);
  };
  read(0, () => clients.end(clients.begin("cluster", 1), 9, 2, "somebody"));
  assert.equal(clients.ended, 1);
  observer.look([register], 4);
  assert.equal(clients.ended, 2);
  read(5);
  assert.throws(() => observer.look([register], 9), /\[5.0, 9.0\] shows version 0; version 9/);
});

Deno.test("a long partition counts as divergence under protocol A, but a short cut does not", () => {
  // Breaks when the checker excuses all diverged writes as having been in flight during the
  // failover, which protocol A may lose.
  const parted = (routes: string[], duration: number) => {
    let seen: World | null = null;
    const cut: TimedFault = { at: LATER, fault: "cut", routes, for: duration };
    outcomeOf((world) => seen = world, {
      mode: "survivor",
      witnesses: 0,
      protocol: "A",
      hotBlocks: 16,
      think: 100,
    }, [cut]);
    return [...seen!.survivors!.diverged];
  };
  assert.deepEqual(parted(["n1-n2"], 14_000), ["data"]);
  assert.deepEqual(parted(["n1-n2/r"], 1000), []);
});

Deno.test("the order checker detects ignored constraints and the start of a stopped group", () => {
  const forget = (world: World) =>
    at(world, LATER, () => {
      world.order.isCalm = true;
      for (
        const group of world.machines.flatMap(({ agent }) => [...agent!.state.groups.values()])
      ) {
        group.constraints = { ...group.constraints, earlier: [], rivals: [], isTied: false };
      }
    });
  const kill: TimedFault = { at: LATER + 1, fault: "kill", node: "n1", down: null };
  assert.match(
    outcomeOf(forget, { ties: "app:neverWith:web" }, [kill])!,
    /n2 starts web while it runs app/,
  );
  assert.match(
    outcomeOf(forget, { ties: "app:after:web" }, [kill])!,
    /n2 starts app before web runs/,
  );
  const end: TimedFault = { ...kill, fault: "shutdown", reboot: false };
  assert.match(outcomeOf(forget, { ties: "web:after:app" }, [end])!, /n1 stops app before web/);
  const startAll = (world: World) =>
    at(world, LATER, () => {
      const shell = primary(world).agent!.groups.get("web")!;
      const start = shell.start.bind(shell);
      shell.start = (record) => start(record);
    });
  const stop: TimedFault = {
    at: LATER + 1,
    fault: "command",
    command: { type: "stop", group: "web" },
  };
  const weights = { ...DEFAULT_OPTIONS.weights, stopGroup: 1 };
  assert.match(outcomeOf(startAll, { weights }, [stop])!, /n1 runs web, which is stopped/);
});
