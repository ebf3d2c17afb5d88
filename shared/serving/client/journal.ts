/**
 * Saves signed requests on disk, so that a client can send the same bytes again after a crash.
 *
 * Invariants
 * 1. A request is flushed to disk before it is sent.
 * 2. Files are only created, never changed. If processes race to save an attempt, all of them use the winner's bytes.
 */
import { existsSync, readFileSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { ErrorCode, notExecuted } from "../../core/contract/errors.ts";
import { decode, encode } from "../contract/codec.ts";
import type { CallerProfile } from "../contract/http-shapes.ts";
import { SignedSend } from "../rows/records.ts";
import { createPrivate } from "../../identity/keys/folder.ts";

/**
 * A signed request. `operation` is the ID that the caller chose, and `number` counts its attempts from 1. Another
 * attempt follows only if the service is known not to have accepted this one.
 */
export type Attempt = { readonly operation: number; readonly number: number; readonly signed: SignedSend };

export class Journal {
  readonly #folder: string;

  constructor(root: string, { ingress, principal }: CallerProfile) {
    this.#folder = join(root, `${ingress}-${principal}`);
  }

  latest(operation: number): Attempt | undefined {
    let number = 0;
    while (existsSync(this.#path(operation, number + 1, "send"))) number += 1;
    return number === 0 ? undefined : this.#read(operation, number);
  }

  /** Returns the attempt that was saved, which may be another process's. */
  save({ operation, number, signed }: Attempt): Attempt {
    createPrivate(this.#path(operation, number, "send"), () => encode(SignedSend, signed).toString("hex"));
    return this.#read(operation, number);
  }

  markFinished({ operation, number }: Attempt): void {
    createPrivate(this.#path(operation, number, "done"), () => "");
  }

  unfinished(): Attempt[] {
    const names = new Set(existsSync(this.#folder) ? readdirSync(this.#folder) : []);
    return [...names].flatMap((name) => {
      const [, operation, number] = /^(\d+)\.(\d+)\.send$/.exec(name) ?? [];
      return operation === undefined || names.has(`${operation}.${number}.done`)
        ? []
        : this.#read(Number(operation), Number(number));
    });
  }

  #path(operation: number, number: number, extension: string): string {
    return join(this.#folder, `${operation}.${number}.${extension}`);
  }

  #read(operation: number, number: number): Attempt {
    const path = this.#path(operation, number, "send");
    const bytes = Buffer.from(readFileSync(path, "utf8").trim(), "hex");
    try {
      return { operation, number, signed: decode(SignedSend, bytes) };
    } catch {
      throw notExecuted(
        ErrorCode.FailedPrecondition,
        `the saved request ${path} is damaged`,
        "read the operation's status; if it is unknown, delete the file and send again",
      );
    }
  }
}
