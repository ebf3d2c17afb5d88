/** Reads an A2A server's card at intervals, to learn how to call the server and whether it is up. */
import { AGENT_CARD_PATH } from "@a2a-js/sdk";
import { DefaultAgentCardResolver } from "@a2a-js/sdk/client";
import { z } from "zod";
import type { A2aServer } from "../../../../../shared/agents/programs/a2a-server.ts";
import { pollInterval } from "../../../../../shared/core/async/timings.ts";
import { keepStart } from "../../../../../shared/core/contract/shorten.ts";
import type { RemoteHealth } from "../driver.ts";
import { type TokenSource, restrictedFetch } from "./http.ts";
import { type Connected, connectTo } from "./interfaces.ts";
import { legacyCompat } from "./wire/calls.ts";

const CARD_TIMEOUT_MS = 10_000;
const CHECK_MS = { whileUp: pollInterval(30_000), whileDown: pollInterval(2000) };
/** The skills are part of every presence heartbeat. */
const SKILL_LIMITS = { count: 16, name: 80, description: 200 };

/** The SDK does not validate a card. */
const UsedFields = z.object({
  supportedInterfaces: z.array(z.object({ url: z.string(), protocolBinding: z.string() })).min(1),
  skills: z.array(z.object({ id: z.string(), name: z.string(), description: z.string().default("") })).default([]),
});

export class ServerConnection {
  readonly server: A2aServer;
  readonly fetch: typeof fetch;
  /** From the last card that could be read. */
  connected: Connected | undefined;
  health: RemoteHealth = { skills: [] };
  onChange: () => void = () => undefined;

  readonly #describe: (error: unknown) => string;
  /** The card that `connected` was made from, as JSON. */
  #card: string | undefined;
  #timer: NodeJS.Timeout | undefined;
  #checking: Promise<void> | undefined;

  /** `describe` makes an error safe to show. */
  constructor(server: A2aServer, describe: (error: unknown) => string, tokens: TokenSource | undefined) {
    this.server = server;
    this.fetch = restrictedFetch(server, tokens);
    this.#describe = describe;
  }

  /** Reads the card now, and schedules the next check. Never rejects. */
  check(): Promise<void> {
    return (this.#checking ??= this.#checkOnce().finally(() => (this.#checking = undefined)));
  }

  async #checkOnce(): Promise<void> {
    clearTimeout(this.#timer);
    const before = JSON.stringify(this.health);
    try {
      this.health = { skills: await this.#connect() };
    } catch (error) {
      const outage = `its A2A server ${new URL(this.server.url).origin} is unavailable: ${this.#describe(error)}`;
      this.health = { ...this.health, outage };
    }
    const delayMs = this.health.outage === undefined ? CHECK_MS.whileUp : CHECK_MS.whileDown;
    this.#timer = setTimeout(() => void this.check(), delayMs);
    if (JSON.stringify(this.health) !== before) this.onChange();
  }

  async #connect(): Promise<RemoteHealth["skills"]> {
    const fetchCard: typeof fetch = (url, init) =>
      this.fetch(url, { ...init, signal: AbortSignal.timeout(CARD_TIMEOUT_MS) });
    const card = await new DefaultAgentCardResolver({ fetchImpl: fetchCard, legacyCompat }).resolve(
      this.#cardUrl(),
      "",
    );
    const used = UsedFields.safeParse(card).data;
    if (used === undefined) throw new Error("its agent card is invalid");

    // Connecting can send probes, so it is repeated only if the server may have changed.
    const cardText = JSON.stringify(card);
    if (cardText !== this.#card || this.health.outage !== undefined)
      this.connected = await connectTo(this.server, card, this.fetch);
    this.#card = cardText;
    return used.skills.slice(0, SKILL_LIMITS.count).map(({ id, name, description }) => ({
      id: keepStart(id.toWellFormed(), SKILL_LIMITS.name),
      name: keepStart(name.toWellFormed(), SKILL_LIMITS.name, "…"),
      description: keepStart(description.toWellFormed(), SKILL_LIMITS.description, "…"),
    }));
  }

  #cardUrl(): string {
    const url = new URL(this.server.url);
    if (!url.pathname.endsWith(".json")) url.pathname = `${url.pathname.replace(/\/$/, "")}/${AGENT_CARD_PATH}`;
    return url.href;
  }
}
