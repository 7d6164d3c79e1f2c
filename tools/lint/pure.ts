/**
 * Lint rules that keep the pure folders pure. The code that makes decisions (cluster, volume, nbd
 * and wire) receives events and returns effects. Production and the simulator therefore run the
 * same code, and a failing simulation can be replayed from its seed. A clock, a random number or a
 * promise in that code would break this.
 *
 * `bascule/pure` applies to the pure folders, and `bascule/ffi` applies everywhere.
 *
 * @module
 */

import { PURE_PATHS } from "../layers.ts";

/** The one folder that may call foreign functions. */
const FFI_HOME = /(^|\/)src\/os\//;

/**
 * The external modules that a pure file may import, each with its allowed names, or null for all
 * names.
 */
export const PURE_BUILTINS: Readonly<Record<string, readonly string[] | null>> = {
  "@noble/ciphers/chacha.js": ["xchacha20"],
  "@noble/hashes/hmac.js": ["hmac"],
  "@noble/hashes/sha2.js": ["sha256"],
  "node:zlib": ["crc32", "deflateRawSync", "inflateRawSync"],
  "node:crypto": [
    "createHash",
    "createCipheriv",
    "createDecipheriv",
    "createHmac",
    "hkdfSync",
    "timingSafeEqual",
    "Hash",
    "Hmac",
  ],
  "node:buffer": null,
};

const CLOCK = "take the time from the event that carries it";
const TIMER = "return an effect that asks for a timer";
const EFFECT = "return an effect and let the agent carry it out";
const RANDOMNESS = "take the random value from the event or the seed that carries it";
const SYNC = "make it a plain function and take the later result as an event";

/**
 * The impure globals, each with a hint on what to use instead. Local names must not shadow them.
 */
const FORBIDDEN: ReadonlyMap<string, string> = new Map([
  ["Deno", EFFECT],
  ["Promise", SYNC],
  ["Date", CLOCK],
  ["Temporal", CLOCK],
  ["performance", CLOCK],
  ["crypto", "import createHash or createHmac from node:crypto, or take randomness from an event"],
  ["console", "return an effect that says what happened"],
  ["globalThis", "name the function you need, if it is a pure one"],
  ["setTimeout", TIMER],
  ["setInterval", TIMER],
  ["setImmediate", TIMER],
  ["clearTimeout", TIMER],
  ["clearInterval", TIMER],
  ["clearImmediate", TIMER],
  ["queueMicrotask", SYNC],
  ["fetch", EFFECT],
  ["WebSocket", EFFECT],
  ["Worker", EFFECT],
  ["eval", "write the code out"],
  ["FinalizationRegistry", "free it by an explicit call: garbage collection is not deterministic"],
  ["WeakRef", "hold a plain reference: garbage collection is not deterministic"],
]);

/** Globals whose names are ordinary words too: forbidden unless the file declares the name. */
const FORBIDDEN_UNLESS_LOCAL: ReadonlyMap<string, string> = new Map([
  ["window", EFFECT],
  ["self", EFFECT],
  ["process", EFFECT],
  ["navigator", EFFECT],
  ["location", EFFECT],
  ["require", "import it"],
  ["alert", EFFECT],
  ["confirm", EFFECT],
  ["prompt", EFFECT],
]);

/** A syntax node of any kind, with untyped properties. */
interface AnyNode {
  readonly type: string;
  readonly range: [number, number];
  readonly [key: string]: unknown;
}

function asNode(value: unknown): AnyNode | undefined {
  return typeof value === "object" && value !== null && "type" in value
    ? value as AnyNode
    : undefined;
}

