/**
 * Join links (§10): `cotal://[token@]host[:port]/space[?channel=a,b]`, or `cotals://` for TLS. For WebSocket, Cotal adds
 * `cotal+ws://` and `cotal+wss://`, in which the WebSocket's path comes before the space: `cotal+wss://host/nats/main`.
 *
 * Invariants
 * 1. A secret never appears in `server`, and errors never quote a part of the link that might contain one.
 * 2. Links are parsed with a strict grammar. A general URL parser normalises its input (`\` becomes `/`, tabs vanish,
 *    `0x7f.1` becomes an address) and could select a host other than the one the user saw.
 */
import { badRequest } from "../../core/contract/errors.ts";
import { channelPattern } from "../../core/contract/channels.ts";
import { spaceToken } from "../../core/contract/subjects.ts";

export const DEFAULT_PORT = 4222;
const WEBSOCKET_PORTS: Readonly<Record<string, number>> = { "cotal+ws": 80, "cotal+wss": 443 };

export type LinkSecret =
  | { readonly kind: "token"; readonly token: string }
  | { readonly kind: "password"; readonly user: string; readonly pass: string };

/** A parsed join link, such as `cotal://localhost:4222/main?channel=general`. */
export type JoinLink = {
  /** `host:port`, never with credentials. */
  readonly server: string;
  readonly space: string;
  readonly tls: boolean;
  /** Set if the broker is reached over WebSocket: the path of its URL, such as `/nats` or `/`. */
  readonly webSocketPath?: string;
  readonly channels: readonly string[];
  readonly secret?: LinkSecret;
};

/** The userinfo extends to the last `@` before the path. Matching takes linear time. */
const LINK =
  /^(?<scheme>cotals?|cotal\+wss?):\/\/(?:(?<userinfo>[^/?#\s\\]*)@)?(?<host>\[[0-9A-Fa-f:.]{2,45}\]|[A-Za-z0-9][A-Za-z0-9._-]{0,252})(?::(?<port>\d{1,5}))?(?<path>(?:\/(?!\.\.?\/)[\w.~-]{1,128}){0,16})\/(?<space>[^/?#\s\\@]+)(?:\?(?<query>[^#\s\\]*))?$/;

/**
 * Parses a join link; throws `bad-request`.
 * @example const { server, space } = parseJoinLink("cotal://localhost:4222/main");
 */
export function parseJoinLink(text: string): JoinLink {
  const groups = LINK.exec(text.trim())?.groups;
  const { scheme, userinfo, host, port, path = "", space, query } = groups ?? {};
  const isWebSocket = scheme === "cotal+ws" || scheme === "cotal+wss";
  if (scheme === undefined || host === undefined || space === undefined || (path !== "" && !isWebSocket)) {
    throw badRequest(
      "invalid join link",
      "write cotal://host:4222/space?channel=general or cotal+wss://host/path/space, and percent-encode @ : / ? # in a secret and # in a channel",
    );
  }
  if (!URL.canParse(`http://${host}`)) throw badRequest("the join link's host is neither a name nor an address");
  const secret = userinfo === undefined ? undefined : linkSecret(userinfo);
  return {
    server: `${host.toLowerCase()}:${portNumber(port, scheme)}`,
    space: spaceToken(decode(space, "space")),
    tls: scheme === "cotals" || scheme === "cotal+wss",
    ...(isWebSocket && { webSocketPath: path || "/" }),
    channels: channelList(query ?? ""),
    ...(secret === undefined ? {} : { secret }),
  };
}

/** Whether the text is meant as a join link. It may still be invalid. */
export const isJoinLink = (text: string): boolean => /^cotal(?:s|\+wss?)?:/i.test(text);

/** Returns the broker's URL. */
export function linkAddress({ server, tls, webSocketPath }: JoinLink): string {
  if (webSocketPath === undefined) return `${tls ? "tls" : "nats"}://${server}`;
  return `${tls ? "wss" : "ws"}://${server}${webSocketPath}`;
}

function portNumber(text: string | undefined, scheme: string): number {
  if (text === undefined) return WEBSOCKET_PORTS[scheme] ?? DEFAULT_PORT;
  const port = Number(text);
  if (port < 1 || port > 65_535) throw badRequest("the join link's port is not between 1 and 65535");
  return port;
}

/** `channel` and `channels` are synonyms. Other parameters are ignored (§11). */
function channelList(query: string): string[] {
  const lists = query.split("&").flatMap((pair) => {
    const [name, ...value] = pair.split("=");
    return name === "channel" || name === "channels" ? [value.join("=")] : [];
  });
  const names = lists.flatMap((list) => decode(list, "channel list").split(","));
  return [...new Set(names.filter((name) => name !== "").map((name) => channelPattern(name)))];
}

/** Parses `token` or `user:password`. The parts are percent-decoded after splitting. */
function linkSecret(userinfo: string): LinkSecret {
  const [first, ...rest] = userinfo.split(":");
  const user = decode(first ?? "", "userinfo");
  if (user === "") throw badRequest("the join link has an empty secret", "leave out the @ or put the token before it");
  if (rest.length === 0) return { kind: "token", token: user };
  return { kind: "password", user, pass: decode(rest.join(":"), "userinfo") };
}

function decode(text: string, field: string): string {
  try {
    return decodeURIComponent(text);
  } catch {
    throw badRequest(`the join link's ${field} has invalid percent-encoding`, "write a plain % as %25");
  }
}

/**
 * Formats a link for sharing. It never includes a secret.
 * @example const link = formatJoinLink({ server: "localhost:4222", space: "main", tls: false, channels: ["general"] });
 */
export function formatJoinLink(
  link: Pick<JoinLink, "server" | "space" | "tls" | "channels" | "webSocketPath">,
): string {
  const query = link.channels.length === 0 ? "" : `?channel=${link.channels.join(",")}`;
  if (link.webSocketPath !== undefined) {
    const path = link.webSocketPath.replace(/\/$/, "");
    return `${link.tls ? "cotal+wss" : "cotal+ws"}://${link.server}${path}/${link.space}${query}`;
  }
  return `${link.tls ? "cotals" : "cotal"}://${link.server}/${link.space}${query}`;
}
