/**
 * Where a space's notifications go: its webhook, and the desktop.
 *
 * Invariant: the webhook's URL is a secret. No error or output has more of it than its host.
 */
import { execFile } from "node:child_process";
import { existsSync } from "node:fs";
import { unescape } from "node:querystring";
import { z } from "zod";
import { DESKTOP_PROGRAM, type SpaceLocation, usesDesktop, webhookPaths } from "../../../launcher/stack/notifier.ts";
import { DEFAULT_SPACE } from "../../../shared/local/state-folder.ts";
import { systemCode } from "../../../shared/core/contract/errors.ts";
import { keepStart } from "../../../shared/core/contract/shorten.ts";
import { fetchBounded } from "../../../shared/core/fetch.ts";
import { tryReadFile } from "../../../shared/core/files.ts";
import { redactText } from "../../../shared/daemon/process/redact.ts";
import { isHeld, readSecret, readStored } from "../files.ts";
import { standardHeaders } from "../signatures.ts";
import { type ConsoleLink, consoleLink } from "./console-link.ts";
import { EVENT_TYPES, type Event, type EventChoice } from "./events.ts";
import { withAddedEvents } from "../migrations/added-types.ts";

export const WebhookSettings = z.object({
  url: z.url(),
  /** When it was first set. Runs that ended earlier are not reported. */
  since: z.number(),
  events: z.array(z.enum(EVENT_TYPES)).optional(),
  omitsDeclined: z.boolean().optional(),
  actor: z.string().optional(),
  console: z.string().optional(),
});
export type WebhookSettings = z.infer<typeof WebhookSettings>;

/** `isRejected` means that the receiver works, but objects to this message. */
export type Failure = { readonly reason: string; readonly retryAfterMs?: number; readonly isRejected?: boolean };

export type Destination = EventChoice & {
  readonly name: "webhook" | "desktop";
  readonly label: string;
  readonly since?: number | undefined;
  readonly send: (id: string, event: Event, signal?: AbortSignal) => Promise<Failure | undefined>;
};

const TIMEOUT_MS = 15_000;
const MAX_RESPONSE_BYTES = 1024 * 1024;
const MAX_REFUSAL_LENGTH = 300;
const DISCORD_PATH = /^\/api\/(?:v\d+\/)?webhooks\/\d+\/[^/]+\/?$/;
const DISCORD_MAX_LENGTH = 2000;
const DISCORD_SUPPRESS_EMBEDS = 4;

export const readWebhook = (location: SpaceLocation): WebhookSettings | undefined =>
  readStored(webhookPaths(location).webhook, z.preprocess(withAddedEvents, WebhookSettings));

export function destinationsOf(location: SpaceLocation, hasDesktop = usesDesktop(location)): Destination[] {
  const webhook = readWebhook(location);
  return [
    ...(webhook === undefined ? [] : [webhookDestination(location, webhook)]),
    ...(hasDesktop ? [desktopDestination(location)] : []),
  ];
}

/** Unless the user has chosen, the desktop depends on the notifier's environment, which may not be this command's. */
export function activeDestinations(location: SpaceLocation): Destination[] {
  const { desktop, notifierLock, outbox } = webhookPaths(location);
  if (existsSync(desktop)) return destinationsOf(location);
  return destinationsOf(location, isHeld(notifierLock) && existsSync(outbox("desktop")));
}

function textOf({ space }: SpaceLocation, { summary, command }: Event, link: ConsoleLink): string {
  const text = `${summary}\nSee: cotal ${command}${space === DEFAULT_SPACE ? "" : ` --space ${space}`}`;
  return link.isReachable ? `${text}\n${link.url}` : text;
}

function webhookDestination(location: SpaceLocation, settings: WebhookSettings): Destination {
  const send: Destination["send"] = (id, event, signal) => {
    const link = consoleLink(location, event.path, settings.console);
    const [url, text] = [new URL(settings.url), textOf(location, event, link)];
    const isDiscord = DISCORD_PATH.test(url.pathname);
    // Otherwise Discord also reports success for a message that it did not save.
    if (isDiscord) url.searchParams.set("wait", "true");
    const body = JSON.stringify({
      type: event.type,
      timestamp: new Date(event.at).toISOString(),
      text,
      link: link.url,
      data: { space: location.space, ...event.data },
      // Slack would otherwise read underscores as italics, and fetch the link.
      mrkdwn: false,
      unfurl_links: false,
      ...(isDiscord && {
        content: keepStart(text, DISCORD_MAX_LENGTH - 1, "…"),
        allowed_mentions: { parse: [] },
        flags: DISCORD_SUPPRESS_EMBEDS,
      }),
    });
    const secret = readSecret(webhookPaths(location).secret, "standard");
    return post(url, standardHeaders(secret, id, body, Date.now()), body, signal);
  };
  const { since, events = EVENT_TYPES, omitsDeclined } = settings;
  return { name: "webhook", label: `the webhook at ${new URL(settings.url).host}`, since, events, omitsDeclined, send };
}