/** Whether `node` names a property, a label or a module's export rather than a variable. */
function isMereName(node: AnyNode, parent: AnyNode): boolean {
  const at = (key: string) => asNode(parent[key])?.range[0] === node.range[0];
  switch (parent.type) {
    case "MemberExpression":
      return parent.computed !== true && at("property");
    case "TSQualifiedName":
      return at("right");
    case "Property":
      return parent.computed !== true && parent.shorthand !== true && at("key");
    case "MethodDefinition":
    case "TSAbstractMethodDefinition":
    case "PropertyDefinition":
    case "TSAbstractPropertyDefinition":
    case "AccessorProperty":
    case "TSPropertySignature":
    case "TSMethodSignature":
      return parent.computed !== true && at("key");
    case "TSEnumMember":
      return at("id");
    case "LabeledStatement":
    case "BreakStatement":
    case "ContinueStatement":
      return true;
    case "ImportSpecifier":
      return at("imported") && asNode(parent.local)?.range[0] !== node.range[0];
    case "ExportSpecifier":
      return at("exported") && asNode(parent.local)?.range[0] !== node.range[0];
    case "ImportAttribute":
    case "MetaProperty":
    case "TSNamedTupleMember":
      return true;
    default:
      return false;
  }
}

const DECLARING: ReadonlySet<string> = new Set([
  "VariableDeclarator",
  "FunctionDeclaration",
  "FunctionExpression",
  "TSDeclareFunction",
  "ArrowFunctionExpression",
  "ClassDeclaration",
  "ClassExpression",
  "CatchClause",
  "ImportSpecifier",
  "ImportDefaultSpecifier",
  "ImportNamespaceSpecifier",
  "TSInterfaceDeclaration",
  "TSTypeAliasDeclaration",
  "TSEnumDeclaration",
  "TSTypeParameter",
  "TSFunctionType",
  "TSConstructorType",
  "TSCallSignatureDeclaration",
  "TSConstructSignatureDeclaration",
  "TSEmptyBodyFunctionExpression",
  "TSMethodSignature",
]);

/** Whether this identifier is being declared rather than referenced. */
function isDeclaration(node: AnyNode): boolean {
  let child = node;
  let parent = asNode(node.parent);
  while (parent !== undefined && !DECLARING.has(parent.type)) {
    if (parent.type === "Property") {
      if (asNode(parent.value)?.range[0] !== child.range[0]) return false;
    } else if (parent.type === "AssignmentPattern") {
      if (asNode(parent.left)?.range[0] !== child.range[0]) return false;
    } else if (
      !/^(ObjectPattern|ArrayPattern|RestElement|TSParameterProperty)$/.test(parent.type)
    ) {
      return false;
    }
    child = parent;
    parent = asNode(parent.parent);
  }
  if (parent === undefined) return false;
  const start = child.range[0];
  const isParameter = Array.isArray(parent.params) &&
    parent.params.some((param) => asNode(param)?.range[0] === start);
  return isParameter ||
    ["id", "local", "name", "param"].some((key) => asNode(parent[key])?.range[0] === start);
}

/**
 * Resolves a relative specifier against the importing file, and returns other specifiers unchanged.
 */
