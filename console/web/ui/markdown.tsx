/**
 * Renders untrusted Markdown. Tokens become elements directly, so no string is ever parsed as HTML. Raw HTML stays
 * text, images become links, and links are limited to other sites' web pages and mail addresses.
 */
import { Lexer, type MarkedToken, type Token, type Tokens } from "marked";
import type { ComponentChildren, VNode } from "preact";
import { useMemo } from "preact/hooks";

/** Parsing can take quadratic time and unbounded stack, so text beyond these limits is shown as it is. */
const MAX_LENGTH = 20_000;
const MAX_DELIMITERS = 1000;
const MAX_DEPTH = 16;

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
    case "def":
      return null;
    case "text":
    case "escape":
      return children ?? token.text;
    case "paragraph":
      return <p>{children}</p>;
    case "heading":
      return <p class="heading">{children}</p>;
    case "strong":
      return <strong>{children}</strong>;
    case "em":
      return <em>{children}</em>;
    case "del":
      return <del>{children}</del>;
    case "blockquote":
      return <blockquote>{children}</blockquote>;
    case "codespan":
      return <code>{token.text}</code>;
    case "code":
      return <pre>{token.text}</pre>;
    case "br":
      return <br />;
    case "hr":
      return <hr />;
    case "list":
      return token.ordered ? (
        <ol start={token.start || 1}>{renderAll(token.items, depth)}</ol>
      ) : (
        <ul>{renderAll(token.items, depth)}</ul>
      );
    case "list_item":
      return <li>{children}</li>;
    case "table":
      return table(token, depth);
    case "link":
      return link(token, children);
    case "image":
      return link(token, `Image: ${token.text || token.href}`);
    default:
      return token.raw;
  }
}

function link({ href, raw }: Tokens.Link | Tokens.Image, children: ComponentChildren): ComponentChildren {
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
    <table>
      <thead>
        <tr>
          {header.map(({ tokens }) => (
            <th>{renderAll(tokens, depth)}</th>
          ))}
        </tr>
      </thead>
      <tbody>
        {rows.map((row) => (
          <tr>
            {row.map(({ tokens }) => (
              <td>{renderAll(tokens, depth)}</td>
            ))}
          </tr>
        ))}
      </tbody>
    </table>
  );
}
