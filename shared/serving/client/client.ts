/**
 * A client for Serving: signed commands over HTTP. It saves each signed operation on disk before sending it, and sends
 * the same bytes when it retries.
 *
 * Invariant: an operation is signed again only after the service has said that the saved request was rejected or can no
 * longer be accepted.
 */
import type { KeyObject } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";
import type { z } from "zod";
import { badRequest } from "../../core/contract/errors.ts";
import {
  CallerProfile,
  Discovery,
  Disposition,
  MAX_RESPONSE_WAIT_MS,
  OperationStatus,
  Receipt,
  ServingRoute,
} from "../contract/http-shapes.ts";
import { MAX_PAYLOAD_BYTES, type Query, type SignedSend } from "../rows/records.ts";
import { Refusal, isRefusal, refuse } from "../contract/refusals.ts";
import { hasEnded } from "../contract/views.ts";
import { type Attempt, Journal } from "./journal.ts";
import { commandRequest, parsePrivateKey, signRead, signSend } from "./signing.ts";
import { Transport } from "./transport.ts";

const DEFAULT_WAIT_MS = 30_000;
const POLL_MS = 250;

/** Options of `new ServingClient`. */
export type ServingClientOptions = {
  /** The JSON that `cotal serving policy --profile` writes. */
  readonly profile: CallerProfile;
  /** The caller's Ed25519 private key, as PEM or a key object. */
  readonly key: KeyObject | Buffer | string;
  /** A directory in which requests are saved before sending, so that retries are identical. Processes may share it. */
  readonly journal: string;
  /** Gateways to try in turn. Default: the profile's URL. */
  readonly urls?: readonly string[] | undefined;
  /** How long to retry a request while no gateway answers. Default: 30 seconds. */
  readonly retryMs?: number | undefined;
};

/** Options of `ServingClient.send`, `recover` and `cancel`. */
export type WaitOptions = {
  /** How long to wait for the outcome before returning the stage reached so far. Default: 30 seconds. */
  readonly waitMs?: number | undefined;
};

/** Options of `ServingClient.send`. */
export type SendOptions = WaitOptions & {
  /** How long the service waits for the application. Default: half of the binding's limit, to allow for clock skew. */
  readonly timeoutMs?: number | undefined;
  /** A number that identifies the payload's format. If set, the command is rejected unless the binding has this codec. */
  readonly codec?: number | undefined;
};

/** One result of `ServingClient.recover`: the receipt or refusal of a request that was saved before a crash. */
export type Recovered = { readonly operation: number; readonly receipt?: Receipt; readonly refusal?: Refusal };

/**
 * Sends durable commands over HTTP. Its methods throw a `Refusal` if the service refuses a request.
 * @see docs/services/serving.md#send-a-command
 */
export class ServingClient {
  readonly #profile: CallerProfile;
  readonly #key: KeyObject;
  readonly #journal: Journal;
  readonly #transport: Transport;

  constructor({ profile, key, journal, urls, retryMs = DEFAULT_WAIT_MS }: ServingClientOptions) {
    const parsed = CallerProfile.safeParse(profile);
    if (!parsed.success) {
      const field = String(parsed.error.issues[0]?.path[0] ?? "url");
      throw badRequest(
        `the caller profile has no valid "${field}"`,
        "write one with cotal serving policy --profile FILE",
      );
    }
    this.#profile = parsed.data;
    this.#key = parsePrivateKey(key);
    this.#journal = new Journal(journal, parsed.data);
    this.#transport = new Transport(urls ?? [parsed.data.url], retryMs);
  }