export function importTarget(importer: string, specifier: string): string {
  if (!/^\.{1,2}\//.test(specifier)) return specifier;
  return new URL(specifier, `file://${importer.startsWith("/") ? "" : "/"}${importer}`).pathname;
}

/** Reports a violation at a node, with a hint on how to fix it. */
type Refuse = (node: { readonly range: [number, number] }, what: string, hint: string) => void;

/** Checks that a pure file imports only pure files and the names in {@link PURE_BUILTINS}. */
function checkImport(node: AnyNode, importer: string, refuse: Refuse): void {
  const source = asNode(node.source);
  if (source === undefined || typeof source.value !== "string") return;
  const target = importTarget(importer, source.value);
  const names = PURE_BUILTINS[target];
  if (names === undefined) {
    if (!PURE_PATHS.test(target)) {
      refuse(
        source,
        `import of "${source.value}"`,
        "import from a pure folder or src/config/types.ts, or have the agent pass the value in",
      );
    }
    return;
  }
  if (names === null) return;
  const specifiers = Array.isArray(node.specifiers) ? node.specifiers.map(asNode) : [];
  if (specifiers.length === 0) refuse(node, `unnamed use of "${target}"`, "import names");
  for (const specifier of specifiers) {
    if (specifier === undefined) continue;
    const imported = asNode(specifier.imported) ?? asNode(specifier.local);
    const name = String(imported?.name ?? imported?.value ?? "");
    const named = specifier.type === "ImportSpecifier" || specifier.type === "ExportSpecifier";
    if (!named || !names.includes(name)) {
      refuse(
        specifier,
        `import of ${named ? name : "everything"} from "${target}"`,
        `only ${names.join(", ")} may be imported from there`,
      );
    }
  }
}

export const pureRule: Deno.lint.Rule = {
  create(ctx) {
    if (!PURE_PATHS.test(ctx.filename)) return {};
    const refuse: Refuse = (node, what, hint) =>
      ctx.report({
        range: node.range,
        message: `${what} in a pure folder: its code must depend on its inputs alone`,
        hint,
      });
    const locals = new Set<string>();
    const ordinary: { node: AnyNode; name: string; hint: string }[] = [];
    const checkOrigin = (node: unknown) => checkImport(node as AnyNode, ctx.filename, refuse);
    const checkAsync = (node: { readonly range: [number, number]; readonly async: boolean }) => {
      if (node.async) refuse(node, "async function", SYNC);
    };

    return {
      ImportDeclaration: checkOrigin,
      ExportAllDeclaration: checkOrigin,
      ExportNamedDeclaration: checkOrigin,
      ImportExpression: (node) => refuse(node, "import()", "import it at the top of the file"),
      TSImportType: (node) =>
        refuse(node, "import() type", "import the type at the top of the file"),
      TSImportEqualsDeclaration: (node) => refuse(node, "import =", "use an import declaration"),
      MetaProperty(node) {
        if (ctx.sourceCode.getText(node).startsWith("import")) {
          refuse(node, "import.meta", "take the value as a parameter");
        }
      },
      FunctionDeclaration: checkAsync,
      FunctionExpression: checkAsync,
      ArrowFunctionExpression: checkAsync,
      AwaitExpression: (node) => refuse(node, "await", SYNC),
      ForOfStatement(node) {
        if (node.await) refuse(node, "for await", SYNC);
      },
      VariableDeclaration(node) {
        if (String(node.kind) === "await using") refuse(node, "await using", SYNC);
      },
      Identifier(identifier) {
        const node = identifier as unknown as AnyNode;
        const parent = asNode(node.parent);
        const name = String(node.name);
        if (parent === undefined || isMereName(node, parent)) return;
        if (isDeclaration(node)) locals.add(name);
        const hint = FORBIDDEN.get(name);
        if (hint !== undefined) refuse(node, name, hint);
        const otherHint = FORBIDDEN_UNLESS_LOCAL.get(name);
        if (otherHint !== undefined) ordinary.push({ node, name, hint: otherHint });
        if (name === "Math" && mayUseMathRandom(node, parent)) {
          refuse(parent, "Math.random", RANDOMNESS);
        }
      },
      "Program:exit"() {
        for (const { node, name, hint } of ordinary) {
          if (!locals.has(name)) refuse(node, name, hint);
        }
      },
    };
  },
};

/** Whether this use of `Math` is, or could be, its random number generator. */
function mayUseMathRandom(node: AnyNode, parent: AnyNode): boolean {
  if (parent.type === "TSTypeQuery") return false;
  if (parent.type !== "MemberExpression" || asNode(parent.object)?.range[0] !== node.range[0]) {
    return true; // An alias of Math could call random anywhere.
  }
  const property = asNode(parent.property);
  return parent.computed === true || property?.name === "random";
}

/** The rule `bascule/ffi`, which allows `Deno.dlopen` only in src/os. */
export const ffiRule: Deno.lint.Rule = {
  create(ctx) {
    if (FFI_HOME.test(ctx.filename) || /(^|\/)tests\/.*\/fixtures\//.test(ctx.filename)) return {};
    const refuse = (node: { readonly range: [number, number] }) =>
      ctx.report({
        range: node.range,
        message: "Deno.dlopen outside src/os: every foreign call belongs behind that one boundary",
        hint: "add a typed function to src/os and call that",
      });
    return {
      MemberExpression(node) {
        const property = asNode(node.property);
        if (property?.name === "dlopen" || property?.value === "dlopen") refuse(node.property);
      },
      Property(node) {
        const key = asNode(node.key);
        if (asNode(node.parent)?.type !== "ObjectPattern") return;
        if (key?.name === "dlopen" || key?.value === "dlopen") refuse(node.key);
      },
    };
  },
};
