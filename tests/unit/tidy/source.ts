/** Reads from the syntax tree of a source file everything that the rules need. */

export interface Import {
  readonly specifier: string;
  readonly line: number;
  /** Gone when the program runs. */
  readonly typeOnly: boolean;
}

/** Something at a place. */
export interface Found {
  readonly what: string;
  readonly line: number;
}

export interface Source {
  /** Relative to the project, such as "core/ring/ring.ts". */
  readonly path: string;
  readonly lineCount: number;
  readonly imports: readonly Import[];
  readonly functions: readonly (Found & { readonly lineCount: number })[];
  /** Uses of clock, timers, randomness, files, network or process that go past the ports. */
  readonly world: readonly Found[];
  /** The type `any`, but where the line before gives the reason to the linter. */
  readonly anys: readonly Found[];
  /** Statements that do the work of several. */
  readonly packed: readonly Found[];
  /** Exported functions and classes without a docstring, in files that do not begin with one either. */
  readonly undocumented: readonly Found[];
}

const WORLD_OBJECTS = new Set(["Deno", "process", "performance", "crypto", "globalThis"]);
const WORLD_MEMBERS = new Set(["Date.now", "Math.random", "AbortSignal.timeout"]);
const WORLD_FUNCTIONS = new Set(["setTimeout", "setInterval", "setImmediate", "fetch"]);

/** Parses `text`; works in tests only, because it borrows the linter's parser. */
export function readSource(path: string, text: string): Source {
  const lineAt = lineFinder(text);
  const lines = text.split("\n");
  const at = (what: string, node: Deno.lint.Node): Found => ({ what, line: lineAt(node.range[0]) });
  const found = { imports: [] as Import[], functions: [] as Source["functions"][number][] };
  const marks = {
    world: [] as Found[],
    anys: [] as Found[],
    undocumented: [] as Found[],
    packed: [] as Found[],
  };

  const addImport = (source: Deno.lint.Expression | null, typeOnly: boolean) => {
    if (source?.type !== "Literal" || typeof source.value !== "string") return;
    found.imports.push({ specifier: source.value, line: lineAt(source.range[0]), typeOnly });
  };
  const addFunction = (node: Deno.lint.Node) => {
    const [start, end] = node.range.map(lineAt) as [number, number];
    found.functions.push({ what: nameOf(node), line: start, lineCount: end - start + 1 });
  };
  const addExport = (node: Deno.lint.ExportNamedDeclaration) => {
    const declared = node.declaration;
    if (declared?.type !== "FunctionDeclaration" && declared?.type !== "ClassDeclaration") return;
    const documented = hasDocstring(text, node.range[0]) || text.startsWith("/**");
    if (!documented) marks.undocumented.push(at(declared.id?.name ?? "default", node));
  };
  const addMember = (node: Deno.lint.MemberExpression) => {
    if (node.object.type !== "Identifier" || node.property.type !== "Identifier") return;
    const name = `${node.object.name}.${node.property.name}`;
    if (WORLD_OBJECTS.has(node.object.name) || WORLD_MEMBERS.has(name)) marks.world.push(at(name, node));
  };

  parse(path, text, {
    ImportDeclaration: (node) => addImport(node.source, node.importKind === "type"),
    ExportNamedDeclaration: (node) => {
      addImport(node.source ?? null, node.exportKind === "type");
      addExport(node);
    },
    ExportAllDeclaration: (node) => addImport(node.source, node.exportKind === "type"),
    ImportExpression: (node) => addImport(node.source, false),
    FunctionDeclaration: addFunction,
    FunctionExpression: addFunction,
    ArrowFunctionExpression: addFunction,
    MemberExpression: addMember,
    Identifier: (node) => {
      if (WORLD_FUNCTIONS.has(node.name) && isUse(node)) marks.world.push(at(node.name, node));
    },
    NewExpression: (node) => {
      const isNow = node.callee.type === "Identifier" && node.callee.name === "Date" &&
        node.arguments.length === 0;
      if (isNow) marks.world.push(at("new Date()", node));
    },
    ...packingVisitor(text, (what, node) => marks.packed.push(at(what, node))),
    TSAnyKeyword: (node) => {
      const found = at("any", node);
      if (!/deno-lint-ignore no-explicit-any -- ./.test(lines[found.line - 2] ?? "")) marks.anys.push(found);
    },
  });
  return { path, lineCount: lines.length - 1, ...found, ...marks };
}

