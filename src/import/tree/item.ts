/**
 * The tree into which every reader parses its files, and the outcome of each item in it.
 *
 * An item ends as translated, as not needed, or as not carried over. Reading an item does not
 * change its outcome. An item that no code has claimed is not carried over, and neither are the
 * words of a statement that its translation left unused, so nothing can be dropped silently.
 *
 * @module
 */

/** An input file of the import. */
export interface SourceFile {
  readonly name: string;
  readonly text: string;
  /** The absolute path of the directory that contains it. */
  readonly directory?: string;
  readonly includes?: Includes;
}

/** Finds the files that a file includes. Only its reader can know the patterns. */
export interface Includes {
  /** The files that a pattern matches. The same file is always the same object. */
  get(pattern: string): readonly SourceFile[] | undefined;
  /** The results of all patterns so far. */
  values(): Iterable<readonly SourceFile[]>;
}

/** Orders files independently of the command line and of the locale. */
export function byName(a: { readonly name: string }, b: { readonly name: string }): number {
  return Number(a.name > b.name) - Number(a.name < b.name);
}

/** Input that cannot be read. The message begins with the file and, if there is one, the line. */
export class ImportError extends Error {
  override readonly name = "ImportError";
}

/** An invalid answer, which was given either with an option or at a prompt. */
export class AnswerError extends ImportError {
  constructor(option: string, readonly reason: string) {
    super(`${option}: ${reason}`);
  }
}

/** A position in a file. */
export interface Place {
  readonly file: string;
  readonly line: number;
}

/**
 * What a report means for the migration:
 *
 * - `obstacle`: bascule has no equivalent of a service, so it cannot replace the cluster.
 * - `failover`: a step that decides whether a failover happens, works or is safe.
 * - `step`: any other step.
 * - `difference`: a change of behaviour that requires no action.
 */
export type Severity = "obstacle" | "failover" | "step" | "difference";

/** A statement or XML element, an XML attribute, or one of Pacemaker's name-value pairs. */
export type Form = "statement" | "attribute" | "pair";

/** No real configuration comes close to this depth, and trees are walked by recursion. */
export const MAX_DEPTH = 32;

/** Throws the error for malformed input at a position. */
export function refuse({ file, line }: Place, problem: string): never {
  throw new ImportError(`${file}:${line}: ${problem}`);
}

/** Throws the error for input that exceeds {@link MAX_DEPTH}. */
export function refuseDepth(place: Place): never {
  refuse(place, `this is nested too deeply; at most ${MAX_DEPTH} levels are supported`);
}

/** One statement, section, element or attribute. */
export class Item {
  readonly children: Item[] = [];
  parent: Item | undefined;
  /** Whether the item has braces, even if they are empty. */
  isSection = false;
  /** How reports name the item that this one belongs to, such as a Pacemaker resource. */
  subject: string | undefined;
  /** Whether its arguments must not appear in reports. */
  isSecret = false;

  /** The indexes of the translated arguments, or undefined if the item is not translated. */
  used: Set<number> | undefined;
  /** Why the item is not needed. A translation or a loss takes precedence. */
  unneeded: string | undefined;
  /** Whether `unneeded` also applies to everything in the item, known or not. */
  isOpaque = false;
  /** Why the item, including everything in it, is not carried over. */
  readonly losses = new Map<string, Severity>();
  /** How the translation differs from the original, and what the user must do about it. */
  readonly notes = new Map<string, Severity>();

  constructor(
    readonly name: string,
    readonly args: readonly string[],
    readonly place: Place,
    readonly form: Form = "statement",
  ) {}

  /** The first argument, or an empty string. */
  get value(): string {
    return this.args[0] ?? "";
  }

  /** The name and the arguments, separated by spaces. */
  get text(): string {
    return [this.name, ...this.args].join(" ");
  }

  /** Whether any code has decided its outcome. */
  get isClaimed(): boolean {
    return this.used !== undefined || this.unneeded !== undefined || this.losses.size > 0;
  }

  /** Appends a child and returns it. */
  add(child: Item): Item {
    child.parent = this;
    this.children.push(child);
    return child;
  }

  /** The child statements with any of these names. */
  all(...names: readonly string[]): Item[] {
    return this.children.filter(({ name, form }) => form === "statement" && names.includes(name));
  }

  /** Everything in the item, at any depth, in the order of the file. */
  descendants(): Item[] {
    return this.children.flatMap((child) => [child, ...child.descendants()]);
  }

  /** The XML attribute with this name. */
  attribute(name: string): Item | undefined {
    return this.children.find((each) => each.form === "attribute" && each.name === name);
  }

  /** Marks the item and its first `count` arguments as translated, but not its children. */
  take(count = 0): this {
    return this.takeAt(...Array(Math.min(count, this.args.length)).keys());
  }

  /** Marks the item and the arguments at these indexes as translated. */
  takeAt(...indexes: readonly number[]): this {
    this.used ??= new Set();
    for (const index of indexes) this.used.add(index);
    return this;
  }

  /** Marks the item and its first argument as translated, and returns that argument. */
  takeValue(): string {
    if (this.args.length === 0) this.refuse(`${this.name} needs a value`);
    return this.take(1).value;
  }

  /** Marks the item as translated with a difference that requires no action. */
  differs(how: string): this {
    return this.requires(how, "difference");
  }

  /** Marks the item as translated, but only complete after a step of the user. */
  requires(step: string, severity: Severity = "failover"): this {
    this.note(step, severity);
    return this.take();
  }

  /** Adds a report without changing the outcome of the item. */
  note(text: string, severity: Severity = "failover"): void {
    this.notes.set(text, severity);
  }

  /** Marks the item, but not its children, as not needed. */
  dismiss(why: string): void {
    this.unneeded ??= why;
  }

  /** Marks an item that is not configuration, such as a commented-out section, as not needed. */
  dismissAll(why: string): void {
    this.dismiss(why);
    this.isOpaque = true;
  }

  /** Marks the item and everything in it as not carried over. */
  lose(why: string, severity: Severity = "failover"): void {
    this.losses.set(why, severity);
  }

  /** Throws the error for malformed input at this item. */
  refuse(problem: string): never {
    refuse(this.place, problem);
  }
}

/** The root of a file's tree, which is not a statement and needs no outcome. */
export function rootOf(file: SourceFile): Item {
  return new Item("", [], { file: file.name, line: 1 }).take();
}

/** The reason for a setting that has no effect because another one takes precedence. */
export const OVERRIDDEN = "another statement overrides it";

/** The last setting with this name, which is the effective one. It overrides the others. */
export function effective(items: readonly Item[], ...names: readonly string[]): Item | undefined {
  const found = items.filter(({ name, isSection }) => !isSection && names.includes(name));
  for (const each of found.slice(0, -1)) each.dismiss(OVERRIDDEN);
  return found.at(-1);
}

/** The children of the sections with these names, which are marked as translated. */
export function contentsOf(parent: Item, ...names: readonly string[]): Item[] {
  return parent.all(...names).filter(({ isSection }) => isSection)
    .flatMap((section) => section.take().children);
}
