/**
 * Normalizes Pacemaker's location constraints, which can specify a node in several ways.
 *
 * @module
 */

import { descendants, type Element } from "./xml.ts";

/**
 * The constraint with a node, a score and the resources in their usual places: older shells wrote a rule
 * that compares `#uname`, and a pattern may stand for several resources.
 */
export function plainLocation(constraint: Element, ids: Iterable<string>): Element {
  if (constraint.name !== "rsc_location") return constraint;
  const { "rsc-pattern": pattern, ...attributes } = constraint.attributes;
  const [rule, ...others] = descendants(constraint, "rule");
  const [test, ...more] = rule?.children ?? [];
  const { attribute, operation, value } = test?.attributes ?? {};
  const isName = others.length + more.length === 0 && attribute === "#uname" && operation === "eq";
  return {
    ...constraint,
    attributes: {
      ...attributes,
      ...(isName && value !== undefined && { node: value, score: rule?.attributes.score ?? "0" }),
    },
    children: [
      ...constraint.children,
      ...(pattern === undefined ? [] : [...ids].filter((id) => matches(id, pattern))).map((id) => ({
        name: "resource_ref",
        attributes: { id },
        children: [],
      })),
    ],
  };
}

function matches(id: string, pattern: string): boolean {
  try {
    return new RegExp(pattern).test(id);
  } catch {
    return false;
  }
}
