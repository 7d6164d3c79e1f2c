/**
 * Finds the statements that coverage counts. It is a lint plugin because that is Deno's interface to
 * its TypeScript parser. It reports one diagnostic per file, whose message is a JSON array of sites.
 */

/** A statement inside a function or block, or the expression that is the body of an arrow function. */
export interface Site {
  /** `listed` is an item of a statement list, and `single` is a branch or loop body without braces. */
  readonly form: "listed" | "single" | "expression";
  readonly range: readonly [start: number, end: number];
}

function findSites(context: Deno.lint.RuleContext): Deno.lint.LintVisitor {
  const sites: Site[] = [];
  const add = (form: Site["form"], nodes: readonly (Deno.lint.Node | null)[]) => {
    for (const node of nodes) {
      if (node === null || ["BlockStatement", "FunctionDeclaration"].includes(node.type)) continue;
      sites.push({ form, range: node.range });
    }
  };
  const loop = ({ body }: { body: Deno.lint.Node }) => add("single", [body]);
  return {
    BlockStatement: ({ body }) => add("listed", body),
    SwitchCase: ({ consequent }) => add("listed", consequent),
    IfStatement: ({ consequent, alternate }) => add("single", [consequent, alternate]),
    ForStatement: loop,
    ForInStatement: loop,
    ForOfStatement: loop,
    WhileStatement: loop,
    DoWhileStatement: loop,
    ArrowFunctionExpression: ({ body }) => add("expression", [body]),
    "Program:exit": () => context.report({ range: [0, 0], message: JSON.stringify(sites) }),
  };
}

const plugin: Deno.lint.Plugin = { name: "coverage", rules: { sites: { create: findSites } } };
export default plugin;