/** The head of a `for` may have several parts, and a swap needs its brackets. */
function packingVisitor(
  text: string,
  found: (what: string, node: Deno.lint.Node) => void,
): Deno.lint.LintVisitor {
  const textsOf = ({ elements }: Deno.lint.ArrayPattern | Deno.lint.ArrayExpression) =>
    elements.map((element) => element === null ? "" : text.slice(...element.range).replaceAll("!", ""));
  const checkPairs = (left: Deno.lint.Node, right: Deno.lint.Node | null) => {
    if (left.type !== "ArrayPattern" || right?.type !== "ArrayExpression") return;
    const values = textsOf(right);
    const isSwap = textsOf(left).toReversed().join() === values.join();
    const isPairwise = values.length === left.elements.length &&
      !values.some((value) => value.startsWith("..."));
    if (values.length > 1 && isPairwise && !isSwap) found("[a, b] = [x, y]", left);
  };
  return {
    VariableDeclaration: (node) => {
      if (node.declarations.length > 1 && node.parent.type !== "ForStatement") {
        found("const a = x, b = y", node);
      }
    },
    VariableDeclarator: ({ id, init }) => checkPairs(id, init),
    AssignmentExpression: ({ left, right }) => checkPairs(left, right),
    LogicalExpression: ({ operator, left, right }) => {
      if (operator !== "||") return;
      // The range of a node leaves out its parentheses.
      const between = text.slice(left.range[1], right.range[0]).replaceAll(/\/\/.*/g, "");
      const isAnd = (side: Deno.lint.Node) => side.type === "LogicalExpression" && side.operator === "&&";
      const isLeftBare = isAnd(left) && !between.includes(")");
      const isRightBare = isAnd(right) && !between.includes("(");
      if (isLeftBare || isRightBare) found("&& and || without parentheses", left);
    },
    SequenceExpression: (node) => {
      if (node.parent.type !== "ForStatement") found("the comma operator", node);
    },
  };
}

function parse(path: string, text: string, visitor: Deno.lint.LintVisitor): void {
  const plugin: Deno.lint.Plugin = { name: "tidy", rules: { read: { create: () => visitor } } };
  Deno.lint.runPlugin(plugin, path, text);
}

function lineFinder(text: string): (offset: number) => number {
  const starts = [0];
  for (let i = text.indexOf("\n"); i >= 0; i = text.indexOf("\n", i + 1)) starts.push(i + 1);
  return (offset) => starts.findLastIndex((start) => start <= offset) + 1;
}

/** The name of a function, or of what it is given to. */
function nameOf(node: Deno.lint.Node): string {
  const named = [node, "parent" in node ? node.parent : undefined];
  for (const each of named) {
    for (const part of ["id", "key"] as const) {
      const name = each && part in each
        ? (each as unknown as Record<string, { name?: string } | null>)[part]?.name
        : "";
      if (name) return name;
    }
  }
  return "a function";
}

/** Not the name of a property or parameter, but the global itself. */
function isUse(node: Deno.lint.Identifier): boolean {
  const parent: Deno.lint.Node = node.parent;
  if (parent.type === "MemberExpression") return parent.object.range[0] === node.range[0];
  return parent.type === "CallExpression" || parent.type === "VariableDeclarator";
}

function hasDocstring(text: string, offset: number): boolean {
  const before = text.slice(0, offset).trimEnd();
  return before.endsWith("*/") && before.slice(before.lastIndexOf("/*")).startsWith("/**");
}
