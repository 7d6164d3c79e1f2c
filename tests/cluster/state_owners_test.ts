/** Checks who may change the state of the cluster core. */
import assert from "node:assert/strict";
import ts from "typescript";
import { filesUnder, importsOf, ROOT, textOf } from "../../tools/source_tree.ts";

const CORE = filesUnder("src/cluster");
const MUTATING_METHOD = /^(set|add|delete|clear|push|pop|shift|unshift|splice|sort|reverse|fill)$/;

/** The expression that a statement assigns to, increments, or calls a mutating method on. */
function targetOf(node: ts.Node): ts.Expression | undefined {
  const { FirstAssignment, LastAssignment, PlusPlusToken, MinusMinusToken } = ts.SyntaxKind;
  if (ts.isBinaryExpression(node)) {
    const { kind } = node.operatorToken;
    return kind >= FirstAssignment && kind <= LastAssignment ? node.left : undefined;
  }
  if (ts.isPrefixUnaryExpression(node) || ts.isPostfixUnaryExpression(node)) {
    return [PlusPlusToken, MinusMinusToken].includes(node.operator) ? node.operand : undefined;
  }
  const isCall = ts.isPropertyAccessExpression(node) && MUTATING_METHOD.test(node.name.text);
  return isCall ? node.expression : undefined;
}

/** The field that an expression refers to, also through a local alias, as `Type.field`. */
function fieldOf(checker: ts.TypeChecker, node: ts.Expression): string | undefined {
  const isLength = ts.isPropertyAccessExpression(node) && node.name.text === "length";
  if (isLength || ts.isElementAccessExpression(node) || ts.isNonNullExpression(node)) {
    return fieldOf(checker, node.expression);
  }
  let found = checker.getSymbolAtLocation(node)?.valueDeclaration;
  if (found && ts.isVariableDeclaration(found) && found.parent.flags & ts.NodeFlags.Const) {
    return found.initializer && fieldOf(checker, found.initializer);
  }
  if (found && ts.isBindingElement(found)) {
    const name = (found.propertyName ?? found.name).getText();
    found = checker.getTypeAtLocation(found.parent).getProperty(name)?.valueDeclaration;
  }
  if (!found || !ts.isPropertySignature(found) && !ts.isPropertyDeclaration(found)) return;
  const nameOf = (each: ts.Node) => (each as ts.NamedDeclaration).name?.getText();
  const type = nameOf(ts.findAncestor(found.parent, (each) => nameOf(each) !== undefined)!);
  return `${type === "HasLifecycle" ? "Group" : type}.${nameOf(found)}`;
}

Deno.test("each field of the core's state is written by one module", () => {
  const program = ts.createProgram(CORE.map((path) => `${ROOT}/${path}`), {
    target: ts.ScriptTarget.ESNext,
    moduleResolution: ts.ModuleResolutionKind.Bundler,
    lib: ["lib.esnext.d.ts"],
    types: [],
  });
  const checker = program.getTypeChecker();
  const writers = new Map<string, Set<string>>();
  for (const path of CORE) {
    const visit = (node: ts.Node) => {
      if (ts.isConstructorDeclaration(node)) return;
      const target = targetOf(node);
      const field = target && fieldOf(checker, target);
      if (field) writers.set(field, (writers.get(field) ?? new Set()).add(path));
      ts.forEachChild(node, visit);
    };
    visit(program.getSourceFile(`${ROOT}/${path}`)!);
  }
  assert.deepEqual(writers.get("Group.lifecycle"), new Set(["src/cluster/state/lifecycle.ts"]));
  assert.deepEqual([...writers].filter(([, modules]) => modules.size > 1), []);
});

Deno.test("a function that is named like a predicate receives only read-only state", () => {
  const writable =
    /function (is|has|can|may|needs|awaits)[A-Z]\w*\([^)]*: (ClusterState|Group|Peer|Register)\b(?!\[")/g;
  assert.deepEqual(CORE.flatMap((path) => textOf(path).match(writable) ?? []), []);
});

Deno.test("outside the core and the simulator, only the agent's shell can change the state", () => {
  const imports = filesUnder("src").filter((path) => /^src\/(?!cluster|sim).*\.ts$/.test(path))
    .flatMap(importsOf).filter(({ to }) => /^src\/cluster\/(?!queries\.ts)/.test(to));
  assert.deepEqual(imports.map(({ from, to }) => [from, to]), [
    ["src/agent/cluster_shell.ts", "src/cluster/cluster.ts"],
    ["src/agent/state/recovery.ts", "src/cluster/cluster.ts"],
  ]);
});
