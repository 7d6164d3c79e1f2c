/** Generates bascule.toml(5) from `docs/reference/configuration.md`. */
import { posix } from "node:path";
import { lexer, type MarkedToken, type Token, type Tokens } from "marked";
import { DEFAULT_CONFIG_FILE } from "../../src/config/file.ts";
import { escaped, pageHead, textLine } from "./roff.ts";

/** The page of the manual that bascule.toml(5) is generated from. */
export const CONFIGURATION_REFERENCE = "docs/reference/configuration.md";

/**
 * The whole page, in roff.
 *
 * @throws if `markdown` uses an element that has no translation, so that no text is lost silently
 */
export function configurationPage(markdown: string, version: string, date: Date): string {
  const summary = "configuration file of a bascule cluster";
  return [
    ...pageHead({ name: "bascule.toml", section: 5, summary }, version, date),
    ".SH SYNOPSIS",
    DEFAULT_CONFIG_FILE,
    ...blocks(lexer(markdown)),
    ".SH SEE ALSO",
    "\\fBbascule\\fR(8)",
    ".PP",
    "The full manual is in /usr/share/doc/bascule. The file names in parentheses on this page are",
    "relative to that directory.",
    "",
  ].join("\n");
}

function blocks(tokens: readonly Token[], paragraph = ".PP"): string[] {
  return (tokens as MarkedToken[]).flatMap((token) => {
    switch (token.type) {
      case "space":
      case "def":
        return [];
      case "heading":
        return [heading(token)];
      case "paragraph":
      case "text":
        return [paragraph, line(token.tokens ?? [token])];
      case "code": {
        const lines = token.text.split("\n").map((text) => textLine(escaped(text)));
        return [".PP", ".RS 4", ".nf", ...lines, ".fi", ".RE"];
      }
      case "blockquote":
        return [".RS 4", ...blocks(token.tokens), ".RE"];
      case "list":
        return list(token);
      case "table":
        return table(token);
      default:
        throw unsupported(token);
    }
  });
}

/** Section titles are in capitals, except for code, which is case-sensitive. */
function heading({ depth, tokens }: Tokens.Heading): string {
  if (depth === 1) return ".SH DESCRIPTION";
  if (depth > 2) return `.SS ${inline(tokens, "B")}`;
  const capitals = tokens.map((token) =>
    token.type === "text" ? { ...token, text: token.text.toUpperCase() } : token
  );
  return `.SH ${inline(capitals, "B")}`;
}

function list({ items, ordered, start }: Tokens.List): string[] {
  return items.flatMap(({ tokens }, index) => {
    const marker = ordered ? `${Number(start) + index}.` : "\\(bu";
    const rest = blocks(tokens.slice(1));
    return [
      ...blocks(tokens.slice(0, 1), `.IP ${marker} 4`),
      ...(rest.length === 0 ? [] : [".RS 4", ...rest, ".RE"]),
    ];
  });
}

/**
 * The cells are too long for columns on a terminal, so each row becomes an indented paragraph. The
 * first cell is its term and the second its text. Each further cell is labelled with its column.
 */
function table({ header, rows }: Tokens.Table): string[] {
  const label = (column: number) =>
    line(header[column]!.tokens).replace(/^[a-z]/, (letter) => letter.toUpperCase());
  const isDescription = header.length === 2 || /^(Meaning|Description)/.test(label(1));
  return rows.flatMap(([term, ...cells]) => {
    const texts = cells.flatMap(({ text, tokens }, index) => {
      if (text === "") return [];
      return index === 0 && isDescription ? line(tokens) : `${label(index + 1)}: ${line(tokens)}`;
    });
    return [".TP", line(term!.tokens) || "\\&", texts.join("\n.br\n") || "\\&"];
  });
}

function line(tokens: readonly Token[]): string {
  return textLine(inline(tokens, "R").trim());
}

/** `font` is the font of the surrounding text. */
function inline(tokens: readonly Token[], font: string): string {
  return (tokens as MarkedToken[]).map((token) => {
    switch (token.type) {
      case "text":
      case "escape":
        return escaped(token.text.replace(/\s+/g, " "));
      case "br":
        return " ";
      case "codespan":
        return `\\fB${escaped(token.text)}\\f${font}`;
      case "strong":
        return `\\fB${inline(token.tokens, "B")}\\f${font}`;
      case "em":
        return `\\fI${inline(token.tokens, "I")}\\f${font}`;
      case "link":
        return inline(token.tokens, font) + escaped(destination(token));
      default:
        throw unsupported(token);
    }
  }).join("");
}

/** A manual page has no links, so the file name follows the text of a link to another file. */
function destination({ href, text }: Tokens.Link): string {
  const file = href.split("#")[0]!;
  if (file === "") return "";
  const directory = posix.dirname(CONFIGURATION_REFERENCE);
  const target = URL.canParse(href) ? href : posix.join(directory, file);
  return text.includes(target) ? "" : ` (${target})`;
}

function unsupported({ type, raw }: Token): Error {
  return new Error(`${CONFIGURATION_REFERENCE}: bascule.toml(5) cannot show this ${type}: ${raw}`);
}
