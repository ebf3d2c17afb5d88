/**
 * Renders untrusted Markdown. Tokens become elements directly, so no string is ever parsed as HTML. Raw HTML stays
 * text, images become links, and links are limited to other sites' web pages and mail addresses.
 */
import { decodeHTMLStrict } from "entities/decode";
import { Lexer, type MarkedToken, type Token, type Tokens } from "marked";
import type { ComponentChildren, VNode } from "preact";
import { useMemo } from "preact/hooks";
import { Code } from "./code.tsx";
import { capitalise } from "./format.ts";

/** Parsing can take quadratic time and unbounded stack, so text beyond these limits is shown as it is. */
const MAX_LENGTH = 20_000;
const MAX_DELIMITERS = 1000;
const MAX_DEPTH = 16;

const ALERT = /^\[!(NOTE|TIP|IMPORTANT|WARNING|CAUTION)\][ \t]*\n/i;
const ALERT_TONES: Readonly<Record<string, string>> = { tip: "good", warning: "warn", caution: "bad" };

export function Markdown({ text }: { text: string }): VNode {
  return useMemo(() => <div class="markdown">{parse(text) ?? <p>{text}</p>}</div>, [text]);
}

function parse(text: string): ComponentChildren {
  // The pattern counts emphasis, link, HTML and quote characters, and list markers that are followed by another.
  if (text.length > MAX_LENGTH || text.split(/[*_~[<>]|[-+.)] (?=[-+\d])/).length > MAX_DELIMITERS) return undefined;
  try {
    return renderAll(Lexer.lex(text), 0);
  } catch {
    return undefined;
  }
}

const renderAll = (tokens: Token[], depth: number): ComponentChildren =>
  tokens.map((token) => (depth > MAX_DEPTH ? token.raw : render(token as MarkedToken, depth + 1)));

function render(token: MarkedToken, depth: number): ComponentChildren {
  const children = "tokens" in token && token.tokens !== undefined ? renderAll(token.tokens, depth) : undefined;
  switch (token.type) {
    case "space":
      return null;
    case "def":
      // A footnote of one word looks like the definition of a link.
      return token.tag.startsWith("^") ? <p>{token.raw.trim()}</p> : null;
    case "text":
      return children ?? decodeHTMLStrict(token.raw);
    case "escape":
      return token.text;
    case "checkbox":
      return (
        <input type="checkbox" checked={token.checked} disabled aria-label={token.checked ? "Done" : "Not done"} />
      );
    case "html":
      // A table cell has no other way to break a line.
      if (/^<br ?\/?>\s*$/i.test(token.raw)) return <br />;
      return token.block ? <p>{token.raw.trimEnd()}</p> : token.raw;
    case "paragraph":
      return <p>{children}</p>;
    case "heading":
      return (
        <p class="heading" data-level={token.depth}>
          {children}
        </p>
      );
    case "strong":
      return <strong>{children}</strong>;
    case "em":
      return <em>{children}</em>;
    case "del":
      return <del>{children}</del>;
    case "blockquote":
      return quote(token, children, depth);
    case "codespan":
      return <code>{token.text}</code>;
    case "code":
      return <Code text={token.text} language={token.lang?.split(/\s/)[0]} />;
    case "br":
      return <br />;
    case "hr":
      return <hr />;
    case "list":
      return token.ordered ? (
        <ol start={token.start === "" ? 1 : token.start}>{renderAll(token.items, depth)}</ol>
      ) : (
        <ul>{renderAll(token.items, depth)}</ul>
      );
    case "list_item":
      return <li class={token.task ? "task" : undefined}>{children}</li>;
    case "table":
      return table(token, depth);
    case "link":
      // An address that is written out contains no character references.
      return token.autolink === true
        ? link(token, token.href, token.text)
        : link(token, decodeHTMLStrict(token.href), children);
    case "image":
      return link(token, decodeHTMLStrict(token.href), `Image: ${decodeHTMLStrict(token.text || token.href)}`);
    default:
      return (token as Token).raw;
  }
}

function quote({ tokens: [first, ...rest] }: Tokens.Blockquote, children: ComponentChildren, depth: number): VNode {
  const [start, ...inline] = (first?.type === "paragraph" && first.tokens) || [];
  const [marker, word] = (start?.type === "text" && ALERT.exec(start.raw)) || [];
  if (start === undefined || marker === undefined || word === undefined) return <blockquote>{children}</blockquote>;
  const kind = word.toLowerCase();
  return (
    <blockquote class={`alert ${ALERT_TONES[kind] ?? "busy"}`}>
      <strong>{capitalise(kind)}</strong>
      <p>{renderAll([{ ...start, raw: start.raw.slice(marker.length) }, ...inline], depth)}</p>
      {renderAll(rest, depth)}
    </blockquote>
  );
}

function link({ raw }: Token, href: string, children: ComponentChildren): ComponentChildren {
  // A link to the console itself could sign the reader in as someone else.
  const isAllowed =
    /^(?:https?:\/\/|mailto:)/i.test(href) && URL.canParse(href) && new URL(href).origin !== location.origin;
  return isAllowed ? (
    <a href={href} title={href} target="_blank" rel="noopener noreferrer">
      {children}
    </a>
  ) : (
    raw
  );
}

function table({ header, rows, raw }: Tokens.Table, depth: number): VNode {
  // Short rows are padded, so a small text can describe a huge table.
  if (header.length * rows.length > raw.length) return <pre>{raw}</pre>;
  return (
    <table tabIndex={0}>
      <thead>
        <tr>
          {header.map(({ tokens, align }) => (
            <th data-align={align}>{renderAll(tokens, depth)}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr>
            {row.map(({ tokens, align }) => (
              <td data-align={align}>{renderAll(tokens, depth)}</td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