/** A receiver's error may repeat the request, in any encoding, so every word of `secrets` is hidden. */
function quoteRefusal(body: string, secrets: string): string {
  const words = /[\p{L}\p{N}]+/gu;
  const hidden = `${secrets} ${unescape(secrets)}`.toLowerCase().match(words) ?? [];
  const isSecret = (word: string): boolean =>
    hidden.some((one) => (one.length < 8 ? word === one : word.includes(one)));
  const text = redactText(unescape(body.slice(0, 100 * MAX_REFUSAL_LENGTH)))
    .replaceAll(words, (word) => (isSecret(word.toLowerCase()) ? "***" : word))
    .replaceAll(/(?:<[^<>]*>|[\p{C}\s])+/gu, " ")
    .trim();
  return text === "" ? "" : `: ${keepStart(text, MAX_REFUSAL_LENGTH - 1, "…")}`;
}

async function post(url: URL, signed: object, body: string, signal?: AbortSignal): Promise<Failure | undefined> {
  const secrets = [url.username, url.password, url.pathname, url.search].join(" ");
  const timeout = new AbortController();
  const timer = setTimeout(() => timeout.abort(), TIMEOUT_MS);
  const abort = (): void => timeout.abort();
  signal?.addEventListener("abort", abort);
  try {
    const headers: Record<string, string> = { ...signed, "content-type": "application/json" };
    if (url.username + url.password !== "") {
      headers["authorization"] =
        `Basic ${Buffer.from(decodeURIComponent(`${url.username}:${url.password}`)).toString("base64")}`;
      [url.username, url.password] = ["", ""];
    }
    const init = { method: "POST", headers, body, redirect: "manual", signal: timeout.signal } as const;
    const response = await fetchBounded(url, init, MAX_RESPONSE_BYTES);
    if (response.ok) return undefined;
    const { status } = response;
    const refusal = quoteRefusal(await response.text(), `${secrets} ${headers["authorization"] ?? ""}`);
    return {
      reason: `it answered with status ${status}${status < 400 ? ", and redirects are not followed" : refusal}`,
      retryAfterMs: Number(response.headers.get("retry-after")) * 1000 || 0,
      isRejected: [400, 413, 422].includes(status),
    };
  } catch (thrown) {
    if (timeout.signal.aborted) return { reason: `it did not answer within ${TIMEOUT_MS / 1000} s` };
    // The error's message may quote the URL.
    const code = systemCode(thrown instanceof Error ? (thrown.cause ?? thrown) : undefined);
    return { reason: `the request failed${code === undefined ? "" : ` (${code})`}` };
  } finally {
    clearTimeout(timer);
    signal?.removeEventListener("abort", abort);
  }
}

/** The texts are arguments of their own, so they are never read as options or as AppleScript. */
export function desktopArguments(program: string, title: string, text: string): string[] {
  if (program !== "osascript") return ["--app-name=Cotal", "--", title, text];
  const script = ["on run argv", "display notification (item 2 of argv) with title (item 1 of argv)", "end run"];
  return [...script.flatMap((line) => ["-e", line]), title, text];
}

function desktopDestination(location: SpaceLocation): Destination {
  const send: Destination["send"] = (_, event, signal) => {
    const text = textOf(location, event, consoleLink(location, event.path));
    const args = desktopArguments(DESKTOP_PROGRAM, `Cotal: ${location.space}`, text);
    return new Promise((resolve) => {
      execFile(DESKTOP_PROGRAM, args, { timeout: TIMEOUT_MS, ...(signal && { signal }) }, (error) => {
        const how = error?.code === "ENOENT" ? "is not installed" : `failed (${error?.code ?? error?.signal})`;
        resolve(error === null ? undefined : { reason: `${DESKTOP_PROGRAM} ${how}` });
      });
    });
  };
  const since = Number(tryReadFile(webhookPaths(location).desktop)?.split(" ")[1]) || undefined;
  return { name: "desktop", label: "the desktop", since, events: EVENT_TYPES, send };
}
