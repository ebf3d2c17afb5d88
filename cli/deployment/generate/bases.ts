/**
 * Lets a generated service extend a service together with what the overlays add to it.
 *
 * Compose's `extends` sees only one file. So each overlay's part of the service is copied into a chain of services that
 * extend each other. Compose then merges them by its own rules, and variables are still read from `.env` at each `up`.
 */
import { Document, type Node, type YAMLMap, isMap, parseDocument, visit } from "yaml";
import { GENERATED } from "../description.ts";
import { ErrorCode, notExecuted } from "../../../shared/core/contract/errors.ts";

export type ComposeFile = { readonly path: string; readonly text: string };
export type Extends = { readonly file: string; readonly service: string };

/** Replaces aliases by their values, because the anchors stay behind in the original file. */
function withoutAliases(text: string): Document {
  const document: Document = parseDocument(text);
  visit(document, { Alias: (_key, alias) => alias.resolve(document)?.clone() as Node | undefined });
  visit(document, {
    Value: (_key, node) => {
      delete node.anchor;
    },
  });
  return document;
}

export class Bases {
  readonly #files: readonly { readonly path: string; readonly document: Document }[];
  readonly #services = new Map<string, YAMLMap>();

  /** `files` are the entries of COMPOSE_FILE. */
  constructor(files: readonly ComposeFile[]) {
    this.#files = files.map(({ path, text }) => ({ path, document: withoutAliases(text) }));
  }

  /** Returns what to extend in order to get all of the service. */
  of(service: string): Extends | undefined {
    let last: Extends | undefined;
    for (const [index, { path, document }] of this.#files.entries()) {
      const [error] = document.errors;
      // The error's message would quote the file, which may have secrets.
      if (error !== undefined) {
        const message = `cannot read ${path} at line ${error.linePos?.[0].line}: ${error.code}`;
        throw notExecuted(ErrorCode.FailedPrecondition, message, "make it one YAML document, without repeated keys");
      }
      const part = document.getIn(["services", service]);
      if (!isMap(part)) continue;
      const next =
        index === 0 ? { file: path, service } : { file: GENERATED.bases, service: `${service}-with-overlay-${index}` };
      if (last !== undefined) part.set("extends", last);
      if (index > 0) this.#services.set(next.service, part);
      last = next;
    }
    return last;
  }

  /** Returns `undefined` if no overlay changes a service that was asked for. */
  text(): string | undefined {
    if (this.#services.size === 0) return undefined;
    return new Document({ services: Object.fromEntries(this.#services) }).toString({ lineWidth: 0 });
  }
}
