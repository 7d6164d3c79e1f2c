/** Reads `[hooks.NAME]`: commands that run after a group's transitions and on problems. */
import { CODES } from "../../explanations/problem_codes.ts";
import { GROUP_EVENTS, type HookConfig, PROBLEM_EVENTS } from "../hook_types.ts";
import type { Problems } from "../syntax/problem.ts";
import {
  array,
  choice,
  duration,
  fail,
  type Reader,
  readTable,
  table,
  type TableReader,
  text,
  whyNotAbsolute,
} from "../syntax/schema.ts";
import { didYouMean } from "../syntax/suggest.ts";
import type { TomlTable } from "../syntax/toml.ts";
import { checkPlainName } from "../values/names.ts";
import { argv, userName, variables } from "../values/program.ts";

/** The names that the rest of the file declares. */
export type Declared = Readonly<Record<"nodes" | "groups" | "volumes", readonly string[]>>;

const DEFAULT_TIMEOUT = 30_000;

/** Reads all hooks, in the order of the file. */
export function readHooks(hooks: TomlTable, declared: Declared, problems: Problems): HookConfig[] {
  return [...hooks.entries].flatMap(([name, entry]) => {
    checkPlainName(name, entry.at, problems);
    const body = table(entry.value, problems);
    const hook = body && readTable(body, problems, (it) => readHook(it, declared, problems));
    return hook === undefined ? [] : [{ name, ...hook }];
  });
}

function readHook(reader: TableReader, declared: Declared, problems: Problems) {
  const events = array(choice([...GROUP_EVENTS, ...PROBLEM_EVENTS]), 1, "events");
  const on = reader.required("on", events, '["active"]');
  const command = reader.required("command", argv, '["/usr/local/sbin/hook"]');
  const why = command && whyNotAbsolute(command.value[0] ?? "/");
  if (why !== undefined) problems.error(command!.at, why);
  const timeout = reader.optional("timeout", duration(100))?.value ?? DEFAULT_TIMEOUT;
  const user = reader.optional("user", userName);
  const environment = reader.optional("environment", variables);
  const nodes = reader.optional("nodes", namesOf("node", declared.nodes));
  const groups = reader.optional("groups", namesOf("group", declared.groups));
  const volumes = reader.optional("volumes", namesOf("volume", declared.volumes));
  const codes = reader.optional("problems", array(alarmCode, 1, "problem codes"));
  if (on === undefined || command === undefined) return undefined;
  for (const filter of [volumes, codes]) {
    if (filter === undefined || PROBLEM_EVENTS.some((each) => on.value.includes(each))) continue;
    problems.error(filter.at, 'this key only selects problems; remove it, or add "problem" to on');
  }
  return {
    on: on.value,
    command: command.value,
    timeout,
    ...(user && { user: user.value }),
    ...(environment && { environment: environment.value }),
    ...(nodes && { nodes: nodes.value }),
    ...(groups && { groups: groups.value }),
    ...(volumes && { volumes: volumes.value }),
    ...(codes && { problems: codes.value }),
  };
}

function namesOf(kind: string, known: readonly string[]): Reader<readonly string[]> {
  return array(nameOf(kind, known), 1, `${kind} names`);
}

function nameOf(kind: string, known: readonly string[]): Reader<string> {
  return (value, problems) => {
    const name = text(value, problems);
    if (name === undefined || known.includes(name)) return name;
    const hint = didYouMean(name, known) || "; correct or remove the name";
    return fail(value, `there is no ${kind} ${JSON.stringify(name)}${hint}`, problems);
  };
}

const alarmCode: Reader<string> = (value, problems) => {
  const code = nameOf("problem", Object.keys(CODES))(value, problems);
  const [, info] = Object.entries(CODES).find(([each]) => each === code) ?? [];
  return info?.severity === "info" && info.limit === undefined
    ? fail(value, `${code} is never an alarm, so it runs no hook; remove it`, problems)
    : code;
};