  /** Reads the service's current binding. */
  discover(): Promise<Discovery> {
    const { realm, name } = this.#profile;
    return this.#transport.json(
      `${ServingRoute.Discovery}?${new URLSearchParams({ realm, name }).toString()}`,
      Discovery,
    );
  }

  /**
   * Submits an operation and waits up to `waitMs` for it to end. `payload` is at most 64 bytes.
   *
   * You choose `operation`: a non-negative integer, such as a build number, that this caller has not used for another
   * command. Repeating a call with the same journal, ID and payload is safe, and returns the same operation. Another
   * payload fails with `operation_conflict`.
   */
  async send(operation: number, payload: Uint8Array | string, options: SendOptions = {}): Promise<Receipt> {
    const hex = Buffer.from(payload).toString("hex");
    if (hex.length > MAX_PAYLOAD_BYTES * 2) throw refuse("inline_too_long");
    const saved = this.#journal.latest(operation);
    try {
      if (saved !== undefined) return await this.#deliverAs(saved, hex, options);
    } catch (error) {
      if (!provesNotAdmitted(error)) throw error;
    }
    const { revision, codec, maxWaitMs } = await this.discover();
    const deadline = Date.now() + Math.ceil(options.timeoutMs ?? maxWaitMs / 2);
    const command = {
      kind: "submit",
      operation,
      revision,
      codec: options.codec ?? codec,
      deadline,
      payload: hex,
    } as const;
    const signed = signSend(this.#profile, this.#key, command);
    return this.#deliverAs(this.#journal.save({ operation, number: (saved?.number ?? 0) + 1, signed }), hex, options);
  }

  /** Sends every saved request whose outcome this journal has not seen. Call it at startup. */
  async recover(options: WaitOptions = {}): Promise<Recovered[]> {
    const recovered: Recovered[] = [];
    for (const attempt of this.#journal.unfinished()) {
      try {
        recovered.push({ operation: attempt.operation, receipt: await this.#deliver(attempt, options) });
      } catch (error) {
        if (!(error instanceof Refusal)) throw error;
        recovered.push({ operation: attempt.operation, refusal: error });
      }
    }
    return recovered;
  }

  /** Ends the wait for a pending operation. Work that the application has started may continue. */
  async cancel(operation: number, options: WaitOptions = {}): Promise<Receipt> {
    return this.#awaitOutcome(signSend(this.#profile, this.#key, { kind: "cancel", operation }), options);
  }

  /** Reads an operation's current status. Throws `unknown_operation` if it was never admitted. */
  status(operation: number): Promise<OperationStatus> {
    return this.#read({ kind: "status", operation }, OperationStatus);
  }

  /** Returns the application's reply. Throws `result_not_completed` unless the operation has completed. */
  async result(operation: number): Promise<Buffer> {
    const { result = "" } = await this.#read({ kind: "result", operation }, OperationStatus);
    return Buffer.from(result, "hex");
  }

  /** Reads why a stored request was rejected. `input` is that request's position, as in its receipt. */
  disposition(input: number): Promise<Disposition> {
    return this.#read({ kind: "disposition", input }, Disposition);
  }

  /** Yields the current status and, if that is pending, the final one. Reconnects as needed. */
  async *follow(operation: number): AsyncGenerator<OperationStatus> {
    const request = () => signRead(this.#profile, this.#key, { kind: "follow", operation });
    for (let phase: string | undefined; ; await sleep(POLL_MS)) {
      for await (const status of this.#transport.events(ServingRoute.Read, request)) {
        if (status.phase !== phase) yield status;
        if (hasEnded(status)) return;
        ({ phase } = status);
      }
    }
  }

  /** Delivers a saved request only if it has this payload. Otherwise throws its rejection, or a conflict. */
  async #deliverAs(attempt: Attempt, payload: string, options: WaitOptions): Promise<Receipt> {
    const { signed } = attempt;
    if (signed.send.command.kind === "submit" && signed.send.command.payload === payload)
      return this.#deliver(attempt, options);
    await this.#observe(signed).catch((error: unknown) => {
      // The saved request is not stored, but could still be on its way, so the new payload conflicts with it.
      if (!isRefusal(error, "unknown_input")) throw error;
    });
    throw refuse("operation_conflict");
  }

  async #deliver(attempt: Attempt, options: WaitOptions): Promise<Receipt> {
    try {
      const receipt = await this.#awaitOutcome(attempt.signed, options);
      if (hasEnded(receipt.status)) this.#journal.markFinished(attempt);
      return receipt;
    } catch (error) {
      if (provesNotAdmitted(error) || isRefusal(error, "expired")) this.#journal.markFinished(attempt);
      throw error;
    }
  }

  async #awaitOutcome(signed: SignedSend, { waitMs = DEFAULT_WAIT_MS }: WaitOptions): Promise<Receipt> {
    const deadline = performance.now() + waitMs;
    const remainingMs = (): number => Math.max(0, Math.ceil(deadline - performance.now()));
    const request = () => commandRequest(signed, Math.min(remainingMs(), MAX_RESPONSE_WAIT_MS));
    for (; ; await sleep(POLL_MS)) {
      // A request signed with an earlier key (`epoch`) can no longer be sent, but its receipt can be read.
      const receipt = await (signed.send.epoch === this.#profile.epoch
        ? this.#transport.json(ServingRoute.Command, Receipt, request)
        : this.#observe(signed));
      if (hasEnded(receipt.status) || remainingMs() < POLL_MS) return receipt;
    }
  }

  /**
   * Reads the receipt of a saved request without submitting it. A `bad_signature` here concerns the read's own
   * signature. It is marked with `record: "proof"`, so that it does not count as a rejection of the saved request.
   */
  #observe(signed: SignedSend): Promise<Receipt> {
    return this.#read({ kind: "observe", signed }, Receipt).catch((error: unknown) => {
      throw isRefusal(error, "bad_signature") ? refuse("bad_signature", { record: "proof" }) : error;
    });
  }

  #read<T>(query: Query, schema: z.ZodType<T>): Promise<T> {
    return this.#transport.json(ServingRoute.Read, schema, () => signRead(this.#profile, this.#key, query));
  }
}

/** Whether the error shows that the service did not accept the saved request, so that it may be signed again. */
function provesNotAdmitted(error: unknown): boolean {
  if (!(error instanceof Refusal) || error.evidence["record"] === "proof") return false;
  return (
    error.evidence["rejected"] !== undefined ||
    ["unknown_input", "sequence_conflict", "revision_mismatch", "bad_signature"].includes(error.reason)
  );
}
